// Tests that after any crash, the write-ahead log (WAL) recovers exactly the state after some
// frame, which is not before the last frame reported as durable. Random operations on a few shards
// are compared with a model that applies them frame by frame.
import { deepStrictEqual, ok } from "node:assert";
import type { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { WAL_BUGS } from "../base/testing/injected-bug-groups.ts";
import { injectBug } from "../base/testing/inject-bug.ts";
import { makeDirectories } from "../platform/disk-file.ts";
import { SimRandom } from "../platform/simulated/sim-random.ts";
import { findLog } from "./recovery.ts";
import {
  type OpenWal,
  patternBytes,
  type ReplayedLog,
  WAL_DIRECTORY,
  WalHarness,
} from "./testing/sim-log.ts";
import type { WalSync } from "./wal-types.ts";
import { counts, seedFor } from "../../test/support/scale.ts";

const SHARDS = [1, 2, 3, 2 ** 33];

interface Operation {
  /** The frame that contains the operation, or 0 if the operation is not logged. */
  readonly frame: number;
  readonly shard: number;
  readonly incarnation: number;
  readonly apply: (state: ShardState) => void;
  readonly drops: boolean;
  readonly urgent: boolean;
}

interface ShardState {
  /** Increases when a shard is dropped, to distinguish it from a later shard with the same ID. */
  incarnation: number;
  floor: number;
  last: number;
  entries: Map<number, { term: number; bytes: Buffer }>;
  hardState: [number, number, number] | null;
  mark: number;
}

function newState(incarnation: number): ShardState {
  return { incarnation, floor: 0, last: 0, entries: new Map(), hardState: null, mark: 0 };
}

/** Runs random operations on a WAL, and models the state that the WAL must recover. */
class WalModel {
  readonly #random: SimRandom;
  /** The state that was recovered at the last start. */
  #base = new Map<number, ShardState>();
  #operations: Operation[] = [];
  /** The state after all operations. */
  #now = new Map<number, ShardState>();
  #incarnations = 0;
  #salt = 0;
  /** As in Raft, an index and a term identify one entry. */
  #term = 1;

  constructor(random: SimRandom) {
    this.#random = random;
  }

  /** Runs one random operation. */
  runOperation(open: OpenWal): void {
    const random = this.#random;
    const shard = SHARDS[random.between(0, SHARDS.length - 1)]!;
    const state = this.#stateOf(shard);
    const drawn = random.between(0, 99);
    if (drawn < 60) this.#append(open, state, shard, random.between(1, 6));
    else if (drawn < 66) this.#replace(open, state, shard);
    else if (drawn < 84) this.#setHardState(open, state, shard);
    else if (drawn < 93) this.#raiseFloor(open, state, shard);
    else if (drawn < 95) this.#install(open, state, shard);
    else if (drawn < 96) this.#drop(open, state, shard);
    else this.#appendLong(open, state, shard);
    // Queue several frames, so that segments are freed, replaced and dropped while they wait.
    if (random.chance(0.05)) {
      for (let left = random.between(2, 8); left > 0; left--) this.runOperation(open);
      this.#appendLong(open, this.#stateOf(shard), shard);
    }
    if (random.chance(0.7)) open.wal.flush();
  }

  /** Returns the newest frame up to `durable` that had to be synced in every mode. */
  lastUrgent(durable: number): number {
    const urgent = this.#operations.filter((each) => each.urgent && each.frame <= durable);
    return urgent.at(-1)?.frame ?? 0;
  }

  /** Compares the recovered state with the model after frame `upTo`, and continues from there. */
  recover(open: OpenWal, upTo: number): void {
    const state = this.#after(upTo);
    this.#check(open.replayed, state);
    this.#term++;
    this.#base = cloned(state);
    this.#now = state;
    this.#operations = [];
    for (const [shard, { floor }] of state) open.wal.setFloor(shard, floor);
  }

  /** Simulates a snapshot of a shard for which the WAL has requested one. */
  snapshot(open: OpenWal, shard: number): void {
    const state = this.#now.get(shard);
    if (state !== undefined) this.#raiseFloor(open, state, shard, true);
  }

  /**
   * Reads random entries back, including those covered by a snapshot, and checks that each is the
   * last one written at its index. Returns the number of entries read.
   */
  async readBack(machine: WalHarness, open: OpenWal, random: SimRandom): Promise<number> {
    open.wal.flush();
    ok(await machine.world.runUntil(() => open.wal.pendingBytes === 0));
    let count = 0;
    for (const [shard, { entries }] of this.#now) {
      const indexes = [...entries.keys()].filter(() => random.chance(0.2));
      for (const from of indexes) {
        const bytesMax = random.between(1, 3_000);
        const reading = open.wal.history.read(shard, from, bytesMax);
        const found = await machine.world.settle(reading);
        if (found === null) continue;
        const before = entries.get(from - 1);
        if (before !== undefined) deepStrictEqual(found.termBefore, before.term);
        ok(found.entries.length > 0, `entry ${from} of shard ${shard} is on the disk`);
        for (const [at, { index, term, data }] of found.entries.entries()) {
          const known = entries.get(from + at)!;
          deepStrictEqual([index, term], [from + at, known.term]);
          ok(known.bytes.equals(data));
        }
        count += found.entries.length;
      }
    }
    return count;
  }

  #stateOf(shard: number): ShardState {
    let state = this.#now.get(shard);
    if (state === undefined) {
      state = newState(++this.#incarnations);
      this.#now.set(shard, state);
      const { incarnation } = state;
      this.#add(0, shard, incarnation, () => {});
    }
    return state;
  }

  #add(
    frame: number,
    shard: number,
    incarnation: number,
    apply: (state: ShardState) => void,
    more: { drops?: boolean; urgent?: boolean } = {},
  ): void {
    const operation = { frame, shard, incarnation, apply, drops: false, urgent: false, ...more };
    this.#operations.push(operation);
    const state = this.#now.get(shard);
    if (operation.drops) this.#now.delete(shard);
    else if (state?.incarnation === incarnation) apply(state);
  }

  #append(open: OpenWal, state: ShardState, shard: number, count: number): void {
    for (let at = 0; at < count; at++) {
      const index = Math.max(state.last, state.floor) + 1;
      this.#appendAt(open, state, shard, index, patternBytes(this.#random.between(0, 900), index));
    }
  }

  #appendLong(open: OpenWal, state: ShardState, shard: number): void {
    const index = Math.max(state.last, state.floor) + 1;
    const bytes = patternBytes(this.#random.between(5_000, 40_000), this.#salt++);
    this.#appendAt(open, state, shard, index, bytes);
  }

  #replace(open: OpenWal, state: ShardState, shard: number): void {
    if (state.last <= state.floor) return;
    const index = this.#random.between(state.floor + 1, state.last);
    this.#term++;
    this.#appendAt(open, state, shard, index, patternBytes(40, this.#salt++));
  }

  #appendAt(open: OpenWal, state: ShardState, shard: number, index: number, bytes: Buffer): void {
    const term = this.#term;
    open.wal.appendEntry(shard, term, index, 0, bytes);
    this.#add(open.wal.nextSequence, shard, state.incarnation, (to) => {
      if (index > to.last + 1) to.entries.clear();
      for (let old = index; old <= to.last; old++) to.entries.delete(old);
      to.entries.set(index, { term, bytes });
      to.last = index;
    });
  }

  #setHardState(open: OpenWal, state: ShardState, shard: number): void {
    const [term, vote, commit] = state.hardState ?? [0, 0, 0];
    const urgent = this.#random.chance(0.3);
    const next: [number, number, number] = urgent
      ? [term + 1, this.#random.between(0, 5), commit]
      : [term, vote, commit + 1];
    open.wal.appendHardState(shard, ...next);
    const apply = (to: ShardState): void => {
      to.hardState = next;
    };
    this.#add(open.wal.nextSequence, shard, state.incarnation, apply, { urgent });
  }

  /** Simulates a local snapshot, which covers only durable entries. */
  #raiseFloor(open: OpenWal, state: ShardState, shard: number, most = false): void {
    const { durable } = open.events;
    const known = this.#after(durable).get(shard);
    if (known?.incarnation !== state.incarnation || known.last <= state.floor) return;
    const highest = Math.min(known.last, state.last);
    if (highest <= state.floor) return;
    const floor = most ? highest : this.#random.between(state.floor + 1, highest);
    open.wal.setFloor(shard, floor);
    this.#add(0, shard, state.incarnation, (to) => {
      to.floor = Math.max(to.floor, floor);
    });
  }

  /**
   * Simulates a snapshot from a leader, ahead of the log or inside it, possibly with another term.
   */
  #install(open: OpenWal, state: ShardState, shard: number): void {
    const index = this.#random.between(state.floor + 1, Math.max(state.last, state.floor) + 20);
    const held = state.entries.get(index)?.term;
    const term = this.#random.chance(0.5) ? (held ?? 1) : (held ?? 1) + 3;
    const replaces = index > state.last || (held !== undefined && held !== term);
    if (replaces) this.#term++;
    open.wal.appendSnapshotMetadata(shard, index, term);
    this.#add(open.wal.nextSequence, shard, state.incarnation, (to) => {
      to.mark = index;
      if (!replaces) return;
      to.entries.clear();
      to.last = index;
    });
    open.wal.setFloor(shard, index);
    this.#add(0, shard, state.incarnation, (to) => {
      to.floor = Math.max(to.floor, index);
    });
  }

  #drop(open: OpenWal, state: ShardState, shard: number): void {
    open.wal.appendDrop(shard);
    this.#term++;
    this.#add(open.wal.nextSequence, shard, state.incarnation, () => {}, { drops: true });
  }

  #after(upTo: number): Map<number, ShardState> {
    const states = cloned(this.#base);
    for (const { frame, shard, incarnation, apply, drops } of this.#operations) {
      if (frame > upTo) continue;
      const state = states.get(shard);
      if (drops) {
        if (state?.incarnation === incarnation) states.delete(shard);
        continue;
      }
      // A shard's incarnation starts with its first record. Unlogged operations only affect
      // incarnations that exist.
      if (state === undefined && frame > 0) states.set(shard, newState(incarnation));
      const target = states.get(shard);
      if (target?.incarnation === incarnation) apply(target);
    }
    return states;
  }

  #check(told: ReplayedLog, states: ReadonlyMap<number, ShardState>): void {
    for (const [shard, state] of states) {
      const found = told.shard(shard);
      const wanted = [...state.entries].filter(([index]) => index > state.floor);
      const got = [...found.entries].filter(([index]) => index > state.floor);
      deepStrictEqual(
        got.map(([index, { term }]) => [index, term]),
        wanted.map(([index, { term }]) => [index, term]),
      );
      for (const [index, { bytes }] of wanted) ok(bytes.equals(found.entries.get(index)!.bytes));
      deepStrictEqual(found.hardState, state.hardState);
      deepStrictEqual(found.mark?.index ?? 0, state.mark);
    }
    for (const shard of told.shards.keys()) ok(states.has(shard));
  }
}

function cloned(states: ReadonlyMap<number, ShardState>): Map<number, ShardState> {
  const copy = new Map<number, ShardState>();
  for (const [shard, state] of states) {
    copy.set(shard, { ...state, entries: new Map(state.entries) });
  }
  return copy;
}

/** What the WAL must recover at the next start. */
interface RecoveryExpectation {
  /** The last frame that must be recovered. */
  frame: number;
  /** The last frame that must be recovered after a power failure, which may be an earlier one. */
  frameAfterPowerCut: number;
  /** True if the previous run shut down cleanly. */
  closed: boolean;
}

/** Crashes while the WAL is being opened. Returns the last frame that existed before. */
async function crashInOpen(
  machine: WalHarness,
  random: SimRandom,
  expected: RecoveryExpectation,
): Promise<number> {
  const process = machine.host.start();
  await machine.world.settle(makeDirectories(process.disk, WAL_DIRECTORY));
  const found = await machine.world.settle(findLog(process.disk, WAL_DIRECTORY));
  const opening = machine.openIn(process);
  opening.catch(() => null);
  await machine.world.advance(random.fraction() * 12);
  if (random.chance(0.5)) {
    machine.host.kill();
  } else {
    machine.host.powerCut();
    expected.frame = expected.frameAfterPowerCut;
  }
  return found.lastSequence;
}

/** The number of entries read back, over all seeds of a test. */
let entriesRead = 0;

/** Runs five starts on one host, each ended by a kill, a power failure or a clean shutdown. */
async function runSeed(seed: number, sync: WalSync): Promise<void> {
  const random = new SimRandom(seed * 7919 + 1);
  const readerRandom = new SimRandom(seed);
  const machine = new WalHarness(seed, {
    sync,
    segmentBytes: 16_384 * random.between(1, 4),
    segmentsKept: random.between(2, 4),
  });
  const model = new WalModel(random);
  const expected = { frame: 0, frameAfterPowerCut: 0, closed: true };
  for (let start = 0; start < 5; start++) {
    const isCrashed = random.chance(0.3);
    const before = isCrashed
      ? await crashInOpen(machine, random, expected)
      : Number.POSITIVE_INFINITY;
    const open = await machine.open();
    const { lastSequence, cleanShutdown } = open.report;
    ok(
      lastSequence >= expected.frame,
      `frame ${lastSequence} was found, ${expected.frame} was durable`,
    );
    if (!isCrashed) deepStrictEqual(cleanShutdown, expected.closed);
    // An interrupted open may have written a frame of its own.
    model.recover(open, Math.min(lastSequence, before));
    open.events.durable = lastSequence;
    open.wal.history.setRetention({
      bytesMax: readerRandom.between(0, 10) * 65_536,
      reservedBytes: 0,
    });
    const operations = random.between(0, 150);
    for (let at = 0; at < operations; at++) {
      model.runOperation(open);
      for (const shard of open.events.snapshotsWanted.splice(0)) model.snapshot(open, shard);
      await machine.world.advance(random.chance(0.1) ? 30 : random.fraction());
    }
    // Do this rarely, because it flushes, and most crashes should interrupt writes in flight.
    if (readerRandom.chance(0.3)) entriesRead += await model.readBack(machine, open, readerRandom);
    deepStrictEqual(open.events.failures, []);
    await endRun(machine, open, model, random.between(0, 3), expected);
  }
}

async function endRun(
  machine: WalHarness,
  open: OpenWal,
  model: WalModel,
  ending: number,
  expected: RecoveryExpectation,
): Promise<void> {
  expected.closed = ending === 0;
  if (expected.closed) await machine.world.settle(open.wal.close());
  const { durable } = open.events;
  const isSynced = expected.closed || open.wal.options.sync === "always";
  expected.frame = durable;
  expected.frameAfterPowerCut = isSynced ? durable : model.lastUrgent(durable);
  if (ending === 1) {
    machine.host.kill();
  } else {
    machine.host.powerCut();
    expected.frame = expected.frameAfterPowerCut;
  }
}

/** The number of seeds in one test, which is small enough for its timeout. */
const BATCH = 25;

async function runBatch(first: number, sync: WalSync, seeds = BATCH): Promise<number> {
  let seed = first;
  try {
    for (; seed < first + seeds; seed++) await runSeed(seed, sync);
  } catch (error) {
    throw new Error(`seed ${seed}, sync ${sync}`, { cause: error });
  }
  return seed;
}

describe("the WAL under random crashes", () => {
  const batches = (from: number, seeds: number, sync: WalSync) =>
    Array.from({ length: seeds / BATCH }, (_, at) => ({ first: seedFor(from + at * BATCH), sync }));

  test.each([
    ...batches(0, counts.walCrashSeeds, "always"),
    ...batches(1_000, counts.walCrashSeeds / 2, "no"),
    ...batches(2_000, counts.walCrashSeeds / 3, "everysec"),
  ])("recovers all durable frames with sync $sync, seeds from $first", async ({ first, sync }) => {
    entriesRead = 0;
    expect(await runBatch(first, sync)).toBe(first + BATCH);
    expect(entriesRead).toBeGreaterThan(1_000);
  });

  test.each(WAL_BUGS)("detects the injected bug %s", async (bug) => {
    injectBug(bug);
    // Recovery accepts the torn frame and fails on its records.
    await expect(runBatch(0, "always", 10 * BATCH)).rejects.toMatchObject({
      cause: {
        code: "WAL_FAILED",
        cause: { rule: "a record has a kind that this release supports" },
      },
    });
  });
});
