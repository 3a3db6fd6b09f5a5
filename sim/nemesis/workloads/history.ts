// A write history, and the states of the data that it allows at any time.
// Each writer has its own keys, and repeats an operation until it is acknowledged.
import { createHash } from "node:crypto";
import { itemsOf, textOf } from "../../../src/resp/reply-reader.ts";
import type { WorkloadClient } from "../../workloads/client.ts";

/** The prefix of the keys whose writes are recorded. */
export const HISTORY_PREFIX = "recorded:";

/** Maps each key to the {@link fingerprintOf} its value. */
export type Contents = Map<string, string>;

/** An atomic write. Its times are Unix times. */
export interface Operation {
  readonly startMs: number;
  /** Infinity until the operation has been acknowledged. */
  acknowledgedMs: number;
  /** The keys and the fingerprints of their new values. Null deletes a key. */
  readonly changes: readonly (readonly [key: string, value: string | null])[];
}

/** Timestamps in the log are rounded, and a split advances them by a millisecond. */
const CLOCK_SLACK_MS = 5;
const VERBATIM_LENGTH = 24;
const SCAN_OPTIONS = ["MATCH", `${HISTORY_PREFIX}*`, "COUNT", "1000"];

/** Returns a short string that identifies a value. A short value is its own fingerprint. */
export function fingerprintOf(value: string): string {
  if (value.length <= VERBATIM_LENGTH) return value;
  // Joining copies the prefix. A slice alone would keep the whole value in memory.
  const digest = createHash("sha1").update(value, "latin1").digest("base64");
  return [value.slice(0, VERBATIM_LENGTH), digest].join("#");
}

/** Appends an operation to a writer's list. `send` must resolve when it has been acknowledged. */
export async function record(
  operations: Operation[],
  changes: Operation["changes"],
  send: () => Promise<unknown>,
): Promise<void> {
  const operation = { startMs: Date.now(), acknowledgedMs: Infinity, changes };
  operations.push(operation);
  await send();
  operation.acknowledgedMs = Date.now();
}

/** Reads all keys with {@link HISTORY_PREFIX}, and disconnects the client. */
export async function readContents(client: WorkloadClient): Promise<Contents> {
  const contents: Contents = new Map();
  let cursor = "0";
  do {
    const page = await client.sendUntilOk(["SCAN", cursor, ...SCAN_OPTIONS]);
    const [next, found] = itemsOf(page.replies![0]);
    const keys = itemsOf(found).map(textOf);
    cursor = textOf(next);
    if (keys.length === 0) continue;
    const { replies } = await client.sendUntilOk(...keys.map((key) => ["GET", key]));
    for (const [at, reply] of replies!.entries()) {
      if (reply.kind !== "nil") contents.set(keys[at]!, fingerprintOf(textOf(reply)));
    }
  } while (cursor !== "0");
  client.disconnect();
  return contents;
}

export class History {
  /** The data before the first operation. */
  readonly initial: Contents = new Map();
  readonly #writers: Operation[][] = [];

  /** Returns the list to which a new writer appends each operation before it sends it. */
  addWriter(): Operation[] {
    const operations: Operation[] = [];
    this.#writers.push(operations);
    return operations;
  }

  /**
   * Describes how `found` differs from the data at `timeMs`. It must have every operation that was
   * acknowledged before that time, none that started after it, and no part of one.
   */
  differences(found: Contents, timeMs: number): string[] {
    const expected = new Map(this.initial);
    for (const operations of this.#writers) {
      const possible = operations.filter(({ startMs }) => startMs <= timeMs + CLOCK_SLACK_MS);
      const isCertain = (each: Operation): boolean => each.acknowledgedMs < timeMs - CLOCK_SLACK_MS;
      const uncertain = possible.filter((each) => !isCertain(each));
      // A writer's operations take effect in order, so all before a visible one must be there too.
      const lastVisible = uncertain.findLastIndex(({ changes }) =>
        changes.every(([key, value]) => (found.get(key) ?? null) === value),
      );
      const applied = [...possible.filter(isCertain), ...uncertain.slice(0, lastVisible + 1)];
      for (const [key, value] of applied.flatMap(({ changes }) => changes)) {
        if (value === null) expected.delete(key);
        else expected.set(key, value);
      }
    }
    return [...new Set([...expected.keys(), ...found.keys()])]
      .filter((key) => found.get(key) !== expected.get(key))
      .map(
        (key) => `${key} is ${found.get(key) ?? "absent"}, not ${expected.get(key) ?? "absent"}`,
      );
  }
}
