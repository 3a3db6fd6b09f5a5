// Serves the change feed (GET /v1/changes) as server-sent events. A stream reads more changes only
// when its socket has buffer space, so a slow client falls behind instead of using up memory.
import type { ServerResponse } from "node:http";
import { limits } from "../base/limits/limits.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import type { LocalClient } from "../server/local-client.ts";
import { beginEvents, problemEvent } from "./event-streams.ts";
import { jsonOf } from "./json-responses.ts";
import { itemsOf, textOf } from "./json-values.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import { inDedicatedSession, type HttpCommand } from "./run-command.ts";

/** The open change feed streams of the HTTP port. */
export class ChangeStreams {
  readonly #clients = new Set<LocalClient>();
  #isClosed = false;

  /**
   * Streams changes in response to a request, and resolves when the stream has ended.
   *
   * @param options The `KV.CHANGES` options that select the changes.
   * @throws Problem or DbError if the request fails before the response has started.
   */
  async serve(
    call: HttpCall,
    database: number,
    options: HttpCommand,
    from: string | null,
  ): Promise<void> {
    const { request, reply } = call;
    const { raw } = reply;
    try {
      if (this.#isClosed)
        throw new Problem("TRYAGAIN", "this node is shutting down: connect to another node");
      await inDedicatedSession(call, database, async (client) => {
        this.#clients.add(client);
        // The port allows half-open sockets, so without this only a later write would detect that
        // the client has disconnected.
        const finish = (): void => client.finish();
        request.socket.once("end", finish);
        try {
          await stream(call, client, options, from);
        } finally {
          request.socket.off("end", finish);
          this.#clients.delete(client);
        }
      });
    } catch (error) {
      const problem = problemOf(error);
      if (problem === null) {
        if (raw.headersSent) raw.destroy();
        throw error;
      }
      if (!raw.headersSent) throw problem;
      raw.write(problemEvent(problem));
    }
    // If the client is not reading, discard the buffered output instead of waiting for it.
    if (raw.writableNeedDrain) raw.destroy();
    else raw.end();
  }

  /** Ends all open streams and rejects later requests. */
  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) client.close();
  }
}

/**
 * Polls `KV.CHANGES` and writes the changes as events. The session checks each poll against the
 * user's current permissions.
 */
async function stream(
  call: HttpCall,
  client: LocalClient,
  options: HttpCommand,
  start: string | null,
): Promise<void> {
  const { context, request, reply } = call;
  const { raw } = reply;
  for (let from = start; !request.socket.destroyed;) {
    const fromArgs = from === null ? [] : ["FROM", from];
    const block = raw.headersSent ? ["BLOCK", String(limits.feedUnresponsiveMsMax)] : [];
    const events = itemsOf(await client.send(["KV.CHANGES", ...fromArgs, ...options, ...block]));
    // The login can expire or be revoked while the session is still open.
    await context.logins.requiredUserOf(request);
    beginEvents(reply);
    if (request.method === "HEAD") return;
    // An SSE comment keeps proxies from closing the idle stream.
    if (events.length === 0) raw.write(":\n\n");
    for (const event of events) {
      if (!raw.write(eventText(event))) await waitForDrain(raw, client);
      if (!client.open) break;
      from = textOf(itemsOf(event)[0]);
    }
  }
}

/**
 * Converts an error to a problem, or returns null if it is unexpected. `DISCONNECTED` becomes
 * `TRYAGAIN`, because an interrupted read has no effect and is safe to retry.
 */
function problemOf(error: unknown): Problem | null {
  const problem = Problem.of(error);
  if (problem?.code !== "DISCONNECTED") return problem;
  return new Problem(
    "TRYAGAIN",
    "the node closed this session: reconnect to resume the change feed",
  );
}

/**
 * Resolves when the socket has drained or the session has ended. Closing the socket also ends the
 * session.
 */
function waitForDrain(raw: ServerResponse, client: LocalClient): Promise<void> {
  return new Promise((resolve) => {
    raw.once("drain", resolve);
    client.onEnd = resolve;
    if (!client.open) resolve();
  });
}

function eventText(item: ReplyValue): string {
  const [id, event, database, key, command, version, more] = jsonOf(item) as unknown[];
  const head = `id: ${String(id)}\ndata: `;
  if (event === "position") return `event: position\n${head}${JSON.stringify({ id })}\n\n`;
  const change = { id, event, database, key, command, version, more: more === 1 };
  return `${head}${JSON.stringify(change)}\n\n`;
}
