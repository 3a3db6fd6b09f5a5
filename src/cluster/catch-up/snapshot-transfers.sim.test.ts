// Tests that snapshot transfers survive leader changes and reconnects, and that a received snapshot
// is either installed or released.
import { setImmediate as pause } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { SnapshotMetadata } from "../../raft/types.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { encodeEnd, magicOf, type SnapshotMeta } from "../../replica/snapshots/snapshot-file.ts";
import type { ReplicaSnapshotStream } from "../../replica/snapshots/snapshot-stream.ts";
import type { SnapshotChunk, SnapshotStatus } from "../../transport/peer-message.ts";
import { SnapshotTransfers, type TransfersOwner } from "./snapshot-transfers.ts";
import { emptyStatus } from "./snapshot-sender.ts";
import { TransferQueue } from "./transfer-queue.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

// A window of four chunks.
beforeEach(() => changeLimits({ transferWindowBytes: 1024 * 1024 }));
afterEach(() => changeLimits({}));

const UNPACED = { onSent: () => null, onReceived: () => null, isLimitingSenders: false };

/** A fake leader with an endless snapshot to send. */
class Sender {
  readonly chunks: SnapshotChunk[] = [];
  readonly reports: [to: number, ok: boolean][] = [];
  released = 0;
  nowMs = 0;
  readonly replica = {
    term: 3,
    isLeader: true,
    conf: { voters: [1] },
    lastIndex: 10,
    progressOf: () => ({ state: "snapshot" }),
    options: { shard: 1 },
    appliedIndex: 10,
    keyspace: { ownership: { count: 1 } },
    catchUp: {
      reportSnapshotIndex: (): void => {},
      reportSnapshot: (to: number, ok: boolean): void => void this.reports.push([to, ok]),
    },
  };
  readonly transfers: SnapshotTransfers;

  /** @param version The protocol version of the other nodes. */
  constructor(version = 7) {
    const owner = {
      replica: this.replica,
      clock: { monotonicMs: () => this.nowMs },
      nodeId: 1,
      counterBase: 0,
      queue: new TransferQueue(),
      pacer: UNPACED,
      stream: () => this.#stream(),
      stateBytes: () => 1_000,
      blocksTransfers: () => false,
      versionOf: () => version,
      send: (_to: number, message: SnapshotChunk) => this.chunks.push(message) > 0,
      scheduleIteration: () => {},
      report: () => {},
    };
    this.transfers = new SnapshotTransfers(owner as unknown as TransfersOwner);
  }

  /** The sequence numbers of the chunks that were sent. */
  get sequences(): number[] {
    return this.chunks.map(({ sequence }) => sequence);
  }

  /** Simulates an acknowledgment from the receiver. */
  acknowledge(chunksAccepted: number, more: Partial<SnapshotStatus> = {}): void {
    const { stream } = this.chunks[0]!;
    this.transfers.onStatus(2, { ...emptyStatus, shard: 1, stream, chunksAccepted, ...more });
  }

  #stream(): ReplicaSnapshotStream {
    const meta = { shard: 1, index: 10, term: 2 } as SnapshotMeta;
    const stream = {
      meta,
      prepare: () => null,
      next: () => new Uint8Array(8),
      release: () => void this.released++,
    };
    return stream as unknown as ReplicaSnapshotStream;
  }
}

test("ends a transfer to a node of an earlier release when the term changes", () => {
  const sender = new Sender(6);
  sender.transfers.sender.start({ to: 2, indexMin: 5 });
  sender.acknowledge(4);
  expect(sender.sequences).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
  sender.replica.term = 4;
  sender.transfers.tick();
  expect(sender.chunks).toHaveLength(8);
  expect(sender.released).toBe(1);
  // The Raft core requested no snapshot in the new term, so it gets no report.
  expect(sender.reports).toEqual([]);
});

describe("a transfer continues", () => {
  test("when another node becomes leader", () => {
    const sender = new Sender();
    sender.transfers.sender.start({ to: 2, indexMin: 5 });
    sender.replica.term = 4;
    sender.replica.isLeader = false;
    sender.transfers.tick();
    sender.acknowledge(1);
    expect(sender.sequences).toEqual([0, 1, 2, 3, 4]);
    expect(sender.released).toBe(0);
  });

  test("when this node is elected again and its log continues from the snapshot", () => {
    const sender = new Sender();
    sender.transfers.sender.start({ to: 2, indexMin: 5 });
    sender.replica.term = 5;
    sender.transfers.sender.start({ to: 2, indexMin: 10 });
    expect(sender.released).toBe(0);
    expect(sender.chunks).toHaveLength(4);
    sender.replica.term = 7;
    sender.transfers.sender.start({ to: 2, indexMin: 11 });
    expect(sender.released).toBe(1);
    expect(sender.chunks[4]).toMatchObject({ sequence: 0, term: 7, indexMin: 11 });
  });

  test("after a reconnect, starting with the unacknowledged chunks", () => {
    const sender = new Sender();
    sender.transfers.sender.start({ to: 2, indexMin: 5 });
    sender.acknowledge(2);
    expect(sender.sequences).toEqual([0, 1, 2, 3, 4, 5]);
    sender.transfers.onPeerDown(2);
    sender.transfers.sender.onPeerUp(2);
    expect(sender.sequences.slice(6)).toEqual([2, 3, 4, 5]);
    expect(sender.chunks[6]).toBe(sender.chunks[2]);
  });

  test("while the receiver reports that it is working", () => {
    const sender = new Sender();
    sender.transfers.sender.start({ to: 2, indexMin: 5 });
    for (; sender.nowMs < 10 * limits.transferStallMsMax; sender.nowMs += 1_000) {
      sender.acknowledge(0, { isWorking: true });
      sender.transfers.tick();
    }
    expect(sender.reports).toEqual([]);
    sender.nowMs += limits.transferStallMsMax + 1;
    sender.transfers.tick();
    expect(sender.reports).toEqual([[2, false]]);
  });
});

/** A fake receiver whose Raft core accepts any snapshot that is newer than its last one. */
class Receiver {
  readonly catchUp = { installing: 0 };
  readonly transfers: SnapshotTransfers;
  readonly appliers: Applier[] = [];
  /** The positions in `appliers` of the states that were released. */
  readonly released: number[] = [];
  /** Called while a snapshot file is being read. */
  onRead: () => void = () => {};
  #stream = 0;

  constructor() {
    const store = {
      createWriter: async (index: number) => ({
        write: async () => {},
        finish: async () => ({ index }),
        discard: async () => {},
      }),
      read: async () => this.onRead(),
    };
    const owner = {
      replica: {
        term: 3,
        isLeader: false,
        leader: 2,
        catchUp: this.catchUp,
        options: { shard: 1 },
        onMessage: ({ snapshot }: { readonly snapshot: SnapshotMetadata }) => {
          if (snapshot.index > this.catchUp.installing) this.catchUp.installing = snapshot.index;
        },
      },
      store,
      clock: { monotonicMs: () => 0 },
      mayInstall: () => true,
      newApplier: () => this.#newApplier(),
      release: (applier: Applier) => void this.released.push(this.appliers.indexOf(applier)),
      adopt: async () => {},
      pacer: UNPACED,
      send: () => true,
      scheduleIteration: () => {},
      report: () => {},
    };
    this.transfers = new SnapshotTransfers(owner as unknown as TransfersOwner);
  }

  #newApplier(): Applier {
    const applier = new Applier(new ShardKeyspace({ seed0: 1, seed1: 2 }), appliedCommands);
    this.appliers.push(applier);
    return applier;
  }

  /** Delivers a complete snapshot in one chunk. */
  async receive(metadata: SnapshotMetadata): Promise<void> {
    const data = Buffer.concat([magicOf(1), encodeEnd(0)]);
    const stream = ++this.#stream;
    const chunk = { kind: "snapshotChunk", shard: 1, stream, sequence: 0, term: 3 } as const;
    this.transfers.receiver.onChunk(2, {
      ...chunk,
      last: true,
      metadata,
      totalBytes: 0,
      indexMin: 0,
      data,
    });
    for (let turn = 0; turn < 10; turn++) await Promise.resolve();
    await pause();
  }
}

test("a rejected snapshot does not replace one that is waiting to be installed", async () => {
  const receiver = new Receiver();
  const accepted = { index: 20, term: 2 } as SnapshotMetadata;
  await receiver.receive(accepted);
  await receiver.receive({ index: 10, term: 2 } as SnapshotMetadata);
  expect(receiver.appliers).toHaveLength(2);
  expect(receiver.transfers.receiver.install(accepted)).toBe(receiver.appliers[0]);
});

describe("a loaded state that is not installed is released once", () => {
  const older = { index: 10, term: 2 } as SnapshotMetadata;
  const newer = { index: 20, term: 2 } as SnapshotMetadata;

  test("if the Raft core rejects it", async () => {
    const receiver = new Receiver();
    await receiver.receive(newer);
    await receiver.receive(older);
    expect(receiver.released).toEqual([1]);
  });

  test("if a newer one replaces it", async () => {
    const receiver = new Receiver();
    await receiver.receive(older);
    await receiver.receive(newer);
    expect(receiver.released).toEqual([0]);
    expect(receiver.transfers.receiver.install(newer)).toBe(receiver.appliers[1]);
    expect(receiver.released).toEqual([0]);
  });

  test("if its file cannot be read", async () => {
    const receiver = new Receiver();
    receiver.onRead = () => {
      throw new Error("damaged");
    };
    await receiver.receive(newer);
    expect(receiver.released).toEqual([0]);
    expect(receiver.transfers.isReceiving).toBe(false);
  });

  test("if another transfer starts while it is being read", async () => {
    const receiver = new Receiver();
    receiver.onRead = () => {
      receiver.onRead = () => {};
      void receiver.receive(newer);
    };
    await receiver.receive(older);
    await pause();
    expect(receiver.appliers).toHaveLength(2);
    expect(receiver.released).toEqual([0]);
    expect(receiver.transfers.receiver.install(newer)).toBe(receiver.appliers[1]);
  });
});

test("a replica keeps no value log files for snapshots that it has rejected", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(2, 1, { engine: "disk", cacheBytes: 1, segmentBytes: 64 * 1024 });
  await cluster.until("the second is a member", () => cluster.machine(2).node !== null);
  for (let key = 0; key < 200; key++) await cluster.run(1, "SET", `${key}`, "x".repeat(1_000));
  await cluster.world.advance(3_000);
  const { node } = cluster.machine(2).node!;
  const { transfers } = cluster.machine(1).node!.node.system;
  const { values } = node.system;
  const bytesBefore = values!.diskBytes;
  for (let time = 0; time < 8; time++) {
    // The receiver already has this state, so it rejects the snapshot.
    transfers.sender.start({ to: 2, indexMin: 0 });
    await cluster.until("it was sent in vain", () => transfers.isIdle);
  }
  expect(values!.diskBytes).toBeGreaterThan(bytesBefore * 8);
  await cluster.world.settle(node.saveSnapshot());
  // The active file remains, and so does an earlier one that has live values.
  expect(values!.diskBytes).toBeLessThan(bytesBefore * 4);
});
