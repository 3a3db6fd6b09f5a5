// The write history of `npm run nemesis:scale`, and the states of the data that it allows at any
// time. Each writer has its own keys, and repeats an operation until it is acknowledged.
import { createHash } from "node:crypto";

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

/** Returns a short string that identifies a value. A short value is its own fingerprint. */
export function fingerprintOf(value: string): string {
  if (value.length <= VERBATIM_LENGTH) return value;
  // Joining copies the prefix. A slice alone would keep the whole value in memory.
  const digest = createHash("sha1").update(value, "latin1").digest("base64");
  return [value.slice(0, VERBATIM_LENGTH), digest].join("#");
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
