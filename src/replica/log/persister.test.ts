// Tests the order in which Raft state is appended to the WAL. A crash may keep any prefix of it.
import { describe, expect, test } from "vitest";
import { type Entry, EntryType, type HardState, type Ready } from "../../raft/types.ts";
import type { Raft } from "../../raft/raft-core.ts";
import { Persister, PersistQueue } from "./persister.ts";
import type { ReplicaLog } from "../replica-host.ts";

class Log implements ReplicaLog {
  readonly writing = false;
  readonly isStuck = false;
  readonly nextSequence = 1;
  readonly appendedBytes = 0;
  readonly isBacklogged = false;
  urgent = false;
  readonly records: string[] = [];

  copiesEntryOf(): boolean {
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
  const raft = { persisted: () => {} } as unknown as Raft;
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

test("a queue that never empties keeps each write with its frame", () => {
  const queue = new PersistQueue();
  for (let frame = 1; frame <= 2_000; frame++) queue.push(frame, 2 * frame);
  expect([1_500, 1_500, 1_501, 2_000].map((frame) => queue.takeUpTo(frame))).toEqual([
    3_000, 0, 3_002, 4_000,
  ]);
  expect(queue.empty).toBe(true);
});
