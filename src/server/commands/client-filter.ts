// Which clients CLIENT LIST shows and CLIENT KILL ends.
import { integerArgument } from "../../commands/arguments.ts";
import { SYNTAX_ERROR } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import { refusalOfWorker } from "../core/sessions.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { Session } from "../core/session.ts";
import { echoed, word } from "./family.ts";

/** Says whether a client is meant. */
export type ClientFilter = (session: Session) => boolean;

const TYPES = new Set(["normal", "master", "replica", "slave", "pubsub"]);
const BAD_ID = "ERR Invalid client ID";
const BAD_KILL_ID = "ERR client-id should be greater than 0";

/** Reads a client type; nodes are no clients here. Returns an error instead. */
function typeFilter(args: Args, index: number): ClientFilter | string {
  const type = word(args, index).toLowerCase();
  if (!TYPES.has(type)) return `ERR Unknown client type '${echoed(args, index)}'`;
  if (type === "pubsub") return ({ state }) => state.isSubscribed;
  if (type === "replica" || type === "slave") return ({ state }) => state.isRedisReplica;
  return ({ state }) => type === "normal" && !state.isSubscribed && !state.isRedisReplica;
}

/**
 * What CLIENT LIST's options select, in order of id; an error text instead when they are wrong.
 *
 * @param isOfAll The other workers are asked, too: numbers of their clients are no error.
 */
export function listedSessions(
  server: RespServer,
  args: Args,
  isOfAll: boolean,
): Session[] | string {
  if (args.count === 2) return [...server.sessions.values()];
  if (args.count === 4 && args.is(2, "TYPE")) {
    const filter = typeFilter(args, 3);
    return typeof filter === "string" ? filter : [...server.sessions.values()].filter(filter);
  }
  if (args.count < 4 || !args.is(2, "ID")) return SYNTAX_ERROR;
  const listed: Session[] = [];
  for (let at = 3; at < args.count; at++) {
    const id = integerArgument(args, at);
    if (Number.isNaN(id)) return BAD_ID;
    const refusal = isOfAll ? null : refusalOfWorker(server, id);
    if (refusal !== null) return refusal;
    const session = server.sessions.get(id);
    if (session !== undefined) listed.push(session);
  }
  return listed;
}

/**
 * Reads the filters of CLIENT KILL, or its address alone; an error text instead.
 *
 * @param self Who asks; null: a client of another worker.
 * @param isOfAll As for {@link listedSessions}.
 */
export function killFilter(
  server: RespServer,
  self: Session | null,
  args: Args,
  isOfAll: boolean,
): ClientFilter | string {
  if (args.count === 3) {
    const address = word(args, 2);
    return (session) => session.connection.remote === address;
  }
  const filters: ClientFilter[] = [];
  let skipsSelf = true;
  for (let at = 2; at < args.count; at += 2) {
    if (at + 1 >= args.count) return SYNTAX_ERROR;
    if (args.is(at, "SKIPME")) {
      if (!args.is(at + 1, "YES") && !args.is(at + 1, "NO")) return SYNTAX_ERROR;
      skipsSelf = args.is(at + 1, "YES");
      continue;
    }
    const filter = oneKillFilter(server, args, at, isOfAll);
    if (typeof filter === "string") return filter;
    filters.push(filter);
  }
  return (session) => {
    if (skipsSelf && session === self) return false;
    return filters.every((matches) => matches(session));
  };
}

function oneKillFilter(
  server: RespServer,
  args: Args,
  at: number,
  isOfAll: boolean,
): ClientFilter | string {
  const value = word(args, at + 1);
  if (args.is(at, "ID")) {
    const id = integerArgument(args, at + 1);
    if (!(id > 0)) return BAD_KILL_ID;
    return (isOfAll ? null : refusalOfWorker(server, id)) ?? ((session) => session.id === id);
  }
  if (args.is(at, "TYPE")) return typeFilter(args, at + 1);
  if (args.is(at, "ADDR")) return (session) => session.connection.remote === value;
  if (args.is(at, "LADDR")) return (session) => session.connection.local === value;
  if (args.is(at, "USER")) {
    if (server.users.find(value) === undefined) return `ERR No such user '${echoed(args, at + 1)}'`;
    return (session) => session.state.authenticated && session.state.user.name === value;
  }
  if (args.is(at, "MAXAGE")) return ageFilter(server, args, at + 1);
  return SYNTAX_ERROR;
}

/** Clients that have been connected for at least so many seconds. */
function ageFilter(server: RespServer, args: Args, index: number): ClientFilter | string {
  const seconds = integerArgument(args, index);
  if (Number.isNaN(seconds)) return "ERR maxage is not an integer or out of range";
  if (seconds <= 0) return "ERR maxage should be greater than 0";
  const bornMs = server.clock.monotonicMs() - seconds * 1000;
  return ({ state }) => state.createdMs <= bornMs;
}
