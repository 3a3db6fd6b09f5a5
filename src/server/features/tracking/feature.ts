// The commands of client-side caching, as in Redis: CLIENT TRACKING, CACHING, GETREDIR and
// TRACKINGINFO.
import { limits } from "../../../base/limits/limits.ts";
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { live } from "../../config/parameter.ts";
import { readInteger, UNBOUNDED } from "../../config/values.ts";
import type { Feature } from "../../core/feature.ts";
import { otherWorkerErrorOf } from "../../core/workers.ts";
import {
  onOrOff,
  subcommands,
  argumentText,
  writeFlags,
  writeMap,
  writeTexts,
} from "../../commands/family.ts";
import type { Session } from "../../core/session.ts";
import type { TrackedClient, TrackingOptions } from "./tracked-client.ts";
import { Tracking } from "./tracking.ts";

const NOT_TRACKING =
  "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or " +
  "OPTOUT mode enabled";
const OTHER_MODE =
  "before disabling tracking for this client, and then re-enabling it with a different mode.";

/** The parsed arguments of `CLIENT TRACKING`. */
interface TrackingRequest {
  readonly options: TrackingOptions;
  readonly prefixes: readonly string[];
}

function clientOf(session: Session): TrackedClient | null {
  return session.server.get(Tracking).of(session);
}

/** Parses the arguments after `ON` or `OFF`. Returns an error reply if they are invalid. */
function requestOf(session: Session, args: Args): TrackingRequest | string {
  const { server } = session;
  const words = new Set<string>();
  const prefixes: string[] = [];
  const remaining = limits.prefixesPerClientMax - (clientOf(session)?.prefixes.size ?? 0);
  let redirect = 0;
  for (let at = 3; at < args.count; at++) {
    const hasMore = at + 1 < args.count;
    if (args.is(at, "PREFIX") && hasMore) {
      if (prefixes.length >= remaining) {
        return `ERR a connection can track at most ${limits.prefixesPerClientMax} prefixes`;
      }
      prefixes.push(argumentText(args, ++at));
    } else if (args.is(at, "REDIRECT") && hasMore) {
      if (redirect !== 0) return "ERR A client can only redirect to a single other client";
      redirect = integerArgument(args, ++at);
      if (Number.isNaN(redirect)) return NOT_AN_INTEGER;
      const rejection = otherWorkerErrorOf(server, redirect);
      if (rejection !== null) return rejection;
      const target = server.sessions.get(redirect);
      if (target === undefined) return "ERR The client ID you want redirect to does not exist";
      const { user } = session.state;
      if (!user.isUnlimited && target.state.user.name !== user.name)
        return "NOPERM invalidations can be redirected only to a connection of the same user";
    } else {
      const option = ["BCAST", "OPTIN", "OPTOUT", "NOLOOP"].find((name) => args.is(at, name));
      if (option === undefined) return SYNTAX_ERROR;
      words.add(option);
    }
  }
  const options = {
    isBroadcast: words.has("BCAST"),
    optsIn: words.has("OPTIN"),
    optsOut: words.has("OPTOUT"),
    skipsOwn: words.has("NOLOOP"),
    redirect,
  };
  return { options, prefixes };
}

/** Returns the error if the options conflict with each other or with the current ones, or null. */
function conflictOf(
  { options, prefixes }: TrackingRequest,
  client: TrackedClient | null,
): string | null {
  const { isBroadcast, optsIn, optsOut } = options;
  const present = client?.options;
  if (!isBroadcast && prefixes.length > 0) {
    return "ERR PREFIX option requires BCAST mode to be enabled";
  }
  if (present !== undefined && present.isBroadcast !== isBroadcast) {
    return `ERR You can't switch BCAST mode on/off ${OTHER_MODE}`;
  }
  if (isBroadcast && (optsIn || optsOut))
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (optsIn && optsOut) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if ((optsIn && present?.optsOut) || (optsOut && present?.optsIn)) {
    return `ERR You can't switch OPTIN/OPTOUT mode ${OTHER_MODE}`;
  }
  return prefixes.length === 0 ? null : overlapOf(prefixes, client?.prefixes ?? new Set());
}

/**
 * Returns the error if a client's prefixes overlap, which would invalidate a key twice, or null.
 */
function overlapOf(given: readonly string[], present: ReadonlySet<string>): string | null {
  const all = [...present, ...given].toSorted();
  // In sorted order, a prefix is directly followed by the strings that start with it.
  const at = all.findIndex((prefix, index) => all[index + 1]?.startsWith(prefix) === true);
  if (at < 0) return null;
  const [short, long] = [all[at]!, all[at + 1]!];
  // As in Redis, mention first the prefix that comes first in the command.
  const isLongFirst = given.find((each) => each === short || each === long) === long;
  const [prefix, other] = isLongFirst ? [long, short] : [short, long];
  const kind = present.has(other) ? "an existing prefix" : "another provided prefix";
  return (
    `ERR Prefix '${prefix}' overlaps with ${kind} '${other}'. ` +
    "Prefixes for a single client must not overlap."
  );
}

function track(session: Session, args: Args, reply: ReplyWriter): void {
  const request = requestOf(session, args);
  const mode = onOrOff(args, 2);
  const tracking = session.server.get(Tracking);
  if (typeof request === "string") reply.error(request);
  else if (mode === "invalid") reply.error(SYNTAX_ERROR);
  else if (mode === "on") {
    const conflict = conflictOf(request, clientOf(session));
    if (conflict !== null) {
      reply.error(conflict);
      return;
    }
    const { options, prefixes } = request;
    const isForAll = options.isBroadcast && prefixes.length === 0;
    tracking.begin(session, options, isForAll ? [""] : prefixes);
    reply.ok();
  } else {
    tracking.end(session);
    reply.ok();
  }
}

function caching(session: Session, args: Args, reply: ReplyWriter): void {
  const tracking = clientOf(session);
  const isYes = args.is(2, "YES");
  if (tracking === null) reply.error(NOT_TRACKING);
  else if (!isYes && !args.is(2, "NO")) reply.error(SYNTAX_ERROR);
  else if (isYes && !tracking.options.optsIn) {
    reply.error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  } else if (!isYes && !tracking.options.optsOut) {
    reply.error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  } else {
    tracking.setCachingChoice();
    reply.ok();
  }
}

/** Returns the ID of the redirection target, 0 if there is none, or -1 if tracking is off. */
function redirectOf(session: Session): number {
  return clientOf(session)?.options.redirect ?? -1;
}

function flagsOf(client: TrackedClient | null): string[] {
  if (client === null) return ["off"];
  const { options, hasCachingChoice, isRedirectBroken } = client;
  const flags: readonly (readonly [boolean, string])[] = [
    [true, "on"],
    [options.isBroadcast, "bcast"],
    [options.optsIn, "optin"],
    [options.optsIn && hasCachingChoice, "caching-yes"],
    [options.optsOut, "optout"],
    [options.optsOut && hasCachingChoice, "caching-no"],
    [options.skipsOwn, "noloop"],
    [isRedirectBroken, "broken_redirect"],
  ];
  return flags.flatMap(([isSet, flag]) => (isSet ? [flag] : []));
}

function showTracking(session: Session, _args: Args, reply: ReplyWriter): void {
  const tracking = clientOf(session);
  writeMap(reply, {
    flags: () => writeFlags(flagsOf(tracking), reply),
    redirect: redirectOf(session),
    prefixes: () => writeTexts([...(tracking?.prefixes ?? [])].toSorted(), reply),
  });
}

const FLAGS = ["noscript", "loading", "stale"] as const;

const commands = subcommands("client", "connection", [
  {
    name: "caching",
    flags: FLAGS,
    outsideTransactions: true,
    summary: "Controls whether the next command's keys are tracked, in OPTIN or OPTOUT mode.",
    syntax: "YES|NO",
    since: "6.0.0",
    run: caching,
  },
  {
    name: "getredir",
    flags: FLAGS,
    summary:
      "Returns the ID of the client that receives this connection's invalidations, 0 if they " +
      "are not redirected, or -1 if tracking is off.",
    since: "6.0.0",
    run: (session, _args, reply) => reply.integer(redirectOf(session)),
  },
  {
    name: "tracking",
    flags: FLAGS,
    outsideTransactions: true,
    summary:
      "Controls client-side caching: sends invalidations for keys that the client has read, or " +
      "that match given prefixes.",
    syntax:
      "ON|OFF [REDIRECT client-id:integer] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] " +
      "[OPTOUT] [NOLOOP]",
    complexity: "O(1), or O(N) where N is the number of prefixes",
    since: "6.0.0",
    run: track,
  },
  {
    name: "trackinginfo",
    flags: FLAGS,
    summary: "Returns the connection's client-side caching settings.",
    since: "6.2.0",
    run: showTracking,
  },
]);

const parameter = live({
  name: "tracking-table-max-keys",
  summary:
    "Maximum number of keys tracked for client-side caching, above which keys are invalidated " +
    "early; 0 means no limit.",
  get: (server) => String(server.get(Tracking).keys.max),
  read: (text) => readInteger(text, 0, UNBOUNDED),
  set: (server, value) => {
    const tracking = server.get(Tracking);
    tracking.keys.max = value;
    tracking.shrink();
  },
});

export const trackingFeature: Feature = {
  parts: [Tracking],
  commandsAfter: { client: commands },
  parameters: [parameter],
  infoAfter: {
    blocked_clients: (server) => [["tracking_clients", server.get(Tracking).clients.size]],
    current_active_defrag_time: (server) => {
      const { keys, broadcasts } = server.get(Tracking);
      return [
        ["tracking_total_keys", keys.size],
        ["tracking_total_items", keys.pairs],
        ["tracking_total_prefixes", broadcasts.size],
      ];
    },
  },
};
