// What a release replied while it wrote a cluster archive, and the workload that it ran.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { UPGRADE_REQUIRED } from "../../src/base/features.ts";
import type { Lab } from "../support/lab.ts";
import { SHARDING_LEVEL } from "../support/releases.ts";
import type { Reply } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { unpack } from "./archives.ts";
import { FEATURES_LEVEL } from "./features.ts";

/** The words of a command. Each character is one byte. */
export type Words = readonly string[];

interface RecordedTransaction {
  readonly token: string;
  readonly commands: readonly Words[];
  readonly reply: string;
}

/** The file `record.json` in a cluster archive or in the archive of its backup. */
export interface ClusterRecord {
  /** The time at which the archive was complete. */
  readonly timeMs: number;
  /** Reads that show the effects of the changed commands, with their replies. */
  readonly reads: readonly { readonly command: Words; readonly reply: string }[];
  /** Transactions of changed commands. The log determines the reply that their token stores. */
  readonly transactions: readonly RecordedTransaction[];
  /** The start of the change feed, as {@link readFeed} returns it. */
  readonly feed: readonly string[];
  /** For each client, the number of transfers that were acknowledged, and must be stored. */
  readonly acknowledged: readonly number[];
  /** For each client, the number of transfers that were sent, and may be stored. */
  readonly sent: readonly number[];
}

export const RECORD_FILE = "record.json";
/** The data directories in a cluster archive. */
export const NODES: readonly string[] = ["node-1", "node-2", "node-3"];
/** The backup directory in the archive of a cluster's backup. */
export const BACKUP = "backup";

// The existing archives depend on the definitions of the accounts, the ballast and the transfers.
export const ACCOUNTS: Words = Array.from({ length: 24 }, (_, at) => `account:${at}`);
/** Keys for the slot migrations to move. The value of each is its name. */
export const BALLAST: Words = Array.from({ length: 200 }, (_, at) => `ballast:${at}`);

/** Returns the indexes of the accounts between which a client's transfer moves `count` units. */
export function accountsOf(client: number, count: number): [from: number, to: number] {
  return [(count + client * 7) % ACCOUNTS.length, (count * 5 + client + 1) % ACCOUNTS.length];
}

/** Sends or retries a client's transfer. Returns the client's counter, or else the error. */
export async function transfer(
  connection: RespConnection,
  client: number,
  count: number,
): Promise<number | string> {
  const [from, to] = accountsOf(client, count);
  const { items, text } = await transact(connection, `${client}:${count}`, [
    ["DECRBY", ACCOUNTS[from]!, `${count}`],
    ["INCRBY", ACCOUNTS[to]!, `${count}`],
    ["INCR", `count:${client}`],
  ]);
  return items.length === 0 ? text : Number(items[2]!.text);
}

export function bytesOf(words: Words): Buffer[] {
  return words.map((word) => Buffer.from(word, "latin1"));
}

/** Runs a transaction with an idempotency token, and returns the reply to `EXEC`. */
export async function transact(
  connection: RespConnection,
  token: string,
  commands: readonly Words[],
): Promise<Reply> {
  const all = [["MULTI"], ...commands, ["KV.ONCE", token, "EXEC"]];
  return (await connection.pipeline(all.map(bytesOf))).at(-1)!;
}

/** Reads `count` changes after a position. Each line has a bare position and a key. */
export async function readFeed(
  connection: RespConnection,
  count: number,
  from = "0",
): Promise<string[]> {
  const lines: string[] = [];
  for (let position = from; lines.length < count;) {
    const { kind, text, items } = await connection.call("KV.CHANGES", "FROM", position);
    if (kind === "error") throw new Error(text);
    for (const { items: fields } of items) {
      position = fields[0]!.text;
      if (fields[1]!.text !== "position")
        lines.push(`${position.split("@")[0]} ${fields[3]!.text}`);
    }
  }
  return lines.slice(0, count);
}

/** Unpacks an archive that contains its record. */
export function unpackWithRecord(
  lab: Lab,
  name: string,
  level: number,
): { directory: string; record: ClusterRecord } {
  const directory = unpack(lab, name);
  const record: ClusterRecord = JSON.parse(readFileSync(join(directory, RECORD_FILE), "utf8"));
  if (level >= FEATURES_LEVEL) return { directory, record };
  // The reply of a cross-shard transaction is not affected.
  const transactions = record.transactions.map((each) =>
    level >= SHARDING_LEVEL && each.token.endsWith(":across") ? each : reworded(each),
  );
  return { directory, record: { ...record, transactions } };
}

/**
 * Releases before 0.3.0 reject the newer options of XADD and XREADGROUP as bad syntax. Later ones
 * reject them in the same log entries with UPGRADE_REQUIRED, and an entry does not tell which
 * release has written it. A replay therefore stores the later text.
 */
function reworded(transaction: RecordedTransaction): RecordedTransaction {
  const { commands, reply } = transaction;
  if (!commands.flat().some((word) => ["AT", "IDMP", "CLAIM"].includes(word))) return transaction;
  const texts = /ERR (Invalid stream ID specified as stream command argument|syntax error(?=]$))/g;
  return { ...transaction, reply: reply.replaceAll(texts, UPGRADE_REQUIRED) };
}
