// Bulk operations on all keys with a prefix, as a SCAN in small steps. The client library, the CLI
// and the HTTP API share this code. It runs with the permissions of the connection that sends its
// commands.
import { type BulkMarker, markerKeyOf } from "../base/bulk-marker.ts";
import { COMPLETE_SCAN } from "../base/complete-scan.ts";
import { DbError } from "../base/errors.ts";
import { escapeGlob } from "../base/escape-glob.ts";
import { limits } from "../base/limits/limits.ts";
import { scanProgress } from "../base/scan-cursor.ts";

/** The action that is applied to each key. */
export type PrefixAction =
  | { readonly name: "count" | "measure" | "delete" }
  | { readonly name: "expire"; readonly ttlMs: number };

/** The progress of a bulk operation on a prefix. */
export interface PrefixProgress {
  /** The number of keys that were counted, measured, deleted or given a TTL so far. */
  readonly keys: number;
  /** The total `MEMORY USAGE` of those keys in bytes. It is 0 except for `measure`. */
  readonly bytes: number;
  /** The fraction of the database that has been scanned, from 0 to 1. */
  readonly done: number;
  /** The cursor from which a stopped operation can resume, or null if it is complete. */
  readonly cursor: string | null;
}

type PrefixCommand = readonly (string | Buffer)[];

/**
 * Sends commands as one pipeline. Resolves with all replies, with strings as bytes, or rejects on
 * an error.
 */
export type SendAll = (commands: readonly PrefixCommand[]) => Promise<readonly unknown[]>;

/**
 * Runs a bulk operation and yields its progress after each step. To stop it, stop iterating.
 *
 * @param database The database that `sendAll` uses.
 * @throws DbError immediately if the arguments are invalid, or from a step if a command fails.
 */
export function prefixSteps(
  sendAll: SendAll,
  database: number,
  prefix: string | Uint8Array,
  action: PrefixAction,
  cursor = "0",
): AsyncGenerator<PrefixProgress, void, undefined> {
  if (prefix.length === 0 && changesKeys(action)) {
    const instead = "To delete all keys, use FLUSHDB";
    throw new DbError(
      "BAD_COMMAND",
      `a non-empty prefix is required to ${action.name} keys. ${instead}`,
    );
  }
  // PEXPIRE would delete the keys if the TTL were zero or negative.
  if (action.name === "expire" && !(action.ttlMs > 0 && Number.isFinite(action.ttlMs))) {
    throw new DbError("BAD_COMMAND", "the TTL must be a finite number greater than 0");
  }
  return scanSteps(sendAll, database, Buffer.from(prefix), action, cursor);
}

/** Whether an action modifies keys. */
export function changesKeys({ name }: PrefixAction): boolean {
  return name === "delete" || name === "expire";
}

/** Returns the glob pattern that matches the keys with a prefix. */
export function patternOf(prefix: Buffer): Buffer {
  return Buffer.from(`${escapeGlob(prefix.toString("latin1"))}*`, "latin1");
}

async function* scanSteps(
  sendAll: SendAll,
  database: number,
  prefix: Buffer,
  action: PrefixAction,
  from: string,
): AsyncGenerator<PrefixProgress, void, undefined> {
  const count = `${limits.prefixStepKeys}`;
  const options = [...COMPLETE_SCAN, "MATCH", patternOf(prefix), "COUNT", count];
  const markers = new Markers(sendAll, database, prefix, action);
  let [keys, bytes] = [0, 0];
  for (let cursor: string | null = from; cursor !== null;) {
    const [page] = await sendAll([["SCAN", cursor, ...options]]);
    const [next, found] = page as readonly [Buffer, readonly Buffer[]];
    // Send one command per key, because many long keys could exceed the size limit of a command.
    const commands = found.map((key) => commandFor(action, key));
    const replies = commands.length === 0 ? [] : await markers.sendStep(commands, from === "0");
    for (const reply of replies) {
      // The reply is 0 or null for a key that was deleted after the scan.
      const amount = Number(reply);
      if (amount > 0) keys++;
      if (action.name === "measure") bytes += amount;
    }
    cursor = String(next) === "0" ? null : String(next);
    if (cursor === null) await markers.finish();
    yield { keys, bytes, done: cursor === null ? 1 : scanProgress(cursor), cursor };
  }
}

/** Marks the steps that change keys in the Raft log. See `bulk-marker.ts`. */
class Markers {
  readonly #sendAll: SendAll;
  readonly #command: (step: BulkMarker["step"]) => PrefixCommand;
  #state: "new" | "started" | "off";

  constructor(sendAll: SendAll, database: number, prefix: Buffer, action: PrefixAction) {
    const name = action.name === "expire" ? "expire" : "delete";
    this.#sendAll = sendAll;
    this.#command = (step) =>
      commandFor(action, markerKeyOf({ action: name, step, database, prefix }));
    this.#state = changesKeys(action) ? "new" : "off";
  }

  /** Sends the commands of a step after its marker, and returns their replies. */
  async sendStep(
    commands: readonly PrefixCommand[],
    isWhole: boolean,
  ): Promise<readonly unknown[]> {
    if (this.#state === "started")
      return (await this.#sendAll([this.#command("next"), ...commands])).slice(1);
    if (this.#state === "new") {
      await this.#sendAll([this.#command(isWhole ? "first" : "next")]);
      this.#state = "started";
    }
    return this.#sendAll(commands);
  }

  async finish(): Promise<void> {
    if (this.#state === "started") await this.#sendAll([this.#command("last")]);
  }
}

function commandFor(action: PrefixAction, key: Buffer): PrefixCommand {
  if (action.name === "expire") return ["PEXPIRE", key, `${Math.ceil(action.ttlMs)}`];
  if (action.name === "measure") return ["MEMORY", "USAGE", key];
  return [action.name === "delete" ? "UNLINK" : "EXISTS", key];
}
