// Keeps the keyspace events of a key in order when its slot changes shards. A node receives each
// shard's events separately, so the target's wait until the source's have reached the lock of the
// migration, or the split.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { drivenMigrationOf } from "../../commands/internal/migration-steps.ts";
import { maySplitOff, readSplit } from "../../commands/internal/split-shard.ts";
import { entrySupports } from "../../base/features.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { Args } from "../../resp/args.ts";
import type { KeyEvent } from "./key-events.ts";

/**
 * The names of the markers, which are relayed like events. Their key has the source shard (u32) and
 * the number of its lock (f64).
 */
const LEAVING = "slots-leaving";
const ARRIVING = "slots-arriving";
const LOCK_AT = 4;
/** This marker's key has the target shard (u32). It can be repeated. */
const SPLIT_OFF = "shard-split-off";
/** The assumed memory of a waiting event, and of each of its fields, in addition to their names. */
const OVERHEAD_BYTES = 256;
const NO_MARKERS: readonly KeyEvent[] = [];

/** Estimates the memory of a waiting event. */
export function waitingBytesOf({ key, fields }: KeyEvent): number {
  return [key, ...fields].reduce((sum, { length }) => sum + length + OVERHEAD_BYTES, 0);
}

/** Returns the marker that follows all events of a source from before the split of `target`. */
export function splitMarker(target: number): KeyEvent {
  const key = Buffer.alloc(4);
  key.writeUInt32LE(target);
  return { name: SPLIT_OFF, database: 0, key, fields: [], isLocal: false };
}

/** Returns the markers for a command that has just run. */
export function markersOf(
  { id }: DataCommand,
  { keyspace, semantics }: CommandContext,
  args: Args,
): readonly KeyEvent[] {
  // An earlier release would publish a marker.
  if (!entrySupports(semantics, "migrationMarkers")) return NO_MARKERS;
  if (id === CommandId.splitShard) {
    const created = readSplit(args).targets.filter(({ shard }) => !maySplitOff(keyspace, shard));
    return created.map(({ shard }) => splitMarker(shard));
  }
  if (id !== CommandId.lockSlots && id !== CommandId.importSlots) return NO_MARKERS;
  const { ownership } = keyspace;
  const isLeaving = id === CommandId.lockSlots;
  const migration = isLeaving
    ? { source: ownership.shard, lock: ownership.lastMigration }
    : drivenMigrationOf(args);
  if (migration === null) return NO_MARKERS;
  const key = Buffer.alloc(LOCK_AT + 8);
  key.writeUInt32LE(migration.source);
  key.writeDoubleLE(migration.lock, LOCK_AT);
  return [{ name: isLeaving ? LEAVING : ARRIVING, database: 0, key, fields: [], isLocal: false }];
}

export class MigrationOrder {
  /** The source of each shard whose events wait for the marker of its split. */
  readonly awaitedSplits: Map<number, number> = new Map();
  /** The size of the events that wait for each split. */
  readonly #splitBytes = new Map<number, number>();
  /** The shards whose marker has passed. */
  readonly #splitOff = new Set<number>();
  readonly #scheduler: Scheduler;
  readonly #deliver: (event: KeyEvent, shard: number) => void;
  /** For each source shard, the number of the last lock that its events have reached. */
  readonly #reached = new Map<number, number>();
  /** The waiting events of each target shard. */
  readonly #waiting = new Map<number, KeyEvent[]>();

  constructor(scheduler: Scheduler, deliver: (event: KeyEvent, shard: number) => void) {
    this.#scheduler = scheduler;
    this.#deliver = deliver;
  }

  /** Holds the events of a new shard until those of its source have reached the split. */
  awaitSplit(target: number, source: number): void {
    if (!this.#splitOff.has(target)) this.awaitedSplits.set(target, source);
  }

  /** Takes the next event or marker of a shard. */
  add(event: KeyEvent, shard: number): void {
    // The source's marker never comes if this node has skipped it, for example with a snapshot.
    if (this.#mustWait(event)) {
      this.#scheduler.after(limits.migratedEventsWaitMsMax, () => {
        this.#reach(event);
        this.#release();
      });
    }
    if (this.awaitedSplits.has(shard)) this.#limitWait(event, shard);
    this.#pass(event, shard);
    if (event.name === LEAVING || event.name === SPLIT_OFF) this.#release();
  }

  /** Stops waiting for any marker. A source's held events still precede those of its target. */
  releaseAll(): void {
    while (this.#waiting.size > 0) {
      const heads = [...this.#waiting].map(([shard, [first]]) => {
        const source = this.awaitedSplits.get(shard) ?? readMarker(first!)[0];
        return { shard, first: first!, source };
      });
      const { shard, first } = heads.find(({ source }) => !this.#waiting.has(source)) ?? heads[0]!;
      if (this.awaitedSplits.has(shard)) this.#reachSplit(shard);
      else this.#reach(first);
      this.#release();
    }
  }

  #limitWait(event: KeyEvent, target: number): void {
    const before = this.#splitBytes.get(target) ?? 0;
    const bytes = before + waitingBytesOf(event);
    this.#splitBytes.set(target, bytes);
    const giveUp = (): void => {
      this.#reachSplit(target);
      this.#release();
    };
    if (before === 0) this.#scheduler.after(limits.splitEventsWaitMsMax, giveUp);
    if (bytes > limits.splitEventsBytesMax) giveUp();
  }

  #reachSplit(target: number): void {
    this.#splitOff.add(target);
    this.#splitBytes.delete(target);
    this.awaitedSplits.delete(target);
  }

  #isHeld(event: KeyEvent, shard: number): boolean {
    return this.awaitedSplits.has(shard) || this.#mustWait(event);
  }

  #pass(event: KeyEvent, shard: number): void {
    const waiting = this.#waiting.get(shard);
    if (waiting !== undefined) waiting.push(event);
    else if (this.#isHeld(event, shard)) this.#waiting.set(shard, [event]);
    else if (event.name === SPLIT_OFF) this.#reachSplit(viewOf(event.key).getUint32(0, true));
    else if (event.name === LEAVING) this.#reach(event);
    else if (event.name !== ARRIVING) this.#deliver(event, shard);
  }

  #mustWait(event: KeyEvent): boolean {
    if (event.name !== ARRIVING) return false;
    const [source, lock] = readMarker(event);
    return (this.#reached.get(source) ?? 0) < lock;
  }

  #reach(marker: KeyEvent): void {
    const [source, lock] = readMarker(marker);
    this.#reached.set(source, Math.max(lock, this.#reached.get(source) ?? 0));
  }

  /** Released events can include a marker for which another shard waits. */
  #release(): void {
    for (;;) {
      const ready = [...this.#waiting].find(([shard, [first]]) => !this.#isHeld(first!, shard));
      if (ready === undefined) return;
      const [shard, events] = ready;
      this.#waiting.delete(shard);
      for (const event of events) this.#pass(event, shard);
    }
  }
}

function readMarker({ key }: KeyEvent): [source: number, lock: number] {
  const view = viewOf(key);
  return [view.getUint32(0, true), view.getFloat64(LOCK_AT, true)];
}
