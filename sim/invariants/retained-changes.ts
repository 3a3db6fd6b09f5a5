// Monitors the changes that nodes retain for the change feed. It reads them as they are written, so
// that the checker can compare them, and checks their size against `changefeed-retention`.
import { readSelectedChanges } from "../../src/cluster/changefeed/selected-changes.ts";
import {
  amongShards,
  compareInShard,
  later,
  type ShardPosition,
} from "../../src/cluster/changefeed/position.ts";
import type { RetainedChanges } from "../../src/cluster/changefeed/retained-changes.ts";
import type { ShardHistory } from "../../src/cluster/changefeed/shard-history.ts";
import {
  isMarker,
  joinedMarkerAt,
  readChange,
} from "../../src/replica/changefeed/change-format.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { Machine } from "../cluster/machine.ts";
import { DATA_DIRECTORY } from "../cluster/server.ts";
import { type SeenChange, summarizeChange } from "../checkers/change-feed.ts";
import type { FeedObserver } from "../workloads/feed-reader.ts";

const ALL = { database: null, prefix: new Uint8Array(0) };
/**
 * Files are rotated and deleted shortly after they grow, so a busy node may exceed the retention
 * limit by this fraction.
 */
const MARGIN_FRACTION = 0.25;
const RETENTION_RULE = "retained changes stay within the retention";

/** Returns what consumers hold, including the larger files that are written while they do. */
function heldBytesOf(retained: RetainedChanges): number {
  // Releases before 0.5.0 have no holds.
  if (!Reflect.has(retained, "heldBytes")) return 0;
  const { heldBytes, histories, setting } = retained;
  const recording = [...histories.values()].filter(({ isRecording }) => isRecording);
  const growingBytes = recording.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
  return heldBytes + Math.max(0, growingBytes - (setting?.bytesMax ?? Infinity) / 8);
}

export class RetentionMonitor {
  readonly #fleet: Fleet;
  readonly #observer: FeedObserver;
  /**
   * The position up to which each history has been read. Null while a read is in progress, which is
   * forever if the node's process exits during the read.
   */
  readonly #reached = new WeakMap<ShardHistory, ShardPosition | null>();

  constructor(fleet: Fleet, observer: FeedObserver) {
    this.#fleet = fleet;
    this.#observer = observer;
  }

  /** Checks the retained size on each node, and resolves when all new changes have been read. */
  async check(): Promise<void> {
    const readings = this.#fleet.serving.flatMap((machine) => {
      const { retainedChanges } = machine.server!.cluster.node;
      this.#checkBytes(machine, retainedChanges.bytes, MARGIN_FRACTION);
      return Array.from(retainedChanges.histories, ([shard, history]) =>
        this.#read(machine, shard, history),
      );
    });
    await Promise.all(readings);
  }

  /**
   * Checks the disks of an idle cluster. It allows no margin, and also counts files that the node
   * does not track.
   */
  checkDisks(): void {
    for (const machine of this.#fleet.serving) {
      const { names } = machine.host.storage;
      const paths = names.paths().filter((path) => path.startsWith(`${DATA_DIRECTORY}/kept/`));
      const bytes = paths.reduce((sum, path) => sum + names.find(path).size, 0);
      this.#checkBytes(machine, bytes, 0);
    }
  }

  #checkBytes({ name, server }: Machine, bytes: number, marginFraction: number): void {
    const { retainedChanges } = server!.cluster.node;
    const bytesMax = (retainedChanges.setting?.bytesMax ?? Infinity) + heldBytesOf(retainedChanges);
    if (bytes <= bytesMax * (1 + marginFraction)) return;
    this.#observer.reportFinding(RETENTION_RULE, `${name} has ${bytes} bytes, not ${bytesMax}`);
  }

  async #read({ name, starts }: Machine, shard: number, history: ShardHistory): Promise<void> {
    const before = this.#reached.get(history);
    if (before === null) return;
    this.#reached.set(history, null);
    const reader = `${name} in its start ${starts}`;
    const mustReceive = ({ at }: SeenChange): boolean => at.shard === shard;
    let at = before ?? { timeMs: 0, count: 0 };
    let mayMove = false;
    const goTo = (to: ShardPosition, delivered: SeenChange | null): void => {
      const [after, until] = [amongShards(at, shard), amongShards(to, shard)];
      this.#observer.steps.push({ reader, after, until, delivered, mustReceive });
      at = to;
    };
    for (const { after, until } of history.stretches()) {
      at = later(at, after);
      while (compareInShard(at, until) < 0) {
        const picked = await history.read(at, { filter: ALL, bytesMax: Infinity });
        // The changes were deleted since `stretches()` listed them.
        if (picked === null || compareInShard(picked.until, at) <= 0) break;
        for (const { bytes, view, at: offset, ...position } of readSelectedChanges(
          picked.data,
          shard,
        )) {
          mayMove ||= joinedMarkerAt(bytes, view, offset)?.partCount === null;
          const change = summarizeChange(position, readChange(bytes, view, offset));
          if (!isMarker(view, offset)) goTo(position, { ...change, mayMove });
          mayMove &&= position.more;
        }
        goTo(picked.until, null);
      }
    }
    this.#reached.set(history, at);
  }
}
