// Tests the order in which Raft state is appended to the WAL. A crash may keep any prefix of it.
import { describe, expect, test } from "vitest";
import { type Entry, EntryType, type HardState, type Ready } from "../../raft/types.ts";
import type { Raft } from "../../raft/raft-core.ts";
import { Durability } from "../../raft/durability.ts";
import { Persister } from "./persister.ts";
import type { ReplicaLog } from "../replica-host.ts";

class Log implements ReplicaLog {
  readonly writing = false;
  nextSequence = 1;
  readonly pendingBytes = 0;
  isAwaited = false;
  readonly records: string[] = [];

  copiesEntry(): boolean {
    return true;
  }
  appendEntry(_shard: number, term: number, index: number): void {
    this.records.push(`entry ${index}/${term}`);
  }
  appendSnapshotMetadata(_shard: number, index: number): void {
    this.records.push(`snapshot ${index}`);
  }
  appendHardState(_shard: number, term: number, vote: number, commit: number): void {
    this.records.push(`term ${term} vote ${vote} commit ${commit}`);
  }
  async readEntries(): Promise<null> {
    return null;
  }
  requireSync(): void {
    this.records.push("sync");
  }
}

const { normal, config } = EntryType;

function entry(index: number, type: Entry["type"] = normal): Entry {
  return { term: 2, index, type, data: new Uint8Array(0) };
}

const CONF = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function persist(given: Partial<Ready>): string[] {
  const log = new Log();
  const hardState: HardState = { term: 2, vote: 0, commit: 3 };
  const raft = { durable: new Durability(0, 0) } as unknown as Raft;
  raft.durable.begin(0, 0);
  const ready = { write: 1, hardState, mustSync: false, snapshot: null, entries: [], ...given };
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  new Persister(1, raft, false, hardState).persist(log, ready as Ready, clock);
  return log.records;
}

describe("Persister", () => {
  test("writes the term and commit index before later entries", () => {
    const entries = [entry(4), entry(5)];
    expect(persist({ entries })).toEqual(["term 2 vote 0 commit 3", "entry 4/2", "entry 5/2"]);
  });

  test("writes no commit index beyond the entries written so far", () => {
    const hardState = { term: 2, vote: 0, commit: 5 };
    expect(persist({ hardState, entries: [entry(4), entry(5), entry(6)] })).toEqual([
      "term 2 vote 0 commit 3",
      "entry 4/2",
      "entry 5/2",
      "entry 6/2",
      "term 2 vote 0 commit 5",
    ]);
  });

  test("writes the commit of a membership change before the next change", () => {
    const hardState = { term: 2, vote: 0, commit: 5 };
    const entries = [entry(4, config), entry(5), entry(6, config)];
    expect(persist({ hardState, entries, mustSync: true })).toEqual([
      "term 2 vote 0 commit 3",
      "entry 4/2",
      "entry 5/2",
      "term 2 vote 0 commit 5",
      "entry 6/2",
      "sync",
    ]);
  });

  test("writes snapshot metadata first, and requires a sync", () => {
    const snapshot = { index: 3, term: 1, conf: CONF };
    expect(persist({ hardState: null, snapshot, entries: [entry(4)], mustSync: true })).toEqual([
      "snapshot 3",
      "term 2 vote 0 commit 3",
      "entry 4/2",
      "sync",
    ]);
  });

  test("writes only entries if the hard state is unchanged", () => {
    expect(persist({ hardState: null, entries: [entry(4)] })).toEqual(["entry 4/2"]);
  });
});

test("reports the last write of the durable frames while later ones are pending", () => {
  const [log, reported] = [new Log(), new Array<number>()];
  const durable = new Durability(3, 3);
  const persisted = (write: number) => {
    reported.push(write);
    durable.done(write, []);
  };
  const raft = { durable, persisted } as unknown as Raft;
  const persister = new Persister(1, raft, false, { term: 2, vote: 0, commit: 3 });
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  for (const [at, frame] of [1, 1, 2, 4, 4, 5].entries()) {
    log.nextSequence = frame;
    const write = durable.begin(4 + at, 3);
    const ready = { write, hardState: null, snapshot: null, entries: [entry(4 + at)] };
    persister.persist(log, ready as unknown as Ready, clock);
  }
  for (const frame of [1, 1, 3, 4]) persister.onDurable(frame);
  expect(reported).toEqual([2, 3, 5]);
  expect(durable.writesInFlight).toBe(1);
  persister.onDurable(5);
  expect([reported.at(-1), durable.writesInFlight]).toEqual([6, 0]);
});
