// Derives from a run's settings how much longer an entry may take to reach a node's disk than it
// would with the default settings.
import { defaultNodeOptions } from "../../src/cluster/node-environment.ts";
import type { ServerKnobs } from "../cluster/server.ts";

/** A file needs up to six accesses to be prepared and removed, and four to be written. */
const WRITE_ACCESSES_PER_FILE = 10;
/** A read of old entries opens, measures, reads and closes a file, and repeats that to index it. */
const ACCESSES_PER_READ = 8;
/** One such read fills eight messages of at least 512 bytes. */
const MESSAGES_PER_READ = 8;
const READ_MESSAGE_BYTES_MIN = 512;

type LogKnobs = Pick<
  ServerKnobs,
  "segmentBytes" | "entryBytesPerMessageMax" | "inflightMessagesMax"
>;

/** The parts of a plan that determine the speed of replication. */
export interface ReplicationSettings {
  readonly knobs: LogKnobs & Pick<ServerKnobs, "iterationMs">;
  readonly delayMs: { readonly max: number };
  readonly diskMs: { readonly max: number };
}

/** The cost of entries, if every hop and every disk access takes its longest time. */
export class ReplicationCost {
  /** The time from sending an append until its acknowledgment is handled. */
  readonly roundTripMs: number;
  readonly #settings: ReplicationSettings;

  constructor(settings: ReplicationSettings) {
    const { delayMs, diskMs, knobs } = settings;
    // An append can find one write in flight before its own.
    this.roundTripMs = 2 * (delayMs.max + diskMs.max + knobs.iterationMs);
    this.#settings = settings;
  }

  /** Returns the time that the lowered settings add for an entry of this size. */
  entryMs(bytes: number): number {
    return this.#msWith(this.#settings.knobs, bytes) - this.#msWith(defaultNodeOptions, bytes);
  }

  #msWith(knobs: LogKnobs, bytes: number): number {
    const { segmentBytes, entryBytesPerMessageMax: messageBytes } = knobs;
    // Messages are half full on average, or have a single entry.
    const roundTrips = Math.min(1, (2 * bytes) / messageBytes) / knobs.inflightMessagesMax;
    const files = bytes / segmentBytes;
    const readBytes = MESSAGES_PER_READ * Math.max(messageBytes, READ_MESSAGE_BYTES_MIN);
    const reads = files + Math.min(1, bytes / readBytes);
    const accesses = files * WRITE_ACCESSES_PER_FILE + reads * ACCESSES_PER_READ;
    return roundTrips * this.roundTripMs + accesses * this.#settings.diskMs.max;
  }
}

/** The time for which one node may lag: the cost of its entries since it was last up to date. */
export class LagBudget {
  #leftMs = 0;

  grant(ms: number): void {
    this.#leftMs += ms;
  }

  /** Returns the part of `elapsedMs` that the budget covers. Nothing is saved for a later lag. */
  spend(elapsedMs: number, isLagging: boolean): number {
    if (!isLagging) this.#leftMs = 0;
    const ms = Math.min(elapsedMs, this.#leftMs);
    this.#leftMs -= ms;
    return ms;
  }
}
