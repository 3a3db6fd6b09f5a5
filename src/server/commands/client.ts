// The CLIENT command: setting client metadata, and listing and closing connections. Other features
// add their own subcommands.
import { invariant } from "../../base/invariant.ts";
import { SYNTAX_ERROR } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { Feature } from "../core/feature.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { queryAllWorkersOrFail, appliesToAllWorkers } from "../core/workers.ts";
import { type ClientFilter, FILTER_SYNTAX, killFilter, listedSessions } from "./client-filter.ts";
import { clientLine } from "./client-line.ts";
import { container, echoed, isPlainName, onOrOff } from "./family.ts";

/** Redis has no limit on names. Kvorum has one because CLIENT LIST repeats every name. */
const NAME_BYTES_MAX = 1024;

const BAD_CLIENT_NAME = "ERR Client names cannot contain spaces, newlines or special characters.";
const CLIENT_NAME_TOO_LONG = `ERR client names are limited to ${NAME_BYTES_MAX} bytes`;

/** Returns the error reply if an argument is not a valid client name, otherwise null. */
export function clientNameError(args: Args, index: number): string | null {
  if (args.length(index) > NAME_BYTES_MAX) return CLIENT_NAME_TOO_LONG;
  return isPlainName(args, index) ? null : BAD_CLIENT_NAME;
}

/**
 * Returns the error reply if an argument is not a valid `lib-name` or `lib-ver`, otherwise null.
 */
function libraryNameError(args: Args, index: number, option: string): string | null {
  if (args.length(index) > NAME_BYTES_MAX) return CLIENT_NAME_TOO_LONG;
  if (isPlainName(args, index)) return null;
  return `ERR ${option} cannot contain spaces, newlines or special characters.`;
}

const listTask = { kind: "list", run: listForWorker };
const killTask = { kind: "kill", run: killForWorker };

function setName(session: Session, args: Args, reply: ReplyWriter): void {
  const error = clientNameError(args, 2);
  if (error !== null) {
    reply.error(error);
    return;
  }
  session.state.name = args.text(2);
  reply.ok();
}

function getName(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.state.name === "") reply.nil();
  else reply.bulkText(session.state.name);
}

function setInfo(session: Session, args: Args, reply: ReplyWriter): void {
  const isName = args.is(2, "LIB-NAME");
  if (!isName && !args.is(2, "LIB-VER")) {
    reply.error(`ERR Unrecognized option '${echoed(args, 2)}'`);
    return;
  }
  const error = libraryNameError(args, 3, isName ? "lib-name" : "lib-ver");
  if (error !== null) {
    reply.error(error);
    return;
  }
  if (isName) session.state.libraryName = args.text(3);
  else session.state.libraryVersion = args.text(3);
  reply.ok();
}

function list(session: Session, args: Args, reply: ReplyWriter): void {
  const isAllWorkers = appliesToAllWorkers(session, reply);
  const sessions = listedSessions(session.server, session, args, isAllWorkers);
  if (typeof sessions === "string") {
    reply.error(sessions);
    return;
  }
  const own = linesOf(sessions);
  if (!isAllWorkers) return reply.verbatim("txt", own);
  queryAllWorkersOrFail(session, listTask, args, (others, late) => {
    late.verbatim("txt", own + others.join(""));
  });
}

function linesOf(sessions: readonly Session[]): string {
  let text = "";
  for (const listed of sessions) text += `${clientLine(listed)}\n`;
  return text;
}

/**
 * With `--workers`, returns this worker process's lines for a CLIENT LIST that another worker
 * received.
 */
function listForWorker(server: RespServer, args: Args): string {
  const sessions = listedSessions(server, null, args, true);
  invariant(
    typeof sessions !== "string",
    "the requesting worker has already validated the same arguments",
  );
  return linesOf(sessions);
}

function kill(session: Session, args: Args, reply: ReplyWriter): void {
  const isAllWorkers = appliesToAllWorkers(session, reply);
  const filter = killFilter(session.server, session, args, isAllWorkers);
  if (typeof filter === "string") {
    reply.error(filter);
    return;
  }
  const isByAddress = args.count === 3;
  const own = closeMatching(session.server, session, filter);
  const write = (others: readonly number[], to: ReplyWriter): void => {
    const killed = others.reduce((sum, count) => sum + count, own);
    if (!isByAddress) to.integer(killed);
    else if (killed > 0) to.ok();
    else to.error("ERR No such client");
  };
  if (isAllWorkers) queryAllWorkersOrFail(session, killTask, args, write);
  else write([], reply);
}

/** Runs a CLIENT KILL that another worker received, and returns the number of closed sessions. */
function killForWorker(server: RespServer, args: Args): number {
  const filter = killFilter(server, null, args, true);
  // The filter can fail here if it names a user that this worker has not applied yet. That user has
  // no clients on this worker.
  return typeof filter === "string" ? 0 : closeMatching(server, null, filter);
}

/**
 * Closes the matching sessions and returns their number. The requesting session is closed after its
 * reply, and all others immediately.
 */
function closeMatching(server: RespServer, self: Session | null, filter: ClientFilter): number {
  const matching = [...server.sessions.values()].filter(filter);
  for (const other of matching) {
    if (other === self) self.isEnding = true;
    else other.destroy();
  }
  return matching.length;
}

function setReplyMode(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.is(2, "ON")) {
    session.output.setReplies("on");
    reply.ok();
  } else if (args.is(2, "OFF")) session.output.setReplies("off");
  else if (args.is(2, "SKIP")) session.output.setReplies("skip");
  else reply.error(SYNTAX_ERROR);
}

function noEvict(session: Session, args: Args, reply: ReplyWriter): void {
  const mode = onOrOff(args, 2);
  if (mode === "invalid") {
    reply.error(SYNTAX_ERROR);
    return;
  }
  session.state.noEvict = mode === "on";
  reply.ok();
}

function noTouch(session: Session, args: Args, reply: ReplyWriter): void {
  const mode = onOrOff(args, 2);
  if (mode === "invalid") {
    reply.error(SYNTAX_ERROR);
    return;
  }
  session.state.noTouch = mode === "on";
  session.server.batch.loadReadOptions(session);
  reply.ok();
}

/** As in Valkey, unknown capabilities are ignored, so that newer clients can connect. */
function declareCapabilities({ state }: Session, args: Args, reply: ReplyWriter): void {
  for (let at = 2; at < args.count; at++) state.hasRedirectCapability ||= args.is(at, "REDIRECT");
  reply.ok();
}

const commands = container(
  {
    name: "client",
    group: "connection",
    summary: "A container for client connection commands.",
    since: "2.4.0",
  },
  [
    {
      name: "capa",
      flags: ["noscript", "loading", "stale"],
      summary:
        "Declares the client's capabilities, as in Valkey. Kvorum never sends REDIRECT, because " +
        "every node accepts writes.",
      syntax: "capability [capability ...]",
      since: "8.0.0",
      run: declareCapabilities,
    },
    {
      name: "getname",
      flags: ["noscript", "loading", "stale"],
      summary: "Returns the name of the connection, or null if it has none.",
      since: "2.6.9",
      run: getName,
    },
    {
      name: "id",
      flags: ["noscript", "loading", "stale"],
      summary: "Returns the ID of the connection. IDs are not reused while the server runs.",
      since: "5.0.0",
      run: (session, _args, reply) => reply.integer(session.id),
    },
    {
      name: "info",
      flags: ["noscript", "loading", "stale"],
      summary: "Returns information about the connection.",
      since: "6.2.0",
      run: (session, _args, reply) => reply.verbatim("txt", `${clientLine(session)}\n`),
    },
    {
      name: "kill",
      arity: -3,
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Closes the connections that match all filters. The prefix NOT- negates a filter.",
      syntax: `[address] ${FILTER_SYNTAX}`,
      complexity: "O(N) where N is the number of connections",
      since: "2.4.0",
      run: kill,
    },
    {
      name: "list",
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Lists all client connections, or those that match the filters.",
      syntax: FILTER_SYNTAX,
      complexity: "O(N) where N is the number of connections",
      since: "2.4.0",
      run: list,
    },
    {
      name: "no-evict",
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Exempts the connection from eviction when client buffers reach their memory limit.",
      syntax: "ON|OFF",
      since: "7.0.0",
      run: noEvict,
    },
    {
      name: "no-touch",
      flags: ["noscript", "loading", "stale"],
      summary: "Controls whether the connection's commands update the last access time of keys.",
      syntax: "ON|OFF",
      since: "7.2.0",
      run: noTouch,
    },
    {
      name: "reply",
      flags: ["noscript", "loading", "stale", "no_multi"],
      barrier: true,
      summary: "Turns replies to the connection on or off, or skips the next reply.",
      syntax: "ON|OFF|SKIP",
      since: "3.2.0",
      run: setReplyMode,
    },
    {
      name: "setinfo",
      flags: ["noscript", "loading", "stale"],
      summary: "Sets the name or version of the client library.",
      syntax: "LIB-NAME libname | LIB-VER libver",
      since: "7.2.0",
      run: setInfo,
    },
    {
      name: "setname",
      flags: ["noscript", "loading", "stale"],
      summary: "Sets the name of the connection. An empty name clears it.",
      syntax: "connection-name",
      since: "2.6.9",
      run: setName,
    },
  ],
);

export const clientsFeature: Feature = { commands, tasks: [listTask, killTask] };
