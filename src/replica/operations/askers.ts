// Who gets the replies of a batch's operations: pipelines send many in a row, which are noted once.
import type { ReplyTarget } from "../reply-target.ts";

const RUNS_FIRST = 64;

/** Runs of operations in a row: of one kind and one target, whose sequences rise by one. */
export class Askers {
  /** How many runs there are. */
  runs = 0;
  kinds: Uint8Array = new Uint8Array(RUNS_FIRST);
  /** Operations of each run. */
  counts: Uint32Array = new Uint32Array(RUNS_FIRST);
  /** Of the first `runs` runs; they keep their length, since growing them costs. */
  readonly targets: (ReplyTarget | null)[] = [];
  /** Of the first operation of each run. */
  readonly sequences: number[] = [];

  /** An operation was added behind the others. */
  add(kind: number, target: ReplyTarget, sequence: number): void {
    const last = this.runs - 1;
    if (
      last >= 0 &&
      this.targets[last] === target &&
      this.kinds[last] === kind &&
      sequence === this.sequences[last]! + this.counts[last]!
    ) {
      this.counts[last]!++;
      return;
    }
    const run = this.runs++;
    if (run === this.kinds.length) this.#grow();
    this.kinds[run] = kind;
    this.counts[run] = 1;
    this.targets[run] = target;
    this.sequences[run] = sequence;
  }

  /** Whether this operation was added last. */
  isLast(target: ReplyTarget, sequence: number): boolean {
    const last = this.runs - 1;
    if (last < 0 || this.targets[last] !== target) return false;
    return this.sequences[last]! + this.counts[last]! - 1 === sequence;
  }

  /** Who has asked for the first operation. */
  get first(): readonly [target: ReplyTarget | null, sequence: number] {
    return [this.targets[0] ?? null, this.sequences[0] ?? 0];
  }

  /** Whether all operations are of this session. */
  areOf(sessionId: number | undefined): boolean {
    return this.targets.every((target) => target === null || target.sessionId === sessionId);
  }

  /** Visits each operation, in order. */
  forEach(visit: (kind: number, target: ReplyTarget, sequence: number) => void): void {
    for (let run = 0; run < this.runs; run++) {
      const first = this.sequences[run]!;
      const end = first + this.counts[run]!;
      for (let sequence = first; sequence < end; sequence++) {
        visit(this.kinds[run]!, this.targets[run]!, sequence);
      }
    }
  }

  clear(): void {
    // A session that is gone is not held by a batch that waits to be used again.
    this.targets.fill(null, 0, this.runs);
    this.runs = 0;
  }

  #grow(): void {
    const [kinds, counts] = [this.kinds, this.counts];
    this.kinds = new Uint8Array(kinds.length * 2);
    this.kinds.set(kinds);
    this.counts = new Uint32Array(counts.length * 2);
    this.counts.set(counts);
  }
}
