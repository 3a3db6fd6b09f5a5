// Applies retried writes exactly once, like the client sessions of the Raft dissertation. The table
// stores each reply under its session ID and sequence number. See docs/internals/retried-writes.md.
import { equalBytes } from "../../base/bytes.ts";
import { entrySupports, FIRST_SEMANTICS } from "../../base/features.ts";
import { strict } from "../../base/invariant.ts";
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { NO_SLOT, SLOT_COUNT } from "../../base/slot.ts";
import { REPLY_NOT_STORED } from "../../commands/internal/once.ts";
import {
  SHORT_REPLY_BYTES_MAX,
  withoutLongReplies,
} from "../../commands/internal/pipeline-reply.ts";
import { packUndeclared, TxnStatus } from "../../commands/internal/txn-format.ts";
import { EndedSessions } from "./ended-sessions.ts";
import {
  splitSessions,
  encodeSessions,
  ENDED_RANGE_BYTES,
  type StoredReply,
  readSessions,
  REPLY_EXTRA_BYTES,
  SESSION_BYTES,
  type SessionPart,
  type SessionReader,
  type SessionRecord,
} from "./session-format.ts";
import { type Failure, uncertainFailure } from "../outcome.ts";

/**
 * The failure of a retry whose reply was discarded. The write has either run already or never will.
 */
export const REPLY_DISCARDED: Failure = uncertainFailure(
  "the reply of this retried write is no longer known",
);
/** The reply to a retry for which {@link SessionTable.hasLaterReply} is true. */
export const OVERTAKEN_ERROR =
  "TRYAGAIN a later command of this connection ran first, so this command was not executed";

/**
 * Whether an operation is new and must run, has a stored reply, or must not run but has no reply.
 */
export type SessionLookup =
  | { readonly kind: "new" }
  | { readonly kind: "duplicate"; readonly reply: Uint8Array }
  | { readonly kind: "forgotten" };

const MINUS = 0x2d;
const EMPTY_REPLY = new Uint8Array(0);
const NO_SLOTS = new Float64Array(0);
const NEW: SessionLookup = { kind: "new" };
const FORGOTTEN: SessionLookup = { kind: "forgotten" };

let latestCopy: Uint8Array = EMPTY_REPLY;

/** Copies the start of `bytes`. Most writes reply alike, so equal copies in a row are shared. */
export function sharedCopyOf(bytes: Uint8Array, length: number): Uint8Array {
  if (length === latestCopy.length && equalBytes(bytes, 0, latestCopy, 0, length))
    return latestCopy;
  latestCopy = new Uint8Array(length);
  for (let at = 0; at < length; at++) latestCopy[at] = bytes[at]!;
  return latestCopy;
}

/** A short reply is usually a part of Node's buffer pool, and would keep all of that alive. */
function outsideOfPool(reply: Uint8Array): Uint8Array {
  if (reply.length <= SHORT_REPLY_BYTES_MAX) return sharedCopyOf(reply, reply.length);
  return reply.length < reply.buffer.byteLength || reply.length < Buffer.poolSize
    ? new Uint8Array(reply)
    : reply;
}

/**
 * Replicated state. It changes only when entries are applied, so it is the same on every replica.
 */
export class SessionTable {
  readonly #sessions = new Map<number, SessionRecord>();
  readonly #ended = new EndedSessions();
  #sweptAtMs = 0;
  #replyBytes = 0;
  /** By slot, an upper bound for the encoded size of the replies that migrate with it. */
  readonly #slotBytes: Float64Array;
  #replies = 0;
  /** No session can expire before this time. It is a local cache, and is not replicated. */
  #noExpiryUntilMs = 0;
  /** The semantics version of the current entry. Older entries must replay as they first did. */
  semantics: number = FIRST_SEMANTICS;
  readonly #base: SessionTable | null;

  /**
   * @param base If given, this table is a copy-on-write overlay for tentative writes. It treats
   *   operations as `base` would, but leaves `base` unchanged.
   */
  constructor(base: SessionTable | null = null) {
    this.#base = base;
    this.#replyBytes = base?.replyBytes ?? 0;
    this.#slotBytes = base === null ? new Float64Array(SLOT_COUNT) : NO_SLOTS;
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** The total size of the stored replies. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  /** The size of the whole table in a snapshot. */
  get bytes(): number {
    const sessionBytes = this.#sessions.size * SESSION_BYTES;
    const rangeBytes = this.#ended.ranges.length * ENDED_RANGE_BYTES;
    return sessionBytes + this.#replies * REPLY_EXTRA_BYTES + this.#replyBytes + rangeBytes;
  }

  /**
   * Whether writes that would grow the table must be rejected. Nothing may be discarded early to
   * free space, because a write could then run twice.
   */
  get isFull(): boolean {
    return this.bytes >= limits.sessionTableBytesMax;
  }

  /** Returns an upper bound for the size of a slot's part in {@link SessionTable.encode}. */
  bytesOf(slot: number): number {
    return this.#slotBytes[slot]!;
  }

  /** Updates the size counters for a reply that is added (1) or removed (-1). */
  #count({ bytes, slot }: StoredReply, change: 1 | -1): void {
    this.#replies += change;
    this.#replyBytes += change * bytes.length;
    if (slot === NO_SLOT || this.#base !== null) return;
    this.#slotBytes[slot]! += change * (SESSION_BYTES + REPLY_EXTRA_BYTES + bytes.length);
  }

  /**
   * Looks up whether an operation has already run, and drops the replies that the client has
   * received.
   */
  checkIn(session: number, sequence: number, acknowledged: number, nowMs: number): SessionLookup {
    if (this.#hasEnded(session)) return FORGOTTEN;
    const record = this.#record(session, nowMs);
    this.#acknowledge(record, acknowledged);
    if (injectedBugs.forwardedTwice) return NEW;
    if (sequence < record.acknowledged) return FORGOTTEN;
    const reply = record.replies.get(sequence);
    if (reply === undefined) return NEW;
    // An empty reply was too long to store. It may come from a shard with newer semantics.
    return reply.bytes.length === 0 ? FORGOTTEN : { kind: "duplicate", reply: reply.bytes };
  }

  /** Whether a later operation of the session has run, and its reply is still stored. */
  hasLaterReply(session: number, sequence: number): boolean {
    const record = this.#find(session);
    if (record === undefined || record.sequenceMax <= sequence) return false;
    // The bound can differ between replicas, so only the replies may decide.
    for (const stored of record.replies.keys()) if (stored > sequence) return true;
    return false;
  }

  #find(session: number): SessionRecord | undefined {
    const own = this.#sessions.get(session);
    if (own !== undefined || this.#base === null || this.#ended.has(session)) return own;
    const record = this.#base.#find(session);
    if (record === undefined) return undefined;
    const copy = { ...record, replies: new Map(record.replies) };
    this.#sessions.set(session, copy);
    return copy;
  }

  #hasEnded(session: number): boolean {
    if (this.#find(session) !== undefined) return false;
    return this.#ended.has(session) || (this.#base !== null && this.#base.#hasEnded(session));
  }

  #acknowledge(record: SessionRecord, acknowledged: number): void {
    if (acknowledged <= record.acknowledged) return;
    record.acknowledged = acknowledged;
    if (record.sequenceMax < acknowledged) {
      for (const kept of record.replies.values()) this.#count(kept, -1);
      return record.replies.clear();
    }
    for (const [sequence, kept] of record.replies) {
      if (sequence >= acknowledged) continue;
      record.replies.delete(sequence);
      this.#count(kept, -1);
    }
  }

  /** Discards replies that will not be requested again. See `StoredReplies` for the parameters. */
  discard(
    ended: readonly (readonly [number, number])[],
    acknowledged: readonly (readonly [number, number])[],
    nowMs: number,
  ): void {
    if (this.#base === null) failpoints.reached?.("sessions.ended");
    for (const [first, last] of ended) {
      this.#ended.add({ first, last, nowMs });
      if (last - first < this.#sessions.size) {
        for (let session = first; session <= last; session++) this.#end(session);
      } else {
        for (const session of this.#sessions.keys()) {
          if (session >= first && session <= last) this.#end(session);
        }
      }
    }
    for (const [session, below] of acknowledged) {
      const record = this.#find(session);
      if (record !== undefined) this.#acknowledge(record, below);
    }
  }

  #end(session: number): void {
    const record = this.#sessions.get(session);
    if (record === undefined) return;
    this.#sessions.delete(session);
    for (const kept of record.replies.values()) this.#count(kept, -1);
  }

  /**
   * Like {@link SessionTable.checkIn}, but returns the stored reply: null if the operation is new,
   * or an empty array if its reply was discarded.
   */
  replyTo(
    session: number,
    sequence: number,
    acknowledged: number,
    nowMs: number,
  ): Uint8Array | null {
    const lookup = this.checkIn(session, sequence, acknowledged, nowMs);
    if (lookup.kind === "new") return null;
    return lookup.kind === "duplicate" ? lookup.reply : EMPTY_REPLY;
  }

  /** Whether an operation would run if it arrived now. It does not change the table. */
  isNew(session: number, sequence: number): boolean {
    return this.peekReply(session, sequence) === null;
  }

  /** Like {@link SessionTable.replyTo}, but does not change the table. */
  peekReply(session: number, sequence: number): Uint8Array | null {
    const record = this.#find(session);
    if (record === undefined) return this.#hasEnded(session) ? EMPTY_REPLY : null;
    if (sequence < record.acknowledged) return EMPTY_REPLY;
    return record.replies.get(sequence)?.bytes ?? null;
  }

  /**
   * Stores the reply of an operation that has run. `slot` is the hash slot of its first key.
   *
   * @param reply Null for an aggregate that is too long to be stored.
   */
  store(session: number, sequence: number, reply: Uint8Array | null, slot: number = NO_SLOT): void {
    const record = this.#sessions.get(session);
    if (record !== undefined) this.#store(record, sequence, reply, slot);
  }

  #store(record: SessionRecord, sequence: number, reply: Uint8Array | null, slot: number): void {
    strict.invariant?.(!record.replies.has(sequence), "a retried write runs at most once");
    const isKept =
      reply !== null &&
      (reply.length <= SHORT_REPLY_BYTES_MAX ||
        this.#replyBytes + reply.length <= limits.longRepliesBytesMax);
    const bytes = isKept ? outsideOfPool(reply) : this.#substituteFor(reply ?? EMPTY_REPLY);
    const kept = { bytes, slot };
    record.replies.set(sequence, kept);
    record.sequenceMax = Math.max(record.sequenceMax, sequence);
    this.#count(kept, 1);
    if (record.replies.size > limits.repliesPerSessionMax) this.#discardOldest(record);
  }

  /** Shortens a reply that does not fit. A retry still learns if the operation had no effect. */
  #substituteFor(reply: Uint8Array): Uint8Array {
    if (!entrySupports(this.semantics, "orderedRetries")) return REPLY_NOT_STORED;
    if (reply[0] === TxnStatus.undeclared) return packUndeclared({ keys: [], wantsAll: true });
    const keepsReplies = entrySupports(this.semantics, "pipelineReplies");
    if (reply[0] !== MINUS) return keepsReplies ? withoutLongReplies(reply) : REPLY_NOT_STORED;
    return Uint8Array.of(...reply.subarray(0, SHORT_REPLY_BYTES_MAX - 2), ...reply.subarray(-2));
  }

  /** Whether discarding a session's oldest reply keeps a retry from running again. */
  get #isStrict(): boolean {
    return entrySupports(this.semantics, "exactlyOnceRetries");
  }

  #discardOldest(record: SessionRecord): void {
    for (const [sequence, kept] of record.replies) {
      record.replies.delete(sequence);
      this.#count(kept, -1);
      if (!this.#isStrict || injectedBugs.discardedReplyWriteRerun) return;
      record.acknowledged = Math.max(record.acknowledged, sequence + 1);
      return;
    }
  }

  /**
   * Periodically expires idle sessions. It depends only on the shard clock, so it is deterministic.
   */
  sweep(nowMs: number): void {
    if (nowMs - this.#sweptAtMs < limits.sessionSweepMs) return;
    failpoints.reached?.("sessions.swept");
    // The clock can jump, if it was wrong or the cluster was down. Idle time is therefore measured
    // up to the previous sweep, so that a node has until the next sweep to resend its writes.
    const oldestMs = (this.#isStrict ? this.#sweptAtMs : nowMs) - limits.sessionIdleMsMax;
    this.#sweptAtMs = nowMs;
    for (const [session, { lastUseMs }] of this.#sessions) {
      if (lastUseMs < oldestMs) this.#end(session);
    }
    this.#ended.dropBefore(oldestMs);
  }

  /** Moves all later times back to `nowMs`, so that the sessions can still expire. */
  rewind(nowMs: number): void {
    this.#sweptAtMs = Math.min(this.#sweptAtMs, nowMs);
    this.#noExpiryUntilMs = 0;
    for (const record of this.#sessions.values())
      record.lastUseMs = Math.min(record.lastUseMs, nowMs);
    this.#ended.rewind(nowMs);
  }

  /** Whether the table has idle sessions or ranges for {@link SessionTable.sweep} to expire. */
  hasExpired(nowMs: number): boolean {
    if (nowMs - this.#sweptAtMs < limits.sessionSweepMs || nowMs <= this.#noExpiryUntilMs)
      return false;
    let oldestMs = nowMs;
    for (const { lastUseMs } of this.#sessions.values()) oldestMs = Math.min(oldestMs, lastUseMs);
    for (const range of this.#ended.ranges) oldestMs = Math.min(oldestMs, range.nowMs);
    this.#noExpiryUntilMs = oldestMs + limits.sessionIdleMsMax;
    return nowMs > this.#noExpiryUntilMs;
  }

  /**
   * Encodes the whole table for a snapshot, or only the replies of the given slots for a migration.
   *
   * @param bytesMax A larger result is split into several tables, each of which is valid by itself.
   */
  encode(slots: ReadonlySet<number> | null = null, bytesMax: number = Infinity): Uint8Array[] {
    strict.invariant?.(slots !== null || this.#hasExactCounts(), "all replies are counted");
    const parts = splitSessions(this.#partsOf(slots), bytesMax);
    const ranges = slots === null ? this.#ended.ranges : [];
    return [...parts].map((part, at) =>
      encodeSessions(this.#sweptAtMs, part, at === 0 ? ranges : []),
    );
  }

  #hasExactCounts(): boolean {
    const all = [...this.#sessions.values()].flatMap(({ replies }) => Array.from(replies.values()));
    const total = all.reduce((sum, { bytes }) => sum + bytes.length, 0);
    return all.length === this.#replies && total === this.#replyBytes;
  }

  *#partsOf(slots: ReadonlySet<number> | null): Generator<SessionPart> {
    for (const [session, record] of this.#sessions) {
      const all = [...record.replies];
      const replies = slots === null ? all : all.filter(([, { slot }]) => slots.has(slot));
      if (slots === null || replies.length > 0) yield { session, record, replies };
    }
  }

  /**
   * Loads one of the tables in a snapshot. This table must have been empty before the first one.
   */
  load(part: SessionReader): void {
    part.finish();
    this.#sweptAtMs = part.sweptAtMs;
    for (const range of part.ended) this.#ended.add(range);
    for (const [session, record] of part.sessions) {
      const known = this.#sessions.get(session);
      if (known === undefined) this.#sessions.set(session, record);
      const loaded = known ?? record;
      for (const [sequence, reply] of record.replies) {
        loaded.sequenceMax = Math.max(loaded.sequenceMax, sequence);
        known?.replies.set(sequence, reply);
        this.#count(reply, 1);
      }
    }
  }

  /** Merges the encoded replies that another shard has exported with its slots. */
  merge(bytes: Uint8Array): void {
    for (const [session, { acknowledged, lastUseMs, replies }] of readSessions(bytes).sessions) {
      if (this.#hasEnded(session)) continue;
      const known = this.#record(session, Math.max(lastUseMs, this.#usedMs(session)));
      known.acknowledged = Math.max(known.acknowledged, acknowledged);
      for (const [sequence, reply] of replies) {
        if (sequence < known.acknowledged || known.replies.has(sequence)) continue;
        this.#store(known, sequence, reply.bytes, reply.slot);
      }
    }
  }

  #usedMs(session: number): number {
    return this.#sessions.get(session)?.lastUseMs ?? 0;
  }

  #record(session: number, nowMs: number): SessionRecord {
    const known = this.#sessions.get(session);
    if (known !== undefined) {
      known.lastUseMs = nowMs;
      return known;
    }
    const created: SessionRecord = {
      acknowledged: 0,
      lastUseMs: nowMs,
      sequenceMax: -1,
      replies: new Map(),
    };
    this.#sessions.set(session, created);
    return created;
  }
}
