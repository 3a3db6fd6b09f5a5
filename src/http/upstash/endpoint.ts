// Serves the Upstash REST protocol with the code of the command, batch and transaction endpoints.
// It is not an `HttpRoute`, because its paths, tokens and errors differ from those in OpenAPI.
import type { FastifyInstance, FastifyReply } from "fastify";
import { limits } from "../../base/limits/limits.ts";
import type { ReadConsistency } from "../../replica/reads/read-consistency.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { requireSameSite } from "../guard.ts";
import type { RequestUser } from "../http-session-pool.ts";
import { outcomesBody } from "../json-responses.ts";
import { Problem } from "../problem.ts";
import type { HttpCall, HttpContext } from "../route.ts";
import { executeBatch, executeCommand } from "../routes/commands.ts";
import { consistencyOf } from "../routes/consistency.ts";
import { runConditionally } from "../routes/key-request.ts";
import { errorOf } from "../run-batch.ts";
import { commandKindOf, type HttpCommand } from "../run-command.ts";
import { isUpstashUrl, UPSTASH_PATH } from "./errors.ts";
import { confirmationEvents, messageEvent } from "./replies.ts";
import { encodingOf, parseRequest } from "./requests.ts";

/** The supported methods. HEAD is not among them, because any request can write. */
export const UPSTASH_METHODS: readonly string[] = ["GET", "POST", "PUT"];

/** The protocol has no way to select a database. */
const DATABASE = 0;

/** Adds the endpoint. The application must rewrite all URLs of the protocol to `UPSTASH_PATH`. */
export function serveUpstash(app: FastifyInstance, context: HttpContext): void {
  app.route({
    method: [...UPSTASH_METHODS],
    url: UPSTASH_PATH,
    exposeHeadRoute: false,
    bodyLimit: limits.httpBodyBytesMax,
    // Authenticate first, so that an anonymous client cannot send a large body.
    onRequest: async (request) => {
      // The router also matches a percent-encoded prefix.
      if (!isUpstashUrl(request.originalUrl))
        throw new Problem("NOT_FOUND", `the path must start with ${UPSTASH_PATH}`);
      // Unlike with the other endpoints, a GET request can write.
      requireSameSite(request.headers);
      request.setDecorator("user", await context.logins.upstashUserOf(request));
    },
    handler: (request, reply) => {
      const user = request.getDecorator<RequestUser>("user");
      const format = encodingOf(request);
      return respond({ context, request, reply, user, format, query: null, body: null });
    },
  });
}

async function respond(call: HttpCall): Promise<string | Buffer | FastifyReply> {
  const { context, request, reply } = call;
  const consistency = consistencyOf(call, "linearizable");
  const wanted = parseRequest(request);
  if (wanted.kind === "subscribe") {
    await context.messages.add(call, wanted.names, {
      opening: confirmationEvents(wanted.names),
      eventOf: messageEvent,
      authenticate: () => context.logins.upstashUserOf(request),
    });
    return reply;
  }
  let body: string | Buffer;
  if (wanted.kind === "command")
    body = await executeCommand(call, DATABASE, wanted.command, consistency);
  else if (wanted.kind === "pipeline")
    body = outcomesBody(call, await executePipeline(call, wanted.commands, consistency));
  else body = outcomesBody(call, await executeTransaction(call, wanted.commands));
  context.unsent.add(call, body.length);
  return body;
}

/** Runs the valid commands, and returns an error in the place of each invalid one. */
async function executePipeline(
  call: HttpCall,
  commands: readonly (HttpCommand | Problem)[],
  consistency: ReadConsistency,
): Promise<readonly ReplyValue[]> {
  const valid = commands.filter((each): each is HttpCommand => !(each instanceof Problem));
  const replies = await executeBatch(call, DATABASE, valid, consistency);
  let next = 0;
  return commands.map((each) => (each instanceof Problem ? errorOf(each) : replies[next++]!));
}

/** Unlike `/v1/transaction`, accepts scripts and PUBLISH, which the clients offer in `multi()`. */
async function executeTransaction(
  call: HttpCall,
  commands: readonly HttpCommand[],
): Promise<readonly ReplyValue[]> {
  // This throws for a command that is not supported over HTTP, such as EXEC.
  for (const args of commands) commandKindOf(call, args);
  return runConditionally(call, DATABASE, [], () => null, commands);
}
