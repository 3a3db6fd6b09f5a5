// The data of features that exist from release 0.3.0 on: JSON documents, delayed stream entries,
// expiring members, locks and the change feed. `all-data.ts` has what every release can store.
import type { Reply } from "../support/reply.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";

/** The first feature level with all of these features. */
export const FEATURES_LEVEL = 10;
/** The start of the year 2100 in Unix milliseconds. Nothing in an archive may expire earlier. */
const FUTURE_MS = 4_102_444_800_000;
const LEASE_MS = 70 * 365 * 24 * 3_600_000;
/**
 * Fencing tokens are at least the Unix time in milliseconds. Starting them in the future ensures
 * that only stored state, and not the clock, can make the next token greater.
 */
const FIRST_TOKEN = 2 * FUTURE_MS;
const DOCUMENT = '{"name":"Zoë","big":9007199254740993,"tags":["a",null,true],"visits":1.5}';

/** The data is written twice with these key prefixes: before and after the last snapshot. */
export const PARTS = ["snapshot", "log"] as const;
export type DataPart = (typeof PARTS)[number];

/** What a release replied when it wrote an archive. */
export interface FeatureRecord {
  /** The replies to {@link describeFeatures}. */
  readonly state: readonly string[];
  /** The replies to {@link describeChanges}. */
  readonly changes: readonly string[];
  /** The last fencing token of each part's released lock. */
  readonly tokens: Readonly<Record<DataPart, number>>;
}

/** Sends a command. @throws Error if the reply is an error. */
export async function call(connection: RespConnection, ...command: Argument[]): Promise<Reply> {
  const reply = await connection.call(...command);
  if (reply.kind === "error") throw new Error(`${command.join(" ")}: ${reply.text}`);
  return reply;
}

/** Turns the change feed on, without a time limit. */
export async function startFeed(connection: RespConnection): Promise<void> {
  // Release 0.3.0 has another name for the setting.
  const reply = await connection.call("CONFIG", "SET", "changefeed-retention", "64mb");
  if (reply.kind === "error") await call(connection, "CONFIG", "SET", "log-keep", "64mb");
}

/** Writes one part of the data. Returns the last fencing token of its released lock. */
export async function fillFeatures(connection: RespConnection, part: DataPart): Promise<number> {
  const commands: Argument[][] = [
    ["JSON.SET", `${part}:json`, "$", DOCUMENT],
    ["JSON.NUMINCRBY", `${part}:json`, "$.visits", 1],
    ["XADD", `${part}:jobs`, "1-1", "job", "visible"],
    ["XADD", `${part}:jobs`, "AT", FUTURE_MS, "*", "job", "delayed"],
    ["SADD", `${part}:set`, "stays", "expires"],
    ["SPEXPIREAT", `${part}:set`, FUTURE_MS, "MEMBERS", 1, "expires"],
    ["ZADD", `${part}:zset`, 1, "stays", 2, "expires"],
    ["ZPEXPIREAT", `${part}:zset`, FUTURE_MS, "MEMBERS", 1, "expires"],
    ["KV.LOCK", `${part}:held`, "ann", LEASE_MS],
    ["SET", `${part}:counter`, FIRST_TOKEN],
  ];
  for (const command of commands) await call(connection, ...command);
  const lock = `${part}:released`;
  const token = await call(
    connection,
    "KV.LOCK",
    lock,
    "ann",
    LEASE_MS,
    "COUNTER",
    `${part}:counter`,
  );
  await call(connection, "KV.UNLOCK", lock, "ann");
  await call(connection, "DEL", `${part}:counter`);
  return Number(token.text);
}

/** Reads the state that `describeAll` does not show. */
export async function describeFeatures(connection: RespConnection): Promise<string[]> {
  const commands = PARTS.flatMap((part): Argument[][] => [
    ["XDELAYED", `${part}:jobs`, "-", "+"],
    ["SPEXPIRETIME", `${part}:set`, "MEMBERS", 2, "stays", "expires"],
    ["ZPEXPIRETIME", `${part}:zset`, "MEMBERS", 2, "stays", "expires"],
  ]);
  const lines: string[] = [];
  for (const command of commands) lines.push(await connection.send(...command));
  return lines;
}

/** Reads the change feed after a position. Each line starts with the position of its change. */
export async function describeChanges(connection: RespConnection, from = "0"): Promise<string[]> {
  const lines: string[] = [];
  for (let position = from; ;) {
    const { items } = await call(connection, "KV.CHANGES", "FROM", position);
    const changes = items.filter((event) => event.items[1]!.text !== "position");
    if (changes.length === 0) return lines;
    for (const change of changes) {
      const [id, event, , key, command, version] = change.items;
      const words = command!.items.map(({ text }) => text);
      lines.push([id!.text, event!.text, key!.text, version!.text, ...words].join(" "));
    }
    position = items.at(-1)!.items[0]!.text;
  }
}
