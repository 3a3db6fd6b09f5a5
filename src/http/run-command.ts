// Runs the commands of HTTP requests: in a shared session if that is safe, and in a dedicated
// session otherwise.
import type { ReplyValue } from "../resp/reply-reader.ts";
import type { LocalClient } from "../server/local-client.ts";
import {
  type ReadConsistency,
  DEFAULT_READ_CONSISTENCY,
} from "../replica/reads/read-consistency.ts";
import { remoteOf } from "./logins.ts";
import { latestConsistencyOf } from "./routes/consistency.ts";
import type { HttpCall } from "./route.ts";
import { Problem, throwIfError } from "./problem.ts";

/** A command name followed by its arguments. */
export type HttpCommand = readonly (string | Buffer)[];

/**
 * Commands that are not supported over HTTP, each with a hint. They change the state of the
 * session, which ends with the request, or they do not have exactly one reply.
 */
const UNSUPPORTED = new Map<string, string>([
  ...["auth", "hello", "quit", "reset"].map((name) => [name, "use HTTP authentication"] as const),
  ...["multi", "exec", "discard", "watch", "unwatch"].map(
    (name) => [name, "use POST /v1/transaction"] as const,
  ),
  ["select", "use ?db="],
  ...["kv.consistency", "readonly"].map((name) => [name, "use the Consistency header"] as const),
  ["client|atomic", 'use POST /v1/transaction with "atomic": true'],
  ...[
    "monitor",
    "subscribe",
    "psubscribe",
    "ssubscribe",
    "client|reply",
    "client|tracking",
    "client|no-touch",
  ].map((name) => [name, "it requires a persistent RESP connection"] as const),
]);

const SCRIPTS = new Set(["eval", "evalsha", "fcall", "eval_ro", "evalsha_ro", "fcall_ro"]);

/** Whether a command runs a script or a function. */
export function isScript(args: HttpCommand): boolean {
  const name = String(args[0]).toLowerCase();
  return SCRIPTS.has(name === "kv.once" ? String(args[2]).toLowerCase() : name);
}

/** Runs one command and resolves with its reply, which may be an error reply. */
export async function runCommand(
  call: HttpCall,
  database: number,
  args: HttpCommand,
  freshness: ReadConsistency = DEFAULT_READ_CONSISTENCY,
): Promise<ReplyValue> {
  const kind = commandKindOf(call, args);
  if (kind === "write") return runWrite(call, database, args);
  if (kind === "other") return runDedicated(call, database, args, freshness);
  const client = call.context.sessionPool.reader(call.user, database, freshness, call.format);
  return callTraced(call, client, args);
}

/**
 * Runs a non-blocking write and resolves with its reply, which may be an error reply. If writes are
 * paused or a shard has no leader, the write may have to wait, so it uses a dedicated session.
 */
export async function runWrite(
  call: HttpCall,
  database: number,
  args: HttpCommand,
): Promise<ReplyValue> {
  const { sessionPool, server } = call.context;
  const mayWait =
    server.services.pause?.holdsWrites === true || !server.node.report.allShardsHaveLeaders();
  if (mayWait) return runDedicated(call, database, args);
  return callTraced(call, sessionPool.writer(call.user, database, call.format), args);
}

/**
 * Runs a command that changes users or settings. If the request has a `version`, that must list the
 * current version of each of them, or `none` for one that does not exist.
 *
 * @param versionOf Converts the arguments of a `Precondition` to a version.
 * @throws Problem
 */
export function runConditionally(
  call: HttpCall<{ readonly version?: string | undefined }>,
  args: HttpCommand,
  versionOf: (name: string, current: string) => string,
): Promise<ReplyValue> {
  const expected = call.query.version?.split(",");
  return inDedicatedSession(call, 0, async (client) => {
    client.require(
      (name, current) =>
        expected?.includes(current === null ? "none" : versionOf(name, current)) ?? true,
    );
    return throwIfError(await callTraced(call, client, args));
  });
}

/** Runs a command that may block. The wait is canceled if the client closes its sending side. */
async function runDedicated(
  call: HttpCall,
  database: number,
  args: HttpCommand,
  freshness?: ReadConsistency,
): Promise<ReplyValue> {
  const { socket } = call.request.raw;
  const run = async (client: LocalClient): Promise<ReplyValue> => {
    const finish = (): void => client.finish();
    socket.once("end", finish);
    try {
      const reply = callTraced(call, client, args);
      if (socket.readableEnded) finish();
      return await reply;
    } finally {
      socket.off("end", finish);
    }
  };
  return inDedicatedSession(call, database, run, freshness);
}

/**
 * Calls `run` with a dedicated session, which is closed if the client disconnects. A disconnected
 * client therefore pops no list element, and its paused writes are not applied later.
 */
export async function inDedicatedSession<T>(
  call: HttpCall,
  database: number,
  run: (client: LocalClient) => Promise<T>,
  freshness: ReadConsistency = latestConsistencyOf(call),
): Promise<T> {
  const { context, user, request, format } = call;
  const remote = remoteOf(request.socket);
  const client = context.sessionPool.dedicated(user, database, remote, freshness, format);
  const onClose = (): void => client.close();
  request.raw.socket.once("close", onClose);
  try {
    return await run(client);
  } finally {
    request.raw.socket.off("close", onClose);
    client.close();
  }
}

/**
 * Sends one command as part of the trace in the request's `traceparent` header, if there is one.
 *
 * @throws Problem `TOO_LARGE`, before anything is sent.
 */
export function callTraced(
  call: HttpCall,
  client: LocalClient,
  args: HttpCommand,
): Promise<ReplyValue> {
  requireWithinLimits(call, args);
  const trace = traceCommandOf(call);
  if (trace === null) return client.send(args);
  return client.callAll([trace, args]).then((replies) => replies[1]!);
}

/** Returns what precedes each traced command, or null. Its error must not fail the request. */
export function traceCommandOf({ context, request }: HttpCall): HttpCommand | null {
  const { traceparent } = request.headers;
  const exporter = context.server.services.tracing?.exporter ?? null;
  return exporter === null || typeof traceparent !== "string" ? null : ["KV.TRACE", traceparent];
}

/** The RESP overhead of an argument, excluding the digits of its length: `$` and two CRLFs. */
const ARG_OVERHEAD_BYTES = 5;

/**
 * Checks a command against the protocol limits. An oversized command would end its session, and so
 * fail all other requests that share the session.
 *
 * @throws Problem `TOO_LARGE`
 */
export function requireWithinLimits(call: HttpCall, args: HttpCommand): void {
  const detail = oversizeOf(call, args);
  if (detail !== null) throw new Problem("TOO_LARGE", detail);
}

/** Returns why a command exceeds the protocol limits, or null. */
export function oversizeOf({ context }: HttpCall, args: HttpCommand): string | null {
  const { argumentsMax, argumentBytesMax, requestBytesMax } = context.server.options.limits;
  // A character takes at most three bytes, and the length of an argument at most ten digits.
  const bound = args.reduce((sum, { length }) => sum + 3 * length + 16, 16);
  if (args.length <= argumentsMax && bound <= Math.min(argumentBytesMax, requestBytesMax))
    return null;
  let bytes = ARG_OVERHEAD_BYTES + String(args.length).length;
  for (const arg of args) {
    const length = Buffer.byteLength(arg);
    if (length > argumentBytesMax) {
      const limit = `proto-max-bulk-len is ${argumentBytesMax}`;
      return `an argument of ${length} bytes is too large: ${limit}`;
    }
    bytes += ARG_OVERHEAD_BYTES + String(length).length + length;
  }
  if (args.length <= argumentsMax && bytes <= requestBytesMax) return null;
  const both = `${argumentsMax} arguments and ${requestBytesMax} bytes`;
  return `the command is too large: the limits are ${both}`;
}

/** A non-blocking read or write of data, or any other command. */
export type CommandKind = "read" | "write" | "other";

/** @throws Problem if the command is not supported over HTTP. */
export function commandKindOf({ context }: HttpCall, args: HttpCommand): CommandKind {
  const name = args[0]!.toString().toLowerCase();
  const found = name.includes("|") ? undefined : context.server.commands.byName(name);
  // `KV.ONCE token EXEC` is also an EXEC, and would end a request's transaction early.
  const isExec = name === "kv.once" && String(args[2]).toLowerCase() === "exec";
  const effective = isExec ? "exec" : name;
  const second = name === "client" ? `|${String(args[1]).toLowerCase()}` : "";
  const reason = UNSUPPORTED.get(effective + second);
  if (reason !== undefined)
    throw new Problem("ERR", `${effective.toUpperCase()} is not supported over HTTP: ${reason}`);
  if (found?.data?.waits !== undefined || found?.data === null || found === undefined)
    return "other";
  return found.isWrite ? "write" : "read";
}
