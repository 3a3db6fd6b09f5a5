// Lists every kind of key state, and what each data path (a feature that copies, converts, compares
// or shows data) must do with it. `npm run check` covers this file, so a new value type or path
// needs an entry. For edits, see edit-table.ts.
import type { RecordType } from "../../src/storage/keyspace.ts";

/** The data paths that paths.test.ts runs. */
export type DataPath =
  | "backup and restore"
  | "conversion to the disk engine"
  | "conversion to the memory engine"
  | "restore with moved expiries"
  | "restore by prefix"
  | "export and import of the file"
  | "import from Kvorum"
  | "comparison"
  | "DUMP and RESTORE"
  | "COPY and RENAME"
  | "change feed"
  | "initial snapshot of the change feed"
  | "slot migration"
  | "HTTP key view"
  | "Redis replica";

/** The parts of a key that are compared. */
export type Aspect =
  | "value"
  | "expiry"
  | "elementExpiries"
  | "groups"
  | "pauses"
  | "producers"
  | "delayed";

/**
 * The expected result of one path for one state. `whole` means that the key arrives unchanged or,
 * for the comparison path, that `change` is detected in both directions. Otherwise, the path's
 * output must contain `says`, where KEY stands for the key name, and every aspect that is not
 * listed must still arrive.
 */
export type Cell =
  | "whole"
  | { readonly loses: "all" | readonly Aspect[]; readonly says: string }
  /** A view that shows the other aspects. It copies nothing, so nothing is lost. */
  | { readonly hides: readonly Aspect[] };

/**
 * A command without its key. The key is inserted after the command name, unless KEY marks another
 * position.
 */
export type KeyCommand = readonly (string | number)[];

/** One test key: the commands that create it, and the expected result of each path. */
export interface State {
  readonly make: () => readonly KeyCommand[];
  /** The smallest change to the distinguishing aspect of this state. */
  readonly change: KeyCommand;
  readonly cells: Readonly<Record<DataPath, Cell>>;
}

/** The types of values that a key can have. */
export type ValueType = Exclude<keyof typeof RecordType, "none">;

/** The expiry of keys and elements, and the time of delayed entries and retries. */
export const FUTURE_MS = 4_000_000_000_000;
const HOUR_MS = 3_600_000;
/** Together, these exceed both thresholds for a paged copy: 10,000 elements and 8 MiB. */
const [LARGE_COUNT, ELEMENT_BYTES] = [10_100, 850];
/** More than one page of pending entries, producer names or delayed entries. */
const LARGE_STATE_COUNT = 1_100;
/** Exceeds both the page size for strings and the largest value in the change feed. */
const LARGE_STRING_BYTES = 17 * 2 ** 20;

const WHOLE: Readonly<Record<DataPath, Cell>> = {
  "backup and restore": "whole",
  "conversion to the disk engine": "whole",
  "conversion to the memory engine": "whole",
  "restore with moved expiries": "whole",
  "restore by prefix": "whole",
  "export and import of the file": "whole",
  "import from Kvorum": "whole",
  comparison: "whole",
  "DUMP and RESTORE": "whole",
  "COPY and RENAME": "whole",
  "change feed": "whole",
  "initial snapshot of the change feed": "whole",
  "slot migration": "whole",
  "HTTP key view": "whole",
  "Redis replica": "whole",
};

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
const small = (): string[] => ["a", "b", "7"];
const large = (): string[] => times(LARGE_COUNT, (at) => `${at}:`.padEnd(ELEMENT_BYTES, `${at}`));

function state(
  make: State["make"],
  change: KeyCommand,
  cells: Partial<Record<DataPath, Cell>> = {},
): State {
  return { make, change, cells: { ...WHOLE, ...cells } };
}

/** A collection in which every hundredth element expires. */
function expiring(
  letter: "H" | "S" | "Z",
  elements: () => string[],
  cells: Partial<Record<DataPath, Cell>>,
): State {
  const keyword = letter === "H" ? "FIELDS" : "MEMBERS";
  const add = (names: string[]): KeyCommand => {
    if (letter === "S") return ["SADD", ...names];
    if (letter === "H") return ["HSET", ...names.flatMap((name, at) => [name, at])];
    return ["ZADD", ...names.flatMap((name, at) => [at / 10, name])];
  };
  const expire = (atMs: number, names: string[]): KeyCommand => [
    `${letter}PEXPIREAT`,
    atMs,
    keyword,
    names.length,
    ...names,
  ];
  const make = (): KeyCommand[] => {
    const names = elements();
    const timed = names.filter((_, at) => at % 100 === 0);
    return [add([...names, "last"]), expire(FUTURE_MS, timed)];
  };
  const view = { hides: ["elementExpiries"] } as const;
  return state(make, expire(FUTURE_MS, ["last"]), { "HTTP key view": view, ...cells });
}

const EXPIRING_MEMBERS = {
  "Redis replica": { loses: "all", says: "set or sorted set members with a TTL" },
} as const;
/** The Redis server in this test has no JSON module. */
const DOCUMENT = { "Redis replica": { loses: "all", says: "ReJSON-RL" } } as const;

/**
 * Creates entries 1-1 to N-1. The first `pending` entries are pending, and two of those are then
 * trimmed or deleted.
 */
function queue(elements: string[], pending: number): KeyCommand[] {
  return [
    ["XGROUP", "CREATE", "KEY", "workers", 0, "MKSTREAM"],
    ["XGROUP", "CREATE", "KEY", "idle", 0],
    ...[...elements, "x", "y"].map((element, at) => ["XADD", `${at + 1}-1`, "job", element]),
    ["XREADGROUP", "GROUP", "workers", "ann", "COUNT", pending, "STREAMS", "KEY", ">"],
    ["XCLAIM", "workers", "bob", 0, "2-1"],
    ["XTRIM", "MINID", "2-1"],
    ["XDEL", "3-1"],
  ];
}

function pauses(count: number): KeyCommand[] {
  const ids = times(count, (at) => `${at + 4}-1`);
  return [["XNACK", "workers", "FAIL", "IDS", ids.length, ...ids, "AT", FUTURE_MS]];
}

function producers(count: number): KeyCommand[] {
  return [
    ["XCFGSET", "IDMP-DURATION", 86_400],
    ...times(count, (at) => ["XADD", "IDMP", `shop ${at >> 1}`, `order ${at}`, "*", "job", at]),
  ];
}

function delayed(count: number): KeyCommand[] {
  return times(count, (at) => ["XADD", "AT", FUTURE_MS - at, "*", "job", at]);
}

const END_PAUSE = ["XNACK", "workers", "SILENT", "IDS", 1, "4-1", "RETRYCOUNT", 1];
const ONE_MORE_DELAYED = ["XADD", "AT", FUTURE_MS, "*", "job", "more"];
const EXPORTED_DELAYED = { loses: ["delayed"], says: "delayed stream entries" } as const;

const streams: Record<string, State> = {
  empty: state(() => [["XGROUP", "CREATE", "KEY", "workers", "$", "MKSTREAM"]], ["XSETID", "5-5"], {
    "HTTP key view": { hides: ["groups"] },
  }),
  "pending entries": state(() => queue(small(), 4), ["XACK", "workers", "1-1"], {
    "HTTP key view": { hides: ["groups"] },
  }),
  "retry pauses": state(() => [...queue(small(), 4), ...pauses(1)], END_PAUSE, {
    "HTTP key view": { hides: ["groups", "pauses"] },
    "Redis replica": { loses: ["pauses"], says: 'left behind: "KEY": retry delays' },
  }),
  producers: state(
    () => [["XADD", "1-1", "job", 0], ...producers(3)],
    ["XCFGSET", "IDMP-MAXSIZE", 99],
    {
      "HTTP key view": { hides: ["groups", "producers"] },
      "Redis replica": { loses: ["producers"], says: 'left behind: "KEY": producer names' },
    },
  ),
  "delayed entries": state(() => delayed(3), ONE_MORE_DELAYED, {
    "export and import of the file": EXPORTED_DELAYED,
    "HTTP key view": { hides: ["groups", "delayed"] },
    "Redis replica": { loses: ["delayed"], says: 'differs: "KEY": delayed entries' },
  }),
  "large, with all of these": state(
    () => [
      ...queue(large(), 2 * LARGE_STATE_COUNT),
      ...pauses(LARGE_STATE_COUNT),
      ...producers(LARGE_STATE_COUNT),
      ...delayed(LARGE_STATE_COUNT),
    ],
    END_PAUSE,
    {
      "export and import of the file": EXPORTED_DELAYED,
      "HTTP key view": { hides: ["groups", "pauses", "producers", "delayed"] },
      "Redis replica": { loses: ["pauses", "producers", "delayed"], says: 'differs: "KEY"' },
    },
  ),
};

const documentOf = (elements: string[]): KeyCommand[] => [
  ["JSON.SET", "$", `{"price":19.90,"id":9007199254740993,"items":${JSON.stringify(elements)}}`],
];

/** The states of each value type. A key is named after its type and state. */
export const TABLE: Readonly<Record<ValueType, Readonly<Record<string, State>>>> = {
  string: {
    small: state(() => [["SET", "text"]], ["APPEND", "x"]),
    large: state(() => [["SET", "".padEnd(LARGE_STRING_BYTES, "0123456")]], ["APPEND", "x"], {
      "initial snapshot of the change feed": { loses: "all", says: "no command for KEY" },
    }),
    HyperLogLog: state(() => [["PFADD", ...small()]], ["PFADD", "another"]),
    "rate limit": state(() => [["CL.THROTTLE", 5, 1, 3600, 3]], ["CL.THROTTLE", 5, 1, 3600]),
    lock: state(() => [["KV.LOCK", "ann", HOUR_MS]], ["KV.RENEW", "ann", 2 * HOUR_MS], {
      "restore by prefix": { loses: "all", says: 'lock not restored: "KEY"' },
    }),
  },
  list: {
    small: state(() => [["RPUSH", ...small()]], ["RPUSH", "x"]),
    large: state(() => [["RPUSH", ...large()]], ["LSET", -1, "x"]),
  },
  set: {
    small: state(() => [["SADD", ...small()]], ["SADD", "x"]),
    "expiring members": expiring("S", small, EXPIRING_MEMBERS),
    "large, with expiring members": expiring("S", large, EXPIRING_MEMBERS),
  },
  zset: {
    small: state(() => [["ZADD", 0.1, "a", "-inf", "b"]], ["ZINCRBY", 1e-9, "a"]),
    "expiring members": expiring("Z", small, EXPIRING_MEMBERS),
    "large, with expiring members": expiring("Z", large, EXPIRING_MEMBERS),
  },
  hash: {
    small: state(() => [["HSET", "a", 1, "b", ""]], ["HSET", "c", ""]),
    "expiring fields": expiring("H", small, {}),
    "large, with expiring fields": expiring("H", large, {}),
  },
  stream: streams,
  json: {
    small: state(() => documentOf(small()), ["JSON.NUMINCRBY", "$.id", 1], DOCUMENT),
    large: state(() => documentOf(large()), ["JSON.SET", "$.more", "null"], DOCUMENT),
  },
};
