// Tests that a received snapshot is either installed or released.
import { setImmediate as pause } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { SnapshotMetadata } from "../../raft/types.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { encodeEnd, magicOf } from "../../replica/snapshots/snapshot-file.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";

const UNPACED = { onSent: () => null, onReceived: () => null, isLimitingSenders: false };

/** A fake receiver whose Raft core accepts any snapshot that is newer than its last one. */
class Receiver {
  readonly catchUp = { installing: 0 };
  readonly snapshots: SnapshotReceiver;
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
      makeSpace: () => true,
      newApplier: () => this.#newApplier(),
      release: (applier: Applier) => void this.released.push(this.appliers.indexOf(applier)),
      adopt: async () => {},
      pacer: UNPACED,
      transport: { send: () => true },
      scheduleIteration: () => {},
      report: () => {},
    };
    this.snapshots = new SnapshotReceiver(
      owner as unknown as ConstructorParameters<typeof SnapshotReceiver>[0],
    );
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
    this.snapshots.onChunk(2, {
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
  expect(receiver.snapshots.install(accepted)).toBe(receiver.appliers[0]);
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
    expect(receiver.snapshots.install(newer)).toBe(receiver.appliers[1]);
    expect(receiver.released).toEqual([0]);
  });

  test("if its file cannot be read", async () => {
    const receiver = new Receiver();
    receiver.onRead = () => {
      throw new Error("damaged");
    };
    await receiver.receive(newer);
    expect(receiver.released).toEqual([0]);
    expect(receiver.snapshots.isReceiving).toBe(false);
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
    expect(receiver.snapshots.install(newer)).toBe(receiver.appliers[1]);
  });
});

test("a replica keeps no value log files for snapshots that it has rejected", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(2, 2, { engine: "disk", cacheBytes: 1, segmentBytes: 64 * 1024 });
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
