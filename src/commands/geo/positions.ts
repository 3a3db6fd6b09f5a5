// GEOADD, GEODIST, GEOHASH and GEOPOS, which write and read the positions of individual members.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import {
  addMembers,
  type ZaddKeywords,
  noAddOptions,
  readAddOptions,
  scoresFor,
} from "../sorted-sets/add.ts";
import { findMember, longMembers, readSortedSet } from "../sorted-sets/open-sorted-set.ts";
import { distanceMeters } from "./distance.ts";
import { readPosition, replyDistance, replyPosition, unitArgument } from "./geo-arguments.ts";
import { decodeScore, geohashText, type GeoPosition, scoreOf } from "./geohash.ts";

const READ = {
  flags: ["readonly"],
  since: "3.2.0",
  complexity: "O(log N) per member, with N members in the set",
} as const;

export const positionCommands: readonly DataCommand[] = defineCommands("geo", [
  {
    name: "geoadd",
    id: 501,
    flags: ["write", "denyoom"],
    keyAccess: ["RW update"],
    summary:
      "Adds members with a longitude and latitude to a geo index, or updates their positions.",
    syntax:
      "key [condition=NX|XX] [change=CH] " +
      "longitude:double latitude:double member [longitude:double latitude:double member ...]",
    since: "3.2.0",
    complexity: "O(log N) per member, with N members in the set",
    events: { class: "z", name: "zadd" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: geoadd,
  },
  {
    ...READ,
    name: "geodist",
    id: 502,
    summary: "Returns how far apart two members of a geo index are.",
    syntax: "key member1 member2 [unit=M|KM|FT|MI]",
    apply: geodist,
  },
  {
    ...READ,
    name: "geohash",
    id: 503,
    summary: "Returns the position of each given member as a geohash string.",
    syntax: "key [member [member ...]]",
    ...forMembers(
      (at, reply) => reply.bulkText(geohashText(at)),
      (reply) => reply.nil(),
    ),
  },
  {
    ...READ,
    name: "geopos",
    id: 504,
    summary: "Returns the longitude and latitude of each given member.",
    syntax: "key [member [member ...]]",
    ...forMembers(replyPosition, (reply) => reply.nilArray()),
  },
]);

const OPTION_KEYWORDS: ZaddKeywords = [
  ["NX", "nx"],
  ["XX", "xx"],
  ["CH", "ch"],
];

/** Scratch positions, valid only within one call. */
const position: GeoPosition = { longitude: 0, latitude: 0 };
const otherPosition: GeoPosition = { longitude: 0, latitude: 0 };

function geoadd(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = noAddOptions();
  const first = readAddOptions(args, 2, OPTION_KEYWORDS, options);
  const count = (args.count - first) / 3;
  const error =
    !Number.isInteger(count) || count === 0 || (options.nx && options.xx)
      ? SYNTAX_ERROR
      : readScores(args, first, count);
  if (error === undefined) addMembers(context, args, options, first + 2, 3, count, reply);
  else reply.error(error);
}

function readScores(args: Args, first: number, count: number): string | undefined {
  const scores = scoresFor(count);
  for (let place = 0; place < count; place++) {
    const error = readPosition(args, first + place * 3, position);
    if (error !== undefined) return error;
    scores[place] = scoreOf(position.longitude, position.latitude);
  }
  return undefined;
}

function geodist(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const unitMeters = args.count === 5 ? unitArgument(args, 4) : 1;
  if (args.count > 5 || typeof unitMeters === "string") {
    reply.error(typeof unitMeters === "string" ? unitMeters : SYNTAX_ERROR);
    return;
  }
  const set = readSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  const isFound = findMember(set, args, 2);
  if (isFound) decodeScore(set.score, position);
  if (!isFound || !findMember(set, args, 3)) {
    reply.nil();
    return;
  }
  decodeScore(set.score, otherPosition);
  const meters = distanceMeters(
    position.longitude,
    position.latitude,
    otherPosition.longitude,
    otherPosition.latitude,
  );
  replyDistance(meters / unitMeters, reply);
}

/**
 * Builds a command that replies once per given member: with `replyOne` if the member exists, and
 * with `replyNone` if it does not.
 */
function forMembers(
  replyOne: (position: GeoPosition, reply: ReplyWriter) => void,
  replyNone: (reply: ReplyWriter) => void,
): Required<Pick<DataCommand, "apply" | "long">> {
  const replyFound = (score: number, reply: ReplyWriter): void => {
    decodeScore(score, position);
    replyOne(position, reply);
  };
  return {
    apply(context, args, reply) {
      const set = readSortedSet(context, args, 1, reply);
      if (set === undefined) return;
      reply.array(args.count - 2);
      for (let index = 2; index < args.count; index++) {
        if (findMember(set, args, index)) replyFound(set.score, reply);
        else replyNone(reply);
      }
    },
    long: longMembers(replyFound, replyNone),
  };
}
