// Groups the events of the primary's change feed into batches, each with the replication position
// that it reaches. A value that is too large for the feed is fetched separately. Its key is then
// *ahead*, because it may reflect later changes, and those form one transaction with it.
import { limits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { BatchWriter } from "./batch.ts";
import {
  INITIAL_POSITION,
  type KeyAhead,
  isLater,
  isNewer,
  type StandbyPosition,
  timeOf,
} from "./standby-state.ts";
import { type ValuePart, byteArgsOf } from "./primary-link.ts";
import { TxnJoiner } from "./txn-joiner.ts";
import { sizeOf, ValueFetcher, type ValueSource } from "./value-fetcher.ts";

/** Stores a batch and applies it. */
type StoreBatch = (batch: BatchWriter, position: StandbyPosition) => Promise<void>;
/** A temporary key, which the next batch must rename. */
export interface StagedValue {
  readonly name: string;
  readonly bytes: number;
}
/** The commands that build a value, and the expiration time that it gets afterward, or 0. */
export interface ValueToStage {
  readonly expireAtMs: number;
  readonly parts: AsyncIterable<ValuePart> | Iterable<ValuePart>;
}
/** Assembles a value under a temporary key in the slot of `key`. */
type StageValue = (database: number, key: Uint8Array, value: ValueToStage) => Promise<StagedValue>;

export class BatchBuilder {
  readonly #link: ValueSource;
  readonly #values: ValueFetcher;
  readonly #store: StoreBatch;
  readonly #stage: StageValue;
  readonly #joiner: TxnJoiner;
  /** Whether events have been taken since the last batch was stored. */
  #hasProgress = false;
  #batch = new BatchWriter();
  #id: string | null;
  #copiedKeys: number | null;
  #ahead: readonly KeyAhead[];
  #isInTransaction: boolean;
  /** Whether the last stored position is consistent. If it is not, reads are rejected. */
  #wasWhole: boolean;
  /** The size of the temporary keys that the batch renames. */
  #stagedBytes = 0;

  constructor(from: StandbyPosition, link: ValueSource, store: StoreBatch, stage: StageValue) {
    this.#joiner = new TxnJoiner(from);
    this.#stage = stage;
    this.#link = link;
    this.#values = new ValueFetcher(link);
    this.#store = store;
    this.#id = from.id;
    this.#copiedKeys = from.copiedKeys;
    this.#ahead = from.ahead;
    this.#isInTransaction = !from.isWhole && from.copiedKeys === null;
    this.#wasWhole = from.isWhole;
  }

  /** Whether the events so far lead to a state that the primary had. */
  get #isWhole(): boolean {
    return this.#copiedKeys === null && !this.#isInTransaction && !this.#ahead.some(isNewer);
  }

  /** Whether the changes must become visible together with a value that is newer than they are. */
  get #isJoining(): boolean {
    return this.#wasWhole && this.#ahead.some(isNewer);
  }

  /** Whether the batch waits for more events, so that the stored data stays consistent. */
  get #waits(): boolean {
    if (this.#isInTransaction) return true;
    // A reader that has dropped events starts again, and would never get past an unstored batch.
    const canGrow = !this.#joiner.isTruncated && this.#batch.count < limits.transactionCommandsMax;
    return canGrow && this.#isJoining;
  }

  /** Why the data does not become consistent, or null if it is expected to. */
  get problem(): string | null {
    return this.#values.problem;
  }

  /** Whether any key may reflect changes that the feed has yet to deliver. */
  get hasKeysAhead(): boolean {
    return this.#ahead.length > 0;
  }

  /**
   * Stores the events in batches. An incomplete transaction at the end waits for its remaining
   * events.
   *
   * @param isCaughtUp Whether the primary has no more changes.
   * @returns False if replication must restart from the stored position.
   */
  async addEvents(events: readonly FeedEvent[], isCaughtUp = false): Promise<boolean> {
    const joiner = this.#joiner;
    joiner.add(events);
    // Under load, every read may end inside a transaction.
    let isOverdue = this.#waits;
    let hasFetched = false;
    for (const event of joiner.take(isCaughtUp)) {
      if (this.#ahead.length > 0) {
        this.#ahead = this.#ahead.filter(({ readMs }) => readMs >= timeOf(event.id));
        // After SWAPDB, a separately fetched value may have come from the other database, so start
        // over.
        if (event.event === "swapdb" && this.#ahead.length > 0) {
          await this.#store(new BatchWriter(), INITIAL_POSITION);
          return false;
        }
      }
      const isLong = event.key !== null && event.command === null;
      if (this.#ahead.length === 0 || !this.#isAlreadyApplied(event)) {
        hasFetched ||= isLong;
        if (isLong) await this.#fetchLargeValue(event, event.key);
        else {
          if (!this.#hasSpaceFor(event.command)) await this.#flush();
          this.#add(event);
        }
      }
      this.#id = event.id;
      this.#hasProgress = true;
      if (!event.more && !this.#isJoining) this.#batch.endTransaction();
      // No client reads an incomplete snapshot, so transactions need not be kept together.
      this.#isInTransaction = event.more && this.#copiedKeys === null;
      const isFull = this.#batch.buffer.length >= limits.standbyBatchBytes;
      // Store a reset event without delay. If a short snapshot also ended in the same batch,
      // clients could read it while it is applied.
      const isDue = isFull || event.event === "reset" || isOverdue;
      if (!isDue || this.#waits) continue;
      await this.#flush();
      isOverdue = false;
    }
    if (isCaughtUp && !hasFetched && !joiner.isTruncated) this.#onCaughtUp();
    if (this.#hasProgress && !this.#waits) await this.#flush();
    if (joiner.needsDeadline) joiner.setDeadline(await this.#link.nowMs());
    return !joiner.isExhausted;
  }

  /** See {@link ValueFetcher.renew}. */
  renewPins(nowMs: number): Promise<void> {
    return this.#values.renew(nowMs);
  }

  #onCaughtUp(): void {
    this.#ahead = [];
    // A new reader assumes that an inconsistent position is inside a transaction.
    if (!this.#hasProgress) this.#isInTransaction = false;
    this.#hasProgress ||= this.#isWhole && !this.#wasWhole;
  }

  /** Adds a change, and leaves its transaction open. */
  #add({ event, database, key, command }: FeedEvent): void {
    if (this.#ahead.length > 0) this.#overtake(event, database, key);
    if (event === "reset" || event === "swapdb") this.#values.release();
    if (event === "reset") {
      [this.#copiedKeys, this.#ahead] = [0, []];
      // The changes that wait for the rest of their transaction will never get it.
      this.#batch = new BatchWriter();
      this.#batch.add(0, null, byteArgsOf("FLUSHALL"), false);
    } else if (event === "copied") this.#copiedKeys = null;
    else if (command !== null) {
      if (event === "copy" && this.#copiedKeys !== null) this.#copiedKeys++;
      this.#batch.add(database, key, command, this.#copiedKeys === null);
    }
  }

  async #fetchLargeValue(event: FeedEvent, key: Uint8Array): Promise<void> {
    const { database } = event;
    if (this.#isWhole && (this.#batch.count > 0 || !this.#wasWhole)) await this.#flush();
    // No state is consistent before a snapshot ends, so pinning other keys would not help.
    const fetched = await (this.#copiedKeys === null
      ? this.#values.fetch(event, key)
      : this.#link.readKey(database, key));
    const { version } = fetched;
    const readMs = await this.#link.nowMs();
    if ("parts" in fetched) await this.#addInParts(event, key, fetched);
    // Several large values would outgrow the batch, and reads would then be rejected.
    else if (this.#isJoining && version !== null && !this.#batch.affectsAllKeys)
      await this.#addInParts(event, key, asOnePart(fetched.command));
    else {
      if (!this.#hasSpaceFor(fetched.command)) await this.#flush();
      this.#add({ ...event, command: fetched.command });
    }
    const isReached = version === event.version;
    this.#ahead = [...this.#ahead, { database, key: base64Of(key), version, readMs, isReached }];
  }

  async #addInParts(event: FeedEvent, key: Uint8Array, value: ValueToStage): Promise<void> {
    // The values that the temporary keys replace are freed only when the batch is applied.
    const hasSpace = this.#isInTransaction || this.#stagedBytes <= limits.valueBytesMax;
    // The start of a transaction waits for the value, unless it would remove the temporary key.
    const waits = this.#waits && hasSpace && !this.#batch.affectsAllKeys;
    if (this.#batch.count > 0 && !waits) await this.#flush();
    const { name, bytes } = await this.#stage(event.database, key, value);
    this.#stagedBytes += bytes;
    let command = byteArgsOf("RENAME", name, key);
    if (value.expireAtMs > 0) {
      this.#batch.add(event.database, key, command, true);
      command = byteArgsOf("PEXPIREAT", key, `${value.expireAtMs}`);
    }
    this.#add({ ...event, command });
  }

  /**
   * Whether a key that is ahead of the feed already reflects this change.
   */
  #isAlreadyApplied({ database, key, command, version }: FeedEvent): boolean {
    const ahead = this.#aheadOf(database, key);
    if (ahead === undefined) return false;
    if (version === ahead.version)
      this.#ahead = this.#ahead.with(this.#ahead.indexOf(ahead), { ...ahead, isReached: true });
    return ahead.version === null ? dependsOnOldValue(command) : !isLater(version, ahead.version);
  }

  #aheadOf(database: number, key: Uint8Array | null): KeyAhead | undefined {
    const name = key && base64Of(key);
    return this.#ahead.find((each) => each.database === database && each.key === name);
  }

  /** A key is no longer ahead once the batch has a change that its value did not reflect. */
  #overtake(event: string, database: number, key: Uint8Array | null): void {
    const ahead = this.#aheadOf(database, key);
    const isFlushed = (each: KeyAhead): boolean =>
      event === "flushall" || (event === "flushdb" && each.database === database);
    this.#ahead = this.#ahead.filter((each) => each !== ahead && !isFlushed(each));
  }

  #hasSpaceFor(command: readonly Uint8Array[] | null): boolean {
    const { count, buffer } = this.#batch;
    if (count === 0 || command === null) return true;
    return buffer.length + sizeOf(command) <= limits.transactionBytesMax;
  }

  #flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = new BatchWriter();
    this.#hasProgress = false;
    this.#stagedBytes = 0;
    const isWhole = (this.#wasWhole = this.#isWhole);
    if (isWhole) this.#values.release();
    const position = { id: this.#id, copiedKeys: this.#copiedKeys, isWhole, ahead: this.#ahead };
    return this.#store(batch, { ...position, join: this.#joiner.state });
  }
}

/** Turns a `SET` or `RESTORE`, which includes the expiration time, into a single part. */
function asOnePart(command: readonly Uint8Array[]): ValueToStage {
  return { expireAtMs: 0, parts: [[command.map((word, at) => (at === 1 ? null : word))]] };
}

function base64Of(key: Uint8Array): string {
  return Buffer.from(key).toString("base64");
}

/** Whether a command's result depends on the key's previous value. */
function dependsOnOldValue(command: readonly Uint8Array[] | null): boolean {
  if (command === null) return false;
  const is = (word: Uint8Array, text: string): boolean =>
    word.length === text.length && Buffer.from(word).toString().toUpperCase() === text;
  if (is(command[0]!, "SET")) return command.slice(3).some((word) => is(word, "KEEPTTL"));
  return !is(command[0]!, "DEL") && !is(command[0]!, "RESTORE");
}
