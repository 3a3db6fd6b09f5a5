// Measures how far followers lag behind their leader, in bytes and in time. The number of entries
// is not a useful measure, because one entry can hold a single write or thousands.
import { invariant } from "../../base/invariant.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Replica } from "../../replica/replica.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";

/**
 * The maximum lag with which a member can still take over as a voter or leader without delaying
 * commands.
 */
const LAG_BYTES_MAX = 16 * 1024 * 1024;
const LAG_MS_MAX = 2_000;
/** The maximum number of samples. When it is reached, every second sample is discarded. */
const SAMPLES_MAX = 1024;
/**
 * A member whose lag has not decreased for this long is reported, and again after each such period.
 */
const STUCK_AFTER_MS = 5 * 60_000;

/** The replication lag of one member. */
export interface MemberLag {
  readonly nodeId: number;
  /**
   * The size of the missing entries. Includes the size of all data if the member needs a snapshot.
   */
  readonly bytes: number;
  /** The age of the oldest entry that the member is missing, or 0 if it is missing none. */
  readonly ms: number;
}

/** Whether a member with this lag would delay commands if it became a voter or the leader. */
export function isLagExcessive({ bytes, ms }: Omit<MemberLag, "nodeId">): boolean {
  return bytes > LAG_BYTES_MAX || ms > LAG_MS_MAX;
}

/**
 * Combines the lags of several shards: the bytes are added, and the longest time is used. A member
 * is omitted if its lag is unknown in any of the shards.
 */
export function combineLags(lists: readonly (readonly MemberLag[])[]): readonly MemberLag[] {
  const [first, ...others] = lists;
  if (first === undefined || others.length === 0) return first ?? [];
  const byNode = others.map((list) => new Map(list.map((lag) => [lag.nodeId, lag])));
  return first.flatMap((lag) => {
    let { bytes, ms } = lag;
    for (const list of byNode) {
      const other = list.get(lag.nodeId);
      if (other === undefined) return [];
      bytes += other.bytes;
      ms = Math.max(ms, other.ms);
    }
    return [{ nodeId: lag.nodeId, bytes, ms }];
  });
}

/** The end of the Raft log at one point in time. */
interface LogSample {
  /** When the first entry after the previous sample was appended. Stale reads rely on it. */
  readonly atMs: number;
  readonly index: number;
  /** The bytes appended since the node started. Negative for a position before that. */
  readonly bytes: number;
}

/**
 * Samples the growth of one replica's log, so that a match index can be converted to bytes and
 * time.
 */
export class MemberLags {
  readonly #replica: Replica;
  readonly #clock: Clock;
  readonly #dataBytes: () => number;
  #samples: LogSample[];

  /** @param atMs The monotonic time at which the replica was loaded. */
  constructor(replica: Replica, clock: Clock, dataBytes: () => number, atMs: number) {
    this.#replica = replica;
    this.#clock = clock;
    this.#dataBytes = dataBytes;
    const bytes = replica.appends.appendedBytes;
    this.#samples = [
      { atMs, index: replica.log.firstIndex - 1, bytes: bytes - replica.log.logBytes },
      { atMs, index: replica.lastIndex, bytes },
    ];
  }

  /** Takes a sample. This also runs on followers, because they may become leader. */
  tick(): void {
    const { appends } = this.#replica;
    const index = this.#replica.lastIndex;
    const appendedMs = appends.takeFirstAppendMs();
    const samples = this.#samples;
    // A new leader may have truncated the log.
    while (samples.length > 1 && samples.at(-1)!.index > index) samples.pop();
    invariant(samples.length > 0, "the oldest sample is never discarded");
    if (samples.at(-1)!.index >= index) return;
    const atMs = Math.min(appendedMs, this.#clock.monotonicMs());
    samples.push({ atMs, index, bytes: appends.appendedBytes });
    if (samples.length < SAMPLES_MAX) return;
    // A sample that remains takes over the entries of the one before it, and so its time too.
    this.#samples = samples.flatMap((sample, at) => {
      if (at < 2) return [sample];
      return at % 2 === 1 ? [{ ...sample, atMs: samples[at - 1]!.atMs }] : [];
    });
  }

  /**
   * Returns the lag of each other member of the shard. A member that has not responded to this
   * leader yet is omitted. Empty if this replica is not the leader.
   */
  list(): readonly MemberLag[] {
    const replica = this.#replica;
    if (!replica.isLeader) return [];
    this.tick();
    const { voters, votersOutgoing, learners } = replica.conf;
    const ids = new Set([...voters, ...votersOutgoing, ...learners]);
    return [...ids].flatMap((nodeId) => {
      const progress = nodeId === replica.nodeId ? null : replica.progressOf(nodeId);
      const isKnown = progress !== null && (progress.match > 0 || progress.state !== "probe");
      return isKnown ? [{ nodeId, ...this.#lagAt(progress.match) }] : [];
    });
  }

  /** Returns the size of the entries that a member is missing, or 0 if it is unknown. */
  bytesOf(id: number): number {
    const match = this.#replica.progressOf(id)?.match ?? 0;
    this.tick();
    return match < Math.max(1, this.#samples[0]!.index) ? 0 : this.#lagAt(match).bytes;
  }

  /**
   * Like {@link list}, for {@link combineLags}, which omits a node that any list lacks. A node
   * without a replica has no lag. Neither has a node to which a replica is still moving, because no
   * quorum depends on that replica, and reports show it as a transfer.
   */
  listForNodes(
    nodes: readonly number[],
    isReadReplica: (id: number) => boolean,
  ): readonly MemberLag[] {
    const replica = this.#replica;
    const members = replica.members();
    const isArriving = (id: number): boolean =>
      replica.options.shard !== SYSTEM_SHARD &&
      replica.conf.learners.includes(id) &&
      replica.progressOf(id)?.match === 0 &&
      !isReadReplica(id);
    const outside = nodes.filter((id) => !members.has(id) || isArriving(id));
    // Since the lease expired, another leader may have committed entries that this one is missing.
    const expiredMs = Math.round(replica.leaseExpiry.expiredForMs(this.#clock.monotonicMs()));
    const ownMs = replica.hasOneVoter || expiredMs === Infinity ? 0 : expiredMs;
    const lags = this.list()
      .filter(({ nodeId }) => !outside.includes(nodeId))
      .map(({ nodeId, bytes, ms }) => ({ nodeId, bytes, ms: Math.max(ms, ownMs) }));
    return [...lags, ...outside.map((nodeId) => ({ nodeId, bytes: 0, ms: 0 }))];
  }

  /** The members whose lag is excessive. */
  lagging(): Set<number> {
    const excessive = this.list().filter(isLagExcessive);
    return new Set(excessive.map(({ nodeId }) => nodeId));
  }

  #lagAt(match: number): Omit<MemberLag, "nodeId"> {
    const samples = this.#samples;
    // Search from the end, because a member is usually almost up to date.
    const at = samples.findLastIndex(({ index }) => index <= match) + 1;
    if (at === samples.length) return { bytes: 0, ms: 0 };
    const next = samples[at]!;
    const ms = Math.round(this.#clock.monotonicMs() - next.atMs);
    const since = samples.at(-1)!.bytes - next.bytes;
    if (at === 0) return { bytes: since + this.#dataBytes(), ms };
    const { index, bytes } = samples[at - 1]!;
    invariant(
      index <= match && match < next.index,
      "the match index lies between the two adjacent samples",
    );
    const part = (next.index - match) / (next.index - index);
    return { bytes: Math.round(since + part * (next.bytes - bytes)), ms };
  }
}

/**
 * Detects members that are up but are not catching up. Without this warning, the first symptom
 * would be that the other nodes' disks fill with the log that is retained for them.
 */
export class LagWatch {
  /** The smallest lag of each member in the current period, and when it was observed. */
  readonly #smallestLags = new Map<number, { readonly bytes: number; readonly atMs: number }>();

  /**
   * Returns the members to report now. Call it periodically with the lags of the members that are
   * up.
   */
  findStuck(nowMs: number, lags: readonly MemberLag[]): readonly MemberLag[] {
    const behind = lags.filter(isLagExcessive);
    for (const node of this.#smallestLags.keys()) {
      if (!behind.some(({ nodeId }) => nodeId === node)) this.#smallestLags.delete(node);
    }
    return behind.filter(({ nodeId, bytes }) => {
      const smallest = this.#smallestLags.get(nodeId);
      const isStuck = smallest !== undefined && nowMs - smallest.atMs >= STUCK_AFTER_MS;
      if (smallest === undefined || isStuck || bytes < smallest.bytes) {
        this.#smallestLags.set(nodeId, { bytes, atMs: nowMs });
      }
      return isStuck;
    });
  }
}
