// Keeps the keyspace events of a key in order when its slot migrates. A node receives each shard's
// events separately, so those of the target shard wait until the source's have reached the lock.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import { CommandId } from "../../commands/ids.ts";
import { sourceLockOf } from "../../commands/internal/migration-steps.ts";
import { Semantics } from "../../commands/semantics.ts";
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

/** Returns the marker for a command that has just run, or null if it is no step of a migration. */
export function markerOf(
  { id }: DataCommand,
  { keyspace: { ownership }, semantics }: CommandContext,
  args: Args,
): KeyEvent | null {
  if (id !== CommandId.lockSlots && id !== CommandId.importSlots) return null;
  const isLeaving = id === CommandId.lockSlots;
  const migration = isLeaving
    ? { source: ownership.shard, lock: ownership.lastMigration }
    : sourceLockOf(args);
  // An earlier release would publish a marker.
  if (migration === null || semantics < Semantics.txnMarkers) return null;
  const key = Buffer.alloc(LOCK_AT + 8);
  key.writeUInt32LE(migration.source);
  key.writeDoubleLE(migration.lock, LOCK_AT);
  return { name: isLeaving ? LEAVING : ARRIVING, database: 0, key, fields: [], isLocal: false };
}

export class MigrationOrder {
  readonly #scheduler: Scheduler;
  readonly #deliver: (event: KeyEvent) => void;
  /** For each source shard, the number of the last lock that its events have reached. */
  readonly #reached = new Map<number, number>();
  /** The waiting events of each target shard. The first one is a marker. */
  readonly #waiting = new Map<number, KeyEvent[]>();

  constructor(scheduler: Scheduler, deliver: (event: KeyEvent) => void) {
    this.#scheduler = scheduler;
    this.#deliver = deliver;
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
    this.#pass(event, shard);
    if (event.name === LEAVING) this.#release();
  }

  #pass(event: KeyEvent, shard: number): void {
    const waiting = this.#waiting.get(shard);
    if (waiting !== undefined) waiting.push(event);
    else if (this.#mustWait(event)) this.#waiting.set(shard, [event]);
    else if (event.name === LEAVING) this.#reach(event);
    else if (event.name !== ARRIVING) this.#deliver(event);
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
      const ready = [...this.#waiting].find(([, [first]]) => !this.#mustWait(first!));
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
