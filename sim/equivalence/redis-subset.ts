// The commands and options whose replies can be compared with those of Redis 8.8. The reasons are
// in docs/reference/redis-differences.md.
import { type DataCommand, introducedBy } from "../../src/commands/command.ts";
import { dataCommands } from "../../src/commands/table.ts";
import type { Words } from "./draw.ts";

/** Commands of Valkey, of later Redis releases, and of the JSON module. */
const MISSING =
  /^(s(p?expire(at|time)?|p?ttl|persist|addex|unioncard|diffcard)|b?lmovem|json\..*)$/;
/** These commands show how a value is stored. */
const SHOWS_REPRESENTATION = /^(dump|pfdebug|object\|.*)$/;

/** Kvorum records nothing for an entry that is older than the duration, as generated ones are. */
const DEPENDS_ON_AGE = "xidmprecord";

/** Options that Redis 8.8 lacks or treats differently, by command. */
const MISSING_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  GEOSEARCH: ["BYPOLYGON"],
  HSETEX: ["NX", "XX"],
  XGROUP: ["ENTRIESREAD"],
  XNACK: ["DEADLETTER"],
  XREAD: ["MAXCOUNT", "MAXSIZE"],
  XREADGROUP: ["MAXCOUNT", "MAXSIZE"],
  ZSCAN: ["NOSCORES"],
};

/** Whether Redis has the command, and replies to it as Kvorum does. */
export function redisHasCommand(command: DataCommand): boolean {
  const { name } = command;
  return (
    introducedBy(command) === "Redis" &&
    name !== DEPENDS_ON_AGE &&
    !MISSING.test(name) &&
    !SHOWS_REPRESENTATION.test(name)
  );
}

const SHARED_NAMES: ReadonlySet<string> = new Set(
  dataCommands.filter(redisHasCommand).map(({ name }) => name.toUpperCase().split("|")[0]!),
);

/** Whether Redis has this data command with these options. */
export function isSharedWithRedis([name, ...args]: Words): boolean {
  const missing = MISSING_OPTIONS[name!] ?? [];
  return SHARED_NAMES.has(name!) && !missing.some((option) => args.includes(option));
}

/** Whether Redis runs this command in a script. It regards `PFCOUNT` as a write. */
export function redisAllowsInScript(words: Words, mayWrite: boolean): boolean {
  return !words.includes("BLOCK") && (mayWrite || words[0] !== "PFCOUNT");
}

/** Whether the RESP3 reply contains a map, whose order is lost when a script returns it. */
export function hasOrderedMap([name]: Words): boolean {
  return ["XINFO", "XREAD", "XREADGROUP", "LCS"].includes(name!);
}
