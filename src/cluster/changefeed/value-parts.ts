// Serves a collection that is too large for the change feed in parts, from a local replica. All
// parts have the state of the first. See docs/internals/standby-replication.md.
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import { slotOfKey } from "../../base/slot.ts";
import type { Timer } from "../../platform/clock.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import { pinCommands, type ValueCommands } from "../../replica/changefeed/value-commands.ts";
import { findLive } from "../../replica/changefeed/whole-value.ts";
import { RespWriter } from "../../resp/writer.ts";
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import { versionText } from "../../storage/reserved-versions.ts";
import { ALL_SLOTS_TXN_LOCK, isTxnLock, type SlotOwnership } from "../../storage/ownership.ts";
import type { LocalShards } from "../local-shards.ts";
import type { NodeEnvironment } from "../node-environment.ts";

/** A request for one part of a collection. */
export interface PartQuery {
  readonly shard: number;
  readonly database: number;
  readonly key: Uint8Array;
  /** The index of a log entry that the value must reflect. */
  readonly index: number;
  /** Identifies the transfer among those of the requesting node. */
  readonly transfer: number;
  /** Starts at 1, and increases by one. 0 ends the transfer. See also {@link RENEW_PART}. */
  readonly part: number;
}

/** The part number that only restarts the idle time of a transfer. */
export const RENEW_PART: number = 2 ** 32 - 1;

interface OpenTransfer {
  readonly state: ShardState;
  readonly value: ValueCommands;
  readonly version: string;
  readonly expireAtMs: number;
  nextPart: number;
  timer: Timer | null;
}

/** The reply for a key that has no parts, and must be read as a whole. */
const NO_PARTS = Buffer.from("*0\r\n");

export class ValueParts {
  readonly #environment: NodeEnvironment;
  readonly #shards: LocalShards;
  readonly #open = new Map<string, OpenTransfer>();

  constructor(environment: NodeEnvironment, shards: LocalShards) {
    this.#environment = environment;
    this.#shards = shards;
  }

  /**
   * Returns the encoded reply of `KV.FOLLOW PART`, or null if the transfer has to start again.
   *
   * @param from The ID of the requesting node.
   */
  async read(from: number, query: PartQuery): Promise<Uint8Array | null> {
    const name = `${from} ${query.transfer}`;
    if (query.part === 0) this.#end(name);
    const transfer = this.#open.get(name);
    if (transfer === undefined) {
      return query.part === 1 ? unlessCorrupt(() => this.#begin(name, query)) : null;
    }
    if (query.part === RENEW_PART) {
      this.#renew(name, transfer);
      return NO_PARTS;
    }
    if (this.#stateOf(query) === transfer.state) await transfer.value.readAhead();
    if (this.#stateOf(query) !== transfer.state) this.#end(name);
    const isNext = this.#open.get(name) === transfer && transfer.nextPart === query.part;
    return isNext ? this.#next(name, transfer) : null;
  }

  close(): void {
    for (const name of this.#open.keys()) this.#end(name);
  }

  /** Returns null if the replica's state was discarded, together with its value log. */
  #stateOf({ shard }: PartQuery): ShardState | null {
    const replica = this.#shards.get(shard)?.replica;
    return replica === undefined || replica.isStateLost ? null : replica.state;
  }

  #begin(name: string, query: PartQuery): Uint8Array | null {
    const state = this.#stateOf(query);
    if (state === null || state.appliedIndex < query.index) return null;
    const { keyspace } = state;
    const slot = slotOfKey(query.key);
    if (!recordsChangesOf(keyspace.ownership, slot)) return null;
    if (this.#open.size >= limits.valueTransfersMax) return null;
    const { nowMs } = keyspace;
    // Expired elements are included, because the feed reports their deletion later.
    keyspace.nowMs = 0;
    try {
      const found = findLive(keyspace, query.database, query.key);
      if (found === null) return NO_PARTS;
      const { ref } = found;
      const version = versionText(keyspace.versionIndexOf(ref), keyspace.versionPositionOf(ref));
      const expireAtMs = keyspace.expireAtOf(ref);
      const value = pinCommands(keyspace, found);
      if (value === null) return NO_PARTS;
      const transfer = { state, value, version, expireAtMs, nextPart: 1, timer: null };
      this.#open.set(name, transfer);
      return this.#next(name, transfer);
    } finally {
      keyspace.nowMs = nowMs;
    }
  }

  #next(name: string, transfer: OpenTransfer): Uint8Array | null {
    const part = unlessCorrupt(() => encodePart(transfer));
    failpoints.reached?.("standby.part.read");
    transfer.nextPart++;
    if (part === null || part.isLast) this.#end(name);
    else this.#renew(name, transfer);
    return part?.bytes ?? null;
  }

  #renew(name: string, transfer: OpenTransfer): void {
    const { scheduler } = this.#environment;
    transfer.timer?.cancel();
    transfer.timer = scheduler.after(limits.valueTransferIdleMsMax, () => this.#end(name));
  }

  #end(name: string): void {
    const transfer = this.#open.get(name);
    transfer?.timer?.cancel();
    transfer?.value.release();
    this.#open.delete(name);
  }
}

/** The encoding is the same in RESP2 and RESP3. The integer 0 stands for the key. */
function encodePart({ value, version, expireAtMs }: OpenTransfer) {
  const out = new RespWriter(2 * limits.standbyBatchBytes);
  const wordsMax = value.isScattered ? limits.valuePartArgumentsMax : Infinity;
  let [count, words, isLast] = [0, 0, false];
  for (; out.length < limits.standbyBatchBytes && words < wordsMax; count++) {
    const next = value.commands.next();
    isLast = next.done === true;
    if (next.done === true) break;
    words += next.value.length;
    out.array(next.value.length);
    for (const word of next.value) {
      if (word === null) out.integer(0);
      else if (typeof word === "string") out.bulkText(word);
      else out.bulk(word, viewOf(word), 0, word.length);
    }
  }
  const commands = out.take();
  out.array(4);
  out.bulkText(version);
  out.integer(expireAtMs);
  out.integer(isLast ? 0 : 1);
  out.array(count);
  return { bytes: Buffer.concat([out.take(), commands]), isLast };
}

/** Whether no other shard might record changes of a slot. */
function recordsChangesOf(ownership: SlotOwnership, slot: number): boolean {
  // A participant in a cross-shard transaction records the changes of its keys itself, when it
  // finalizes. Only flushes and swaps of whole databases are recorded by the coordinator.
  const isElsewhere = [...ownership.locks].some(
    ({ move, slots }) => (!isTxnLock(move) || move === ALL_SLOTS_TXN_LOCK) && slots.includes(slot),
  );
  return ownership.has(slot) && !isElsewhere;
}
