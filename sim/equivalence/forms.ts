// The forms in which each data command is generated. A command's form is its own syntax line, on
// keys of its group's kind, unless a table here says otherwise.
import type { DataCommand } from "../../src/commands/command.ts";
import { type Kind, KINDS } from "./draw.ts";

/** A syntax line (see src/commands/description/syntax.ts) for keys of one kind. */
export interface Form {
  readonly kind: Kind;
  /** A key that is named after a kind, as in `dead:key`, has that kind. Numbers are literal. */
  readonly syntax: string;
}

/** The commands that are not generated, and why. */
export const NOT_GENERATED: Readonly<Record<string, string>> = {
  flushall: "It deletes the keys of the other clients.",
  "kv.fence": "It needs a fencing token, which each server derives from its own clock.",
  "object|freq": "It needs an eviction policy, and its counter is random.",
  scan: "Its cursors depend on the shards. The scan workload checks complete iterations.",
  pfselftest: "It uses no key, and takes long.",
};

/** These commands concern a whole database, so a client sends them only in one of its own. */
export const WHOLE_DATABASE: ReadonlySet<string> = new Set([
  "dbsize",
  "randomkey",
  "flushdb",
  "swapdb",
]);

/** The kinds on which the commands for any key work. */
const GENERIC_KINDS = KINDS.filter((kind) => !["dead", "lock", "fence", "throttle"].includes(kind));

const KINDS_OF_GROUP: Readonly<Record<string, readonly Kind[]>> = {
  string: ["string"],
  bitmap: ["bitmap"],
  hyperloglog: ["hll"],
  hash: ["hash"],
  list: ["list"],
  set: ["set"],
  "sorted-set": ["zset"],
  geo: ["geo"],
  stream: ["stream"],
  json: ["json"],
  generic: GENERIC_KINDS,
  server: GENERIC_KINDS,
};

const FIELDS = "FIELDS numfields field [field ...]";
const MEMBERS = "MEMBERS nummembers member [member ...]";
const IDS = "IDS numids id [id ...]";
const LIMIT = "[LIMIT offset count]";
const UNIT = "M|KM|FT|MI";
const CENTER = "(FROMMEMBER member | FROMLONLAT longitude latitude)";
const AREA = `${CENTER} (BYRADIUS radius ${UNIT} | BYBOX width height ${UNIT})`;
const POLYGON = "BYPOLYGON 3 13 52 14 52 longitude 53";
const NEAREST = "ASC|DESC [COUNT 3]";
const WITH = "[WITHCOORD] [WITHDIST] [WITHHASH]";
const AROUND = `key longitude latitude radius ${UNIT} ${NEAREST}`;
const AROUND_MEMBER = `key member radius ${UNIT} ${NEAREST}`;
const REFERENCES = "[KEEPREF|DELREF|ACKED]";
const TRIM = "(MAXLEN count | MINID id)";
const ENTRY = "next-id field value [field value ...]";
const READ = "[COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize] [BLOCK 2]";
const SORT = `key [BY sort-pattern] ${LIMIT} [GET sort-pattern] [ASC|DESC]`;
const SCAN = "key 0 [MATCH pattern] COUNT 100000";

/** Returns forms for keys of `kind`. Without a syntax line, the command's own is used. */
function on(kind: Kind | readonly Kind[], ...lines: string[]): (own: string) => Form[] {
  return (own) =>
    [kind]
      .flat()
      .flatMap((each) =>
        (lines.length > 0 ? lines : [own]).map((syntax) => ({ kind: each, syntax })),
      );
}

type Forms = readonly ((own: string) => Form[])[];

/** Gives the same forms to all commands in the space-separated list `names`. */
function all(names: string, ...forms: Forms): Record<string, Forms> {
  return Object.fromEntries(names.split(" ").map((name) => [name, forms]));
}

const FORMS: Readonly<Record<string, Forms>> = {
  ...all("incr decr incrby decrby increx", on("counter")),
  ...all("get mget set mset msetnx getset", on(["string", "counter"])),
  incrbyfloat: [on("counter", "key increment"), on("counter", "key float")],
  setrange: [on("string", "key position value")],
  delifeq: [on("string", "key known")],
  // The work of LCS is the product of the lengths, so it gets short values.
  lcs: [on("counter", "key key [LEN]", "key key IDX [MINMATCHLEN min-match-len] [WITHMATCHLEN]")],
  "cl.throttle": [on("throttle", "key max-burst 1 period [quantity]")],
  "kv.lock": [on("lock", "key owner lease-ms [WAIT 2] [COUNTER fence:key]")],
  ...all("kv.renew kv.unlock", on("lock")),

  // Two relative times of the same length are equal or not, depending on the clock. So only the
  // commands with absolute times get GT and LT.
  expire: [on(GENERIC_KINDS, "key seconds [NX|XX]")],
  pexpire: [on(GENERIC_KINDS, "key milliseconds [NX|XX]")],
  hexpire: [on("hash", `key seconds [NX|XX] ${FIELDS}`)],
  hpexpire: [on("hash", `key milliseconds [NX|XX] ${FIELDS}`)],
  sexpire: [on("set", `key seconds [NX|XX] ${MEMBERS}`)],
  spexpire: [on("set", `key milliseconds [NX|XX] ${MEMBERS}`)],
  zexpire: [on("zset", `key seconds [NX|XX] ${MEMBERS}`)],
  zpexpire: [on("zset", `key milliseconds [NX|XX] ${MEMBERS}`)],

  copy: [on(GENERIC_KINDS, "key key [DB db] [REPLACE]", "key key REPLACE")],
  swapdb: [on(GENERIC_KINDS, "db db")],
  keys: [on(GENERIC_KINDS, "own-keys")],
  // The payloads of the other types contain times.
  dump: [on(["string", "counter", "list", "lex", "json"], "key")],
  restore: [
    on(
      ["string", "list", "set", "hash"],
      "key milliseconds payload [REPLACE]",
      "key 0 payload REPLACE",
    ),
  ],
  sort: [
    on("numbers", `${SORT} [STORE list:key]`),
    on(["list", "set"], "key ALPHA [STORE list:key]"),
  ],
  sort_ro: [on("numbers", SORT), on(["list", "set", "zset"], `key ${LIMIT} ALPHA [DESC]`)],

  hincrbyfloat: [on("hash", "key field float")],
  hrandfield: [on("hash", "key [signed-count [WITHVALUES]]")],
  hscan: [on("hash", `${SCAN} [NOVALUES]`)],
  ...all("lpush rpush lpop rpop lmove", on(["list", "numbers"])),
  lpos: [on("list", "key known [RANK rank] [COUNT num-matches] [MAXLEN len]")],
  lrem: [on("list", "key signed-count known")],
  // Which members a smaller count pops is random.
  spop: [on("set", "key 100000")],
  srandmember: [on("set", "key [signed-count]")],
  sscan: [on("set", SCAN)],

  zadd: [
    on(
      "zset",
      "key [NX|XX|GT|LT] [CH] score member [score member ...]",
      "key [XX] INCR score member",
    ),
  ],
  // Ranges by name are defined only if all scores are equal.
  ...all("zremrangebylex zlexcount zrangebylex zrevrangebylex", on("lex")),
  zrange: [
    on("zset", "key start stop [REV] [WITHSCORES]", `key min max BYSCORE ${LIMIT} [WITHSCORES]`),
    on("lex", `key min max BYLEX ${LIMIT}`, "key max min BYLEX REV"),
  ],
  zrangestore: [
    on("zset", "key key start stop [REV]", `key key min max BYSCORE ${LIMIT}`),
    on("lex", `key key min max BYLEX ${LIMIT}`),
  ],
  zrandmember: [on("zset", "key [signed-count [WITHSCORES]]")],
  zscan: [on("zset", `${SCAN} [NOSCORES]`)],

  geosearch: [on("geo", `key ${AREA} ${NEAREST} ${WITH}`, `key ${POLYGON} ASC`)],
  geosearchstore: [on("geo", `key key ${AREA} ${NEAREST}`)],
  georadius: [on("geo", `${AROUND} ${WITH}`, `${AROUND} STORE key`)],
  georadius_ro: [on("geo", `${AROUND} ${WITH}`)],
  georadiusbymember: [on("geo", `${AROUND_MEMBER} ${WITH}`, `${AROUND_MEMBER} STORE key`)],
  georadiusbymember_ro: [on("geo", `${AROUND_MEMBER} ${WITH}`)],

  // Streams get no IDs from the clock, no delays, and no CLAIM, whose order is that of idle times.
  xadd: [on("stream", `key [NOMKSTREAM] ${REFERENCES} [${TRIM}] ${ENTRY}`)],
  xtrim: [on("stream", `key ${TRIM} ${REFERENCES}`)],
  xsetid: [on("stream", "key last-id")],
  xidmprecord: [on("stream", "key pid iid id")],
  xdelayed: [on("stream", "key [start end [COUNT count]]")],
  xread: [on("stream", `${READ} STREAMS key [key ...] read-id [read-id ...]`)],
  xreadgroup: [
    on(
      "stream",
      `GROUP group consumer ${READ} [NOACK] STREAMS key [key ...] group-id [group-id ...]`,
    ),
  ],
  "xgroup|create": [on("stream", "key any-group read-id [MKSTREAM] [ENTRIESREAD entries-read]")],
  "xgroup|destroy": [on("stream", "key any-group")],
  "xgroup|setid": [on("stream", "key group read-id [ENTRIESREAD entries-read]")],
  xnack: [
    on("stream", `key group SILENT|FAIL|FATAL ${IDS} [RETRYCOUNT count] [FORCE]`),
    on("stream", `key group FAIL ${IDS} TRIES tries DEADLETTER dead:key`),
  ],
  xclaim: [
    on(
      "stream",
      "key group consumer min-idle-time id [id ...] [RETRYCOUNT count] [FORCE] [JUSTID]",
    ),
  ],
  "xinfo|stream": [on("stream", "key [FULL [COUNT count]]")],

  "json.set": [on("json", "key root document [NX|XX]", "key inner-path value [NX|XX]")],
  "json.mset": [
    on(
      "json",
      "key root document [key root document ...]",
      "key inner-path value key root document",
    ),
  ],
  "json.merge": [on("json", "key root document", "key inner-path value")],
  ...all("json.del json.forget json.clear", on("json", "key inner-path", "key [path]")),
  "json.strlen": [on("json", "key text-path")],
  "json.strappend": [on("json", "key text-path json-text")],
  "json.toggle": [on("json", "key flag-path")],
  ...all("json.numincrby json.nummultby", on("json", "key number-path increment")),
  "json.arrlen": [on("json", "key array-path")],
  "json.arrindex": [on("json", "key array-path value [start [stop]]")],
  "json.arrappend": [on("json", "key array-path value [value ...]")],
  "json.arrinsert": [on("json", "key array-path bit value [value ...]")],
  "json.arrpop": [on("json", "key array-path [index]")],
  "json.arrtrim": [on("json", "key array-path start stop")],

  bitcount: [on("bitmap", "key [start end [BYTE|BIT]]")],
  bitop: [on("bitmap", "AND|OR|XOR|DIFF|DIFF1|ANDOR|ONE key key key [key]", "NOT key key")],
  pfdebug: [on("hll", "ENCODING|TODENSE key")],
};

/** Returns the forms of a command. It has none if neither it nor its group is listed here. */
export function formsOf({ name, group, syntax = "" }: DataCommand): Form[] {
  if (name in NOT_GENERATED) return [];
  const forms = FORMS[name] ?? [on(KINDS_OF_GROUP[group] ?? [])];
  return forms.flatMap((make) => make(syntax));
}

/** The names of the commands that have forms of their own. */
export const NAMES_WITH_FORMS: readonly string[] = Object.keys(FORMS);
