// Applies the changes of a stored batch to the standby's shards. This is idempotent, so any node
// may do it at any time.
import { DbError } from "../../../base/errors.ts";
import {
  replicateArguments,
  replicateCommand,
} from "../../../commands/internal/standby-changes.ts";
import { errorOf, type Failure, type Outcome } from "../../../replica/outcome.ts";
import { itemsOf, ReplyReader, textOf } from "../../../resp/reply-reader.ts";
import { type Backend, RawReplyTarget } from "../../core/backend.ts";
import {
  CANNOT_FOLLOW,
  halvesOf,
  roundsOf,
  type StoredChange,
  describeStoredChange,
} from "./batch.ts";

interface ApplyOptions {
  /** Whether to skip a change that fails. */
  readonly skipsFailures: boolean;
  /** Awaited before a transaction that is too large for one write is applied in several. */
  readonly beforeDividing: () => Promise<void>;
}

export class StandbyApplier extends RawReplyTarget {
  readonly isUnordered = true;
  readonly #backend: Backend;
  readonly #shardOf: (slot: number) => number;
  readonly #open = new Map<number, (outcome: Outcome) => void>();
  #nextSequence = 0;

  constructor(backend: Backend, sessionId: number, shardOf: (slot: number) => number) {
    super(2, sessionId);
    this.#backend = backend;
    this.#shardOf = shardOf;
  }

  /**
   * Applies changes to their shards.
   *
   * @throws DbError {@link CANNOT_FOLLOW} if a change fails, or the error with which the cluster
   *   rejects the write.
   */
  async apply(changes: readonly StoredChange[], options: ApplyOptions): Promise<void> {
    for (const groups of roundsOf(changes, this.#shardOf)) {
      const all = await Promise.allSettled(groups.map((group) => this.#run(group, options)));
      for (const each of all) if (each.status === "rejected") throw each.reason;
    }
  }

  async #run(group: readonly StoredChange[], options: ApplyOptions): Promise<void> {
    const outcome = await this.#submit(group);
    if (outcome.outcome !== "done") {
      if (group.length === 1 || outcome.isTooLarge !== true) throw errorOf(outcome);
      const halves = halvesOf(group);
      if (halves[0].at(-1)!.more) await options.beforeDividing();
      for (const half of halves) await this.apply(half, options);
      return;
    }
    const reader = new ReplyReader();
    reader.push(Buffer.from(outcome.reply));
    const reply = reader.next()!;
    // This error is not from a change. Either slots have migrated, or a value on disk is corrupt.
    if (reply.kind === "error") throw new DbError("REFUSED", reply.text);
    if (reply.kind !== "array") return;
    const [number, error] = itemsOf(reply).map(textOf);
    const index = group.findIndex((change) => change.number === Number(number));
    if (options.skipsFailures) return this.apply(group.slice(index + 1), options);
    throw new DbError(
      CANNOT_FOLLOW,
      `${describeStoredChange(group[index]!)} failed on the standby cluster: ${error}`,
    );
  }

  #submit(group: readonly StoredChange[]): Promise<Outcome> {
    return new Promise((resolve) => {
      const sequence = this.#nextSequence++;
      this.#open.set(sequence, resolve);
      this.#backend.submit(replicateCommand, true, 0, replicateArguments(group), this, sequence);
    });
  }

  get acknowledged(): number {
    const [first = this.#nextSequence] = this.#open.keys();
    return first;
  }

  rawReply(sequence: number, reply: Uint8Array): void {
    this.#settle(sequence, { outcome: "done", reply });
  }

  failReply(sequence: number, failure: Failure): void {
    this.#settle(sequence, failure);
  }

  #settle(sequence: number, outcome: Outcome): void {
    this.#open.get(sequence)?.(outcome);
    this.#open.delete(sequence);
  }
}
