// Test helpers for the write-ahead log (WAL): a simulated host to run it on, and recorders for the
// records that it replays and the events that it reports.
import { Buffer } from "node:buffer";
import type { DbError } from "../../base/errors.ts";
import type { SimHost } from "../../platform/simulated/sim-host.ts";
import type { SimProcess } from "../../platform/simulated/sim-process.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { isRetainedName, isSegmentName } from "../segment-pool.ts";
import { Wal } from "../wal.ts";
import type { WalListener, WalOptions, WalReport, WalVisitor } from "../wal-types.ts";

export const WAL_DIRECTORY = "/data/wal";

/** An entry that the WAL has replayed. */
export interface ReplayedEntry {
  readonly term: number;
  readonly type: number;
  readonly bytes: Buffer;
}

/** The replayed state of one shard. Its entries are keyed by index, in ascending order. */
export class ReplayedShard {
  readonly entries: Map<number, ReplayedEntry> = new Map();
  last = 0;
  hardState: readonly [number, number, number] | null = null;
  mark: { index: number; term: number; replacesLog: boolean } | null = null;
}

/** Rebuilds shards from replayed records, and throws if the entries are out of order. */
export class ReplayedLog implements WalVisitor {
  readonly shards: Map<number, ReplayedShard> = new Map();
  readonly drops: number[] = [];

  shard(id: number): ReplayedShard {
    let shard = this.shards.get(id);
    if (shard === undefined) {
      shard = new ReplayedShard();
      this.shards.set(id, shard);
    }
    return shard;
  }

  onEntry(id: number, term: number, index: number, type: number, bytes: Uint8Array): void {
    const shard = this.shard(id);
    if (shard.last !== 0 && index <= shard.last) {
      throw new Error(`shard ${id}: entry ${index} was told after ${shard.last}`);
    }
    if (index !== shard.last + 1) shard.entries.clear();
    shard.entries.set(index, { term, type, bytes: Buffer.from(bytes) });
    shard.last = index;
  }

  onHardState(id: number, term: number, vote: number, commit: number): void {
    this.shard(id).hardState = [term, vote, commit];
  }

  onSnapshotMetadata(id: number, index: number, term: number, replacesLog: boolean): void {
    const shard = this.shard(id);
    shard.mark = { index, term, replacesLog };
    if (!replacesLog) return;
    shard.entries.clear();
    shard.last = index;
  }

  onDrop(id: number): void {
    this.shards.delete(id);
    this.drops.push(id);
  }
}

/** Records the events that the WAL reports. */
export class RecordingListener implements WalListener {
  durable = 0;
  readonly full: boolean[] = [];
  readonly failures: DbError[] = [];
  readonly snapshotsWanted: number[] = [];
  whenDurable: ((sequence: number) => void) | null = null;

  onDurable(sequence: number): void {
    this.durable = sequence;
    this.whenDurable?.(sequence);
  }

  onFull(isFull: boolean): void {
    this.full.push(isFull);
  }

  onFailed(error: DbError): void {
    this.failures.push(error);
  }

  onSnapshotWanted(shard: number): void {
    this.snapshotsWanted.push(shard);
  }
}

/** An open WAL on a simulated host, with what it has replayed and reported. */
export interface OpenWal {
  readonly wal: Wal;
  readonly report: WalReport;
  readonly replayed: ReplayedLog;
  readonly events: RecordingListener;
}

/** A simulated host with a WAL, whose disk persists across restarts and crashes. */
export class WalHarness {
  readonly world: SimWorld;
  readonly host: SimHost;
  readonly options: Partial<WalOptions>;

  constructor(seed: number, options: Partial<WalOptions> = {}) {
    this.world = new SimWorld(seed);
    this.host = this.world.host("a");
    this.options = { segmentBytes: 32 * 1024, ...options };
  }

  /** Opens the WAL, starting a process if none is running. No earlier WAL may still be open. */
  async open(options: Partial<WalOptions> = {}): Promise<OpenWal> {
    const process = this.host.process ?? this.host.start();
    return this.world.settle(this.openIn(process, options));
  }

  async openIn(process: SimProcess, options: Partial<WalOptions> = {}): Promise<OpenWal> {
    const replayed = new ReplayedLog();
    const events = new RecordingListener();
    const all = { ...this.options, ...options };
    const { wal, report } = await Wal.open(process, WAL_DIRECTORY, all, replayed);
    wal.start(events);
    return { wal, report, replayed, events };
  }

  /** Flushes, and runs the simulation until everything appended is durable. */
  async persist(open: OpenWal): Promise<void> {
    const wanted = open.wal.nextSequence;
    const isPending = open.wal.pendingBytes > 0;
    open.wal.flush();
    if (!isPending) return;
    const done = await this.world.runUntil(() => open.events.durable >= wanted);
    if (!done) throw new Error(`frame ${wanted} did not become durable`);
  }

  /** Closes the WAL cleanly, and ends the process. */
  async close(open: OpenWal): Promise<void> {
    await this.world.settle(open.wal.close());
    this.host.kill();
  }

  /** Returns the paths of all segments, spares and retained segments. */
  files(): string[] {
    return this.host.storage.names
      .list(WAL_DIRECTORY)
      .filter((name) => isSegmentName(name) || isRetainedName(name))
      .map((name) => `${WAL_DIRECTORY}/${name}`);
  }
}

/** Returns `length` bytes whose values depend on their position and on `salt`. */
export function patternBytes(length: number, salt: number): Buffer {
  const bytes = Buffer.alloc(length);
  for (let at = 0; at < length; at++) bytes[at] = (at * 31 + salt * 17 + (at >>> 8)) & 0xff;
  return bytes;
}
