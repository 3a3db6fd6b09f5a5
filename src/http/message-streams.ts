// Streams Pub/Sub messages as server-sent events. A stream lasts as long as its client has
// permission and keeps reading.
import type { LocalClient } from "../server/local-client.ts";
import { subscribeLocally } from "../server/local-subscriber.ts";
import type { ChannelNames } from "../resp/values.ts";
import { beginEvents } from "./event-streams.ts";
import type { RequestUser } from "./http-session-pool.ts";
import { remoteOf } from "./logins.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";

/** How often the login is checked and a keep-alive line is sent for proxies. */
const PERIOD_MS = 5_000;

/** The parts of a stream that depend on its endpoint. */
export interface StreamProtocol {
  /** The text that is sent when the subscription is active. */
  readonly opening: string;
  /** Formats a message. `pattern` is null for a subscription to a channel. */
  readonly eventOf: (channel: Buffer, pattern: Buffer | null, data: Buffer) => string;
  /** Checks the request's credentials again, and throws a `Problem` if they are invalid. */
  readonly authenticate: () => RequestUser | Promise<RequestUser>;
}

/** The open Pub/Sub subscriptions of the HTTP port. */
export class MessageStreams {
  readonly #clients = new Set<LocalClient>();
  #isClosed = false;

  /**
   * Subscribes, and starts the response once the subscription is active, so that the client
   * receives every message that is published afterward.
   *
   * @throws Problem or DbError if the subscription fails.
   */
  async add(call: HttpCall, names: ChannelNames<Buffer>, protocol: StreamProtocol): Promise<void> {
    const { context, request, reply, user } = call;
    const { raw } = reply;
    const client = context.sessionPool.dedicated(user, 0, remoteOf(request.socket));
    this.#clients.add(client);
    client.unreadBytes = () => raw.writableLength;
    raw.once("close", () => client.close());
    const begin = (): void => {
      if (raw.headersSent) return;
      beginEvents(reply);
      raw.write(protocol.opening);
    };
    try {
      await subscribeLocally(client, names, (channel, pattern, data) => {
        // A message can arrive together with the subscription's confirmation.
        begin();
        raw.write(protocol.eventOf(channel, pattern, data));
      });
    } catch (error) {
      this.#clients.delete(client);
      client.close();
      throw error;
    }
    begin();
    client.onEnd = () => {
      this.#clients.delete(client);
      // If the client is not reading, discard the buffered output instead of waiting for it.
      if (raw.writableNeedDrain) raw.destroy();
      else raw.end();
    };
    if (this.#isClosed || request.method === "HEAD") client.close();
    else this.#scheduleLoginCheck(call, client, protocol);
  }

  /** Ends all open streams. Later streams end immediately. */
  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) client.close();
  }

  /**
   * Checks the login periodically. The session ends automatically if its user is deleted or loses
   * permission, but the login can expire before that.
   */
  #scheduleLoginCheck(call: HttpCall, client: LocalClient, protocol: StreamProtocol): void {
    const { context, reply } = call;
    const checkLogin = async (): Promise<void> => {
      if (!client.open) return;
      try {
        await protocol.authenticate();
      } catch (error) {
        if (Problem.of(error) === null) throw error;
        client.close();
        return;
      }
      if (!reply.raw.writableEnded) reply.raw.write(":\n\n");
      this.#scheduleLoginCheck(call, client, protocol);
    };
    context.server.scheduler.after(PERIOD_MS, () => void checkLogin());
  }
}
