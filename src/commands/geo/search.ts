// Commands that find the members in an area: GEOSEARCH, GEOSEARCHSTORE, and the older GEORADIUS
// variants.
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { FIRST_KEY } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { entrySupports } from "../../base/features.ts";
import { firstSortedIndexes, indexesBelow } from "../sorting/merge-sort.ts";
import { ScoredMemberList } from "../sorted-sets/scored-member-list.ts";
import { readSortedSet, storeMembers } from "../sorted-sets/open-sorted-set.ts";
import { expectWork, rejectExcessiveWork } from "../work.ts";
import { replyDistance, replyPosition } from "./geo-arguments.ts";
import { cellScore, decodeScore, type GeoPosition } from "./geohash.ts";
import { readSearch, type GeoSearch, type SearchForm } from "./search-options.ts";
import { cellsOf, distanceIfInside, OUTSIDE } from "./search-shape.ts";

const UNIT = "(unit=M|KM|FT|MI)";
const WITH = "[WITHCOORD] [WITHDIST] [WITHHASH]";
const COUNT = "[COUNT count:integer [ANY]]";
const ORDER = "[order=ASC|DESC]";
const STORE = "[STORE store-key:key] [STOREDIST storedist-key:key]";
const FROM = "(from=FROMMEMBER member | FROMLONLAT longitude:double latitude:double)";
const BY = `(by=BYRADIUS radius:double ${UNIT} | BYBOX width:double height:double ${UNIT})`;
const POSITION = "longitude:double latitude:double";
const CORNERS = `${POSITION} ${POSITION} ${POSITION} [${POSITION} ...]`;
const AREA = `(area=${FROM} ${BY} | BYPOLYGON num-vertices:integer ${CORNERS})`;
const RADIUS = `radius:double ${UNIT}`;

const COMMON = {
  complexity: "O(log N + M), with N members in the set and M in the cells around the center",
  costsByValue: true,
} as const;
const READ = {
  ...COMMON,
  flags: ["readonly"],
  keyAccess: ["RO access"],
  memory: ["collects"],
} as const;
const READ_OR_STORE = {
  ...COMMON,
  flags: ["write", "denyoom", "movablekeys"],
  keyAccess: ["RO access", "OW update", "OW update"],
  events: { class: "z", name: "georadiusstore", keys: "destination" },
  feed: "stores",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["collects", "stores"],
} as const;
/** The number of polygon edge checks that count as one element toward a command's work limit. */
const EDGES_PER_ELEMENT = 32;
const STORE_KEYWORDS = ["STORE", "STOREDIST"];

export const searchCommands: readonly DataCommand[] = defineCommands("geo", [
  {
    ...READ,
    name: "geosearch",
    id: 505,
    summary: "Finds the members of a geo index that are inside a circle, box or polygon.",
    syntax: `key ${AREA} ${ORDER} ${COUNT} ${WITH}`,
    since: "6.2.0",
    apply: searchHandler({ name: "GEOSEARCH", keyAt: 1, center: "options", store: "none" }),
  },
  {
    ...COMMON,
    name: "geosearchstore",
    id: 506,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary:
      "Finds the members that are inside a circle, box or polygon, and stores them in another key.",
    syntax: `destination:key source:key ${AREA} ${ORDER} ${COUNT} [STOREDIST]`,
    since: "6.2.0",
    events: { class: "z", name: "geosearchstore" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "stores"],
    crossShard: "storesFromSource",
    apply: searchHandler({ name: "GEOSEARCHSTORE", keyAt: 2, center: "options", store: "word" }),
  },
  {
    ...READ_OR_STORE,
    name: "georadius",
    id: 507,
    keys: { ...FIRST_KEY, namedBy: { words: STORE_KEYWORDS, from: 6 } },
    summary: "Finds the members within a radius of a position, and can store them in another key.",
    syntax: `key ${POSITION} ${RADIUS} ${WITH} ${COUNT} ${ORDER} ${STORE}`,
    since: "3.2.0",
    crossShard: "storesFromSource",
    apply: searchHandler({ name: "GEORADIUS", keyAt: 1, center: "position", store: "keys" }),
  },
  {
    ...READ,
    name: "georadius_ro",
    id: 508,
    summary:
      "Finds the members within a radius of a position. This is the read-only form of GEORADIUS.",
    syntax: `key ${POSITION} ${RADIUS} ${WITH} ${COUNT} ${ORDER}`,
    since: "3.2.10",
    apply: searchHandler({ name: "GEORADIUS_RO", keyAt: 1, center: "position", store: "none" }),
  },
  {
    ...READ_OR_STORE,
    name: "georadiusbymember",
    id: 509,
    keys: { ...FIRST_KEY, namedBy: { words: STORE_KEYWORDS, from: 5 } },
    summary: "Finds the members within a radius of a member, and can store them in another key.",
    syntax: `key member ${RADIUS} ${WITH} ${COUNT} ${ORDER} ${STORE}`,
    since: "3.2.0",
    crossShard: "storesFromSource",
    apply: searchHandler({ name: "GEORADIUSBYMEMBER", keyAt: 1, center: "member", store: "keys" }),
  },
  {
    ...READ,
    name: "georadiusbymember_ro",
    id: 510,
    summary:
      "Finds the members within a radius of a member. This is the read-only form of " +
      "GEORADIUSBYMEMBER.",
    syntax: `key member ${RADIUS} ${WITH} ${COUNT} ${ORDER}`,
    since: "3.2.10",
    apply: searchHandler({
      name: "GEORADIUSBYMEMBER_RO",
      keyAt: 1,
      center: "member",
      store: "none",
    }),
  },
]);

/** The matching members with their scores, and those to be stored. Valid only within one call. */
const found: ScoredMemberList = new ScoredMemberList();
const chosen: ScoredMemberList = new ScoredMemberList();
const position: GeoPosition = { longitude: 0, latitude: 0 };

function searchHandler(form: SearchForm): DataCommand["apply"] {
  const formWithPolygons = { ...form, hasPolygons: true };
  return (context: CommandContext, args: Args, reply: ReplyWriter): void => {
    const set = readSortedSet(context, args, form.keyAt, reply);
    if (set === undefined) return;
    const isSupported = form.store === "none" || entrySupports(context.semantics, "queuesAndLocks");
    const hasPolygons = form.center === "options" && isSupported;
    const search = readSearch(args, hasPolygons ? formWithPolygons : form, set);
    if (typeof search === "string") {
      reply.error(search);
      return;
    }
    if (search.by === "polygon" && rejectExcessiveWork(context, polygonWork(set, search), reply))
      return;
    const meters = findPositions(set, search);
    expectWork(context, meters.length);
    const indexes = selectResults(meters, search);
    if (search.storeAt === 0) replyFound(indexes, meters, search, reply);
    else store(context, args, indexes, meters, search, reply);
  };
}

/**
 * Estimates the work of a polygon search, which checks each member of the cells against each edge.
 */
function polygonWork(set: SortedSetValue, { shape }: GeoSearch): number {
  if (set.count === 0) return 0;
  const rankOf = (score: number): number => (set.seekScore(score, false) ? set.index : set.count);
  let members = 0;
  for (const cell of cellsOf(shape)) {
    members += rankOf(cellScore(cell, 1)) - rankOf(cellScore(cell, 0));
  }
  return Math.floor((members * shape.corners.length) / EDGES_PER_ELEMENT);
}

/** Collects the members in the search area into `found`, and returns their distances in meters. */
function findPositions(set: SortedSetValue, search: GeoSearch): number[] {
  const meters: number[] = [];
  found.clear();
  if (set.count === 0) return meters;
  const { shape } = search;
  const enough = search.isAny ? search.count : Infinity;
  for (const cell of cellsOf(shape)) {
    const end = cellScore(cell, 1);
    let more = set.seekScore(cellScore(cell, 0), false);
    for (; more && meters.length < enough; more = set.next()) {
      const { score } = set;
      if (score >= end) break;
      decodeScore(score, position);
      const distance = distanceIfInside(shape, position);
      if (distance === OUTSIDE) continue;
      found.add(score, set.bytes, set.view, set.memberOffset, set.memberLength);
      meters.push(distance);
    }
  }
  return meters;
}

/** Applies the order and COUNT, and returns the selected indexes into `found`. */
function selectResults(meters: readonly number[], search: GeoSearch): Uint32Array {
  const { count, isAny } = search;
  // COUNT without ANY selects the nearest members.
  const order = search.order === "none" && count > 0 && !isAny ? "nearest" : search.order;
  const limit = count === 0 ? meters.length : Math.min(count, meters.length);
  if (order === "none") return indexesBelow(limit);
  const sign = order === "nearest" ? 1 : -1;
  return firstSortedIndexes(meters.length, limit, (left, right) =>
    sign * meters[left]! > sign * meters[right]! ? 1 : 0,
  );
}

function replyFound(
  indexes: Uint32Array,
  meters: readonly number[],
  search: GeoSearch,
  reply: ReplyWriter,
): void {
  const { withDistance, withHash, withPosition, shape } = search;
  const extras = Number(withDistance) + Number(withHash) + Number(withPosition);
  reply.array(indexes.length);
  for (const index of indexes) {
    if (extras > 0) reply.array(1 + extras);
    reply.bulk(found.bytes, found.view, found.offset(index), found.length(index));
    if (withDistance) replyDistance(meters[index]! / shape.unitMeters, reply);
    if (withHash) reply.integerText(BigInt(Math.trunc(found.score(index))).toString());
    if (!withPosition) continue;
    decodeScore(found.score(index), position);
    replyPosition(position, reply);
  }
}

function store(
  context: CommandContext,
  args: Args,
  indexes: Uint32Array,
  meters: readonly number[],
  search: GeoSearch,
  reply: ReplyWriter,
): void {
  const { storeAt, storesDistance, shape } = search;
  chosen.clear();
  for (const index of indexes) {
    const score = storesDistance ? meters[index]! / shape.unitMeters : found.score(index);
    chosen.add(score, found.bytes, found.view, found.offset(index), found.length(index));
  }
  storeMembers(context, args, storeAt, chosen);
  reply.integer(chosen.count);
}
