// What a node stands on, and how it runs.
import type { Compression } from "../base/compression.ts";
import type { LogMessage } from "../base/log-messages.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";
import type { Random } from "../platform/random.ts";
import type { Threads } from "../platform/threads.ts";
import { raftDefaults } from "../raft/raft-config.ts";
import type { WalSync } from "../wal/wal-types.ts";

/** Milliseconds between ticks of the consensus core. */
export const TICK_MS = 50;

/** Where values are: all in memory, or on disk, with those in memory that are used. */
export type Engine = "memory" | "disk";

/** How a node runs. */
export interface NodeOptions {
  readonly directory: string;
  readonly sync: WalSync;
  /** Bytes of one segment of the log. */
  readonly segmentBytes: number;
  /** Bytes of entries after the last snapshot that make a new one worth its work. */
  readonly snapshotLogBytes: number;
  /** Shortest election timeout, in ticks of 50 ms. */
  readonly electionTicks: number;
  /** Bytes of entries that travel to a follower in one message; a larger entry travels alone. */
  readonly entryBytesPerMessageMax: number;
  /** Messages with entries that may be on their way to one follower. */
  readonly inflightMessagesMax: number;
  /** Bytes of applied entries kept in memory for followers; for older ones they get a snapshot. */
  readonly cachedLogBytes: number;
  readonly engine: Engine;
  /** Of what the engine on disk writes from now on. */
  readonly compression: Compression;
  /** Memory for values where no `maxmemory` says how much; for the engine on disk. */
  readonly cacheBytes: number;
  /** The `maxmemory` that it is started with, which holds while data are loaded; 0: none. */
  readonly askedCacheBytes?: number;
  /** Its vote counts even when its log may have lost acknowledged writes. */
  readonly acceptLoss: boolean;
}

/** How a node is asked to run. Engine null: the one that its data is of. */
export type NodeRequest = Omit<NodeOptions, "engine"> & { readonly engine: Engine | null };

/** Settings for a server. */
export const defaultNodeOptions: Omit<NodeOptions, "directory"> = {
  sync: "always",
  segmentBytes: 64 * 1024 * 1024,
  snapshotLogBytes: 128 * 1024 * 1024,
  electionTicks: 10,
  entryBytesPerMessageMax: raftDefaults.entryBytesPerMessageMax,
  inflightMessagesMax: raftDefaults.inflightMessagesMax,
  cachedLogBytes: 8 * 1024 * 1024,
  engine: "memory",
  compression: "no",
  cacheBytes: 1024 * 1024 * 1024,
  acceptLoss: false,
};

/** Facts beside a message in the node's log. */
export type Facts = Readonly<Record<string, string | number | boolean | null>>;

/** What a node stands on. */
export interface NodeEnvironment {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly disk: Disk;
  /** For scripts that take long; null: such scripts are ended. */
  readonly threads: Threads | null;
  /**
   * Which start of the machine this is: another one means that what was not synced is gone. Empty:
   * unknown.
   */
  readonly bootId: string;
  readonly report: (level: "info" | "warn" | "error", message: LogMessage, facts: Facts) => void;
  /** The node cannot go on safely: end the process. */
  readonly onFatal: (error: Error) => void;
}

/** Machines that have a copy of each shard, where nobody says how many: any one may fail. */
export const USUAL_COPIES = 3;
