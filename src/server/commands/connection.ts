// Connection commands: PING, ECHO, SELECT, HELLO, RESET and QUIT, and READONLY, READWRITE and
// ASKING from Redis Cluster.
import { REDIS_VERSION } from "../../base/redis-version.ts";
import { DEFAULT_READ_CONSISTENCY } from "../../replica/reads/read-consistency.ts";
import { integerArgument } from "../../commands/arguments.ts";
import { BAD_DATABASE, NOT_AN_INTEGER, wrongArity } from "../../commands/errors.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { MODULES } from "../../commands/modules.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { SessionCommand } from "../core/feature.ts";
import { isMaster } from "../core/redirection.ts";
import { USERS_NOT_LOADED } from "../core/system-data.ts";
import type { Session } from "../core/session.ts";
import { endAfterFailedSetup } from "../core/setup-commands.ts";
import { modeOf } from "../core/standalone.ts";
import { clientNameError } from "./client.ts";
import { echoed, family, unlessStandalone, writeMap } from "./family.ts";
import { areUsersLoaded } from "../core/users.ts";

const NO_PROTOCOL = "NOPROTO unsupported protocol version";
/** The error reply to HELLO without credentials from a client that must authenticate. */
export const HELLO_NEEDS_LOGIN: string =
  "NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
  "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and " +
  "select the RESP protocol version at the same time";

const INT32_END = 2 ** 31;
const NOT_AN_INT32 = "ERR value is out of range, value must between -2147483648 and 2147483647";

function ping(session: Session, args: Args, reply: ReplyWriter): void {
  // Clients use PING as a readiness check, so it fails until the log has been replayed.
  if (!areUsersLoaded(session.server)) reply.error(USERS_NOT_LOADED);
  else if (session.state.isResp2Subscriber) pong(args, reply);
  else if (args.count === 1) reply.simple("PONG");
  else if (args.count === 2) echo(session, args, reply);
  else reply.error(wrongArity("ping"));
}

/** Replies to a PING from a subscribed client, in the form of a Pub/Sub message. */
function pong(args: Args, reply: ReplyWriter): void {
  reply.array(2);
  reply.bulkText("pong");
  if (args.count === 1) reply.bulkText("");
  else reply.bulk(args.bytes, args.view, args.offset(1), args.length(1));
}

function echo(_session: Session, args: Args, reply: ReplyWriter): void {
  reply.bulk(args.bytes, args.view, args.offset(1), args.length(1));
}

function select(session: Session, args: Args, reply: ReplyWriter): void {
  const database = integerArgument(args, 1);
  if (Number.isNaN(database)) reply.error(NOT_AN_INTEGER);
  else if (Math.abs(database + 0.5) > INT32_END) reply.error(NOT_AN_INT32);
  else if (database < 0 || database >= DATABASE_COUNT) reply.error(BAD_DATABASE);
  else {
    session.state.database = database;
    reply.ok();
  }
}

/** The parsed options of HELLO. `userAt` and `nameAt` are argument indexes, or -1 if absent. */
interface HelloOptions {
  /** 0 keeps the current protocol. */
  protocol: number;
  userAt: number;
  nameAt: number;
}

/**
 * Parses all options before any is applied, so that HELLO is atomic. Returns an error reply if they
 * are invalid.
 */
export function helloOptions(args: Args): HelloOptions | string {
  const options: HelloOptions = { protocol: 0, userAt: -1, nameAt: -1 };
  if (args.count === 1) return options;
  options.protocol = integerArgument(args, 1);
  if (Number.isNaN(options.protocol)) {
    return "ERR Protocol version is not an integer or out of range";
  }
  if (options.protocol !== 2 && options.protocol !== 3) return NO_PROTOCOL;
  for (let at = 2; at < args.count; at++) {
    const more = args.count - 1 - at;
    if (args.is(at, "AUTH") && more >= 2) {
      options.userAt = at + 1;
      at += 2;
    } else if (args.is(at, "SETNAME") && more >= 1) {
      options.nameAt = at + 1;
      at++;
    } else {
      return `ERR Syntax error in HELLO option '${echoed(args, at)}'`;
    }
  }
  if (options.nameAt > 0) return clientNameError(args, options.nameAt) ?? options;
  return options;
}

function hello(session: Session, args: Args, reply: ReplyWriter): void {
  const options = helloOptions(args);
  if (typeof options === "string") {
    reply.error(options);
    return;
  }
  const { userAt, nameAt, protocol } = options;
  // Read the name first, because authentication may complete after `args` has been reused.
  const name = nameAt > 0 ? args.text(nameAt) : session.state.name;
  const welcome = (late: ReplyWriter): void => {
    session.state.name = name;
    if (protocol !== 0) session.setProtocol(protocol);
    writeHello(session, late);
  };
  if (userAt > 0) session.server.users.logIn(session, args, userAt, reply, welcome);
  else if (session.state.authenticated) welcome(reply);
  else if (!session.connection.provedName || areUsersLoaded(session.server))
    reply.error(HELLO_NEEDS_LOGIN);
  else {
    reply.error(USERS_NOT_LOADED);
    endAfterFailedSetup(session);
  }
}

function writeHello(session: Session, reply: ReplyWriter): void {
  const { node } = session.server;
  writeMap(reply, {
    // `server` and `version` identify the Redis whose replies Kvorum matches. The last field
    // identifies Kvorum.
    server: "redis",
    version: REDIS_VERSION,
    proto: session.protocol,
    id: session.id,
    mode: modeOf(session),
    role: isMaster(session) ? "master" : "replica",
    modules: MODULES,
    kvorum_version: node.identity.version,
  });
}

/** The maximum staleness of reads on a read replica after READONLY. */
const REPLICA_AGE_MS_MAX = 10_000;

function reset(session: Session, _args: Args, reply: ReplyWriter): void {
  session.reset();
  reply.simple("RESET");
}

function quit(session: Session, _args: Args, reply: ReplyWriter): void {
  session.isEnding = true;
  for (const part of session.server.parts.having("onQuit")) part.onQuit!(session);
  reply.ok();
}

function readonly(session: Session, _args: Args, reply: ReplyWriter): void {
  const { state, server } = session;
  state.isReadOnlyMode = true;
  if (server.node.report.nodes().some(({ isSelf, isReplica }) => isSelf && isReplica)) {
    session.setReadConsistency({ consistency: "stale", ageMsMax: REPLICA_AGE_MS_MAX });
  }
  reply.ok();
}

function readwrite(session: Session, _args: Args, reply: ReplyWriter): void {
  session.state.isReadOnlyMode = false;
  session.setReadConsistency(DEFAULT_READ_CONSISTENCY);
  reply.ok();
}

const connection = family("connection", [
  {
    name: "ping",
    flags: ["fast"],
    categories: ["connection"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Returns PONG, or the given message.",
    syntax: "[message]",
    since: "1.0.0",
    run: ping,
  },
  {
    name: "echo",
    flags: ["loading", "stale", "fast"],
    summary: "Returns the given message.",
    syntax: "message",
    since: "1.0.0",
    run: echo,
  },
  {
    name: "select",
    flags: ["loading", "stale", "fast"],
    summary: "Selects the connection's database, from 0 to 15.",
    syntax: "index:integer",
    since: "1.0.0",
    run: select,
  },
  {
    name: "hello",
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "no_multi", "allow_busy"],
    barrier: true,
    hidesArguments: true,
    summary:
      "Returns server information. Can also select the protocol, authenticate and set the " +
      "connection name.",
    syntax: "[protover:integer] [AUTH username password] [SETNAME clientname]",
    since: "6.0.0",
    run: hello,
  },
  {
    name: "reset",
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    barrier: true,
    summary:
      "Resets the connection to its initial state. If a password is set, the client must " +
      "authenticate again.",
    since: "6.2.0",
    run: reset,
  },
  {
    name: "quit",
    arity: -1,
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    barrier: true,
    summary: "Closes the connection after all pending replies have been sent.",
    since: "1.0.0",
    run: quit,
  },
]);

const cluster = family("cluster", [
  {
    name: "readonly",
    flags: ["loading", "stale", "fast"],
    categories: ["connection"],
    summary:
      "Lets a cluster client read from this node even if it is not the leader. Reads stay " +
      "linearizable, except on a read replica, where they can be stale.",
    since: "3.0.0",
    run: readonly,
  },
  {
    name: "readwrite",
    flags: ["loading", "stale", "fast"],
    categories: ["connection"],
    summary: "Reverts READONLY.",
    since: "3.0.0",
    run: readwrite,
  },
  {
    name: "asking",
    flags: ["fast"],
    categories: ["connection"],
    summary:
      "Accepted for compatibility with Redis Cluster clients. Kvorum never sends ASK redirects.",
    since: "3.0.0",
    run: (_session, _args, reply) => reply.ok(),
  },
]).map(unlessStandalone);

/** The commands that act on the connection itself. */
export const connectionCommands: readonly SessionCommand[] = [...connection, ...cluster];
