// Tests the contract between the Raft core and the shell that drives it. Scenarios with several
// nodes are in test/raft.
import { describe, expect, test } from "vitest";
import { raftMessageOf } from "../transport/testing/harness.ts";
import { EMPTY_CONF } from "./conf-change.ts";
import { encodeConf } from "./conf-codec.ts";
import { Raft } from "./raft-core.ts";
import { resolveRaftConfig } from "./raft-config.ts";
import { EntryType, MessageType, Role } from "./types.ts";
import type { ConfState, Entry, InitialState, Message, RaftConfig } from "./types.ts";

const THREE: ConfState = { ...EMPTY_CONF, voters: [1, 2, 3] };
const NOTHING = new Uint8Array(0);

function entry(index: number, term: number, conf?: ConfState): Entry {
  if (conf === undefined) return { index, term, type: EntryType.normal, data: new Uint8Array(10) };
  return { index, term, type: EntryType.config, data: encodeConf(conf, NOTHING) };
}

function entries(...terms: number[]): Entry[] {
  return terms.map((term, at) => entry(at + 1, term));
}

function initialOf(given: Partial<InitialState> = {}): InitialState {
  return {
    hardState: { term: 1, vote: 0, commit: 0 },
    conf: THREE,
    entries: [],
    snapshotIndex: 0,
    snapshotTerm: 0,
    appliedIndex: 0,
    ...given,
  };
}

function coreOf(initial: Partial<InitialState> = {}, config: Partial<RaftConfig> = {}): Raft {
  return new Raft(resolveRaftConfig({ id: 1, ...config }), initialOf(initial), () => 7);
}

function message(given: Partial<Message> & { readonly type: MessageType }): Message {
  return raftMessageOf({ from: 2, to: 1, ...given });
}

/** Processes all pending work as if the disk were instant, and returns the sent messages. */
function pump(core: Raft): Message[] {
  const sent: Message[] = [];
  while (core.hasReady()) {
    const ready = core.ready();
    sent.push(...ready.messages);
    const last = ready.committed.at(-1);
    if (ready.write !== 0) core.persisted(ready.write);
    if (ready.snapshot !== null) core.applied(ready.snapshot.index);
    if (last !== undefined) core.applied(last.index);
  }
  return sent;
}

function leaderOfThree(config: Partial<RaftConfig> = {}): Raft {
  const core = coreOf({}, { preVote: false, ...config });
  core.campaign();
  pump(core);
  core.step(message({ type: MessageType.voteResponse, term: 2 }));
  pump(core);
  core.step(message({ type: MessageType.appendResponse, term: 2, index: 1 }));
  pump(core);
  expect(core.committedInTerm).toBe(true);
  return core;
}

describe("the initial state", () => {
  test.each([
    { name: "a gap in the log", initial: { entries: [entry(1, 1), entry(3, 1)] } },
    { name: "a decreasing term", initial: { entries: [entry(1, 1), entry(2, 0)] } },
    { name: "entries from a future term", initial: { entries: entries(2) } },
    {
      name: "a commit index beyond the log",
      initial: { hardState: { term: 1, vote: 0, commit: 1 } },
    },
    { name: "an applied index beyond the log", initial: { appliedIndex: 1 } },
    {
      name: "an applied index before the snapshot",
      initial: { snapshotIndex: 2, snapshotTerm: 1 },
    },
  ])("is rejected if it has $name", ({ initial }) => {
    expect(() => coreOf(initial)).toThrow(expect.objectContaining({ code: "RAFT_STATE_DAMAGED" }));
  });

  test("causes the committed entries after the snapshot to be applied again", () => {
    const core = coreOf({
      hardState: { term: 3, vote: 2, commit: 6 },
      entries: [entry(5, 2), entry(6, 2), entry(7, 3)],
      snapshotIndex: 4,
      snapshotTerm: 2,
      appliedIndex: 4,
    });
    expect(core.ready().committed.map(({ index }) => index)).toEqual([5, 6]);
    expect([core.firstIndex, core.lastIndex, core.term]).toEqual([5, 7, 3]);
  });
});

describe("a shell that relaxes syncing", () => {
  test("may call persisted() right after ready()", () => {
    const core = coreOf({ conf: { ...EMPTY_CONF, voters: [1] } });
    core.campaign();
    pump(core);
    expect(core.role).toBe(Role.leader);
    expect(core.propose(new Uint8Array(1))).toBe(2);
    const { write, mustSync } = core.ready();
    expect(mustSync).toBe(false);
    core.persisted(write);
    expect(core.ready().committed.map(({ index }) => index)).toEqual([2]);
  });
});

describe("ready()", () => {
  test("does not issue a write only because the commit index advanced", () => {
    const core = leaderOfThree();
    core.propose(new Uint8Array(1));
    const { write, hardState, mustSync } = core.ready();
    expect([write > 0, hardState?.commit, mustSync]).toEqual([true, 1, false]);
    core.persisted(write);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 2 }));
    const next = core.ready();
    expect([next.committed.length, next.write]).toEqual([1, 0]);
  });

  test("returns committed entries before the local write only with applyBeforePersist", () => {
    for (const applyBeforePersist of [true, false]) {
      const core = leaderOfThree({ applyBeforePersist });
      core.propose(new Uint8Array(1));
      const { write } = core.ready();
      core.step(message({ type: MessageType.appendResponse, term: 2, index: 2 }));
      core.step(message({ type: MessageType.appendResponse, term: 2, index: 2, from: 3 }));
      expect(core.commitIndex).toBe(2);
      expect(core.ready().committed).toHaveLength(applyBeforePersist ? 1 : 0);
      core.persisted(write);
      expect(core.ready().committed).toHaveLength(applyBeforePersist ? 0 : 1);
    }
  });

  test("limits committed entries to applyingBytesMax, but returns at least one", () => {
    const hardState = { term: 1, vote: 0, commit: 3 };
    const core = coreOf({ hardState, entries: entries(1, 1, 1) }, { applyingBytesMax: 1 });
    expect(core.ready().committed.map(({ index }) => index)).toEqual([1]);
    expect(core.hasReady()).toBe(false);
    core.applied(1);
    expect(core.ready().committed.map(({ index }) => index)).toEqual([2]);
  });

  test("merges consecutive acknowledgments into one", () => {
    const core = coreOf();
    const first = { type: MessageType.append, entries: entries(1), round: 4 };
    core.step(message(first));
    core.step(
      message({ type: MessageType.append, index: 1, logTerm: 1, entries: [entry(2, 1)], round: 5 }),
    );
    const sent = pump(core);
    expect(sent).toHaveLength(1);
    expect(sent[0]).toMatchObject({ type: MessageType.appendResponse, index: 2, round: 5 });
  });

  test("reports the newest heartbeat round, which appends carry too", () => {
    const core = leaderOfThree();
    const round = core.beginRound();
    core.propose(new Uint8Array(1));
    const ready = core.ready();
    expect(ready.round).toBe(round);
    expect(ready.messages.map((sent) => sent.round)).toEqual([round]);
    expect(core.quorumRound()).toBeLessThan(round);
    core.step(message({ type: MessageType.heartbeatResponse, term: 2, from: 3, round }));
    expect(core.quorumRound()).toBe(round);
  });

  test("ignores a round that was acknowledged in an earlier term", () => {
    const core = leaderOfThree();
    const round = core.beginRound();
    core.step(message({ type: MessageType.heartbeatResponse, term: 1, round }));
    expect(core.quorumRound()).toBeLessThan(round);
  });

  test("reports a role change only once", () => {
    const core = coreOf();
    core.step(message({ type: MessageType.heartbeat, term: 4 }));
    expect([core.ready().roleChanged, core.ready().roleChanged]).toEqual([true, false]);
  });
});

describe("a follower", () => {
  test("commits only up to the index at which an append shows that the logs match", () => {
    const core = coreOf({ entries: entries(1, 1, 1) });
    core.step(message({ type: MessageType.append, term: 2, index: 1, logTerm: 1, commit: 3 }));
    expect(core.commitIndex).toBe(1);
  });

  test("never truncates committed entries", () => {
    const core = coreOf({ hardState: { term: 1, vote: 0, commit: 2 }, entries: entries(1, 1) });
    const wrong = { term: 2, index: 2, logTerm: 1, entries: [entry(3, 2)] };
    core.step(message({ type: MessageType.append, ...wrong }));
    const append = { type: MessageType.append, term: 2, index: 0 };
    core.step(message({ ...append, entries: [entry(1, 1)] }));
    const other = message({ ...append, entries: [entry(1, 2)] });
    expect(() => core.step(other)).toThrow("what is committed here");
    expect([core.termAt(1), core.lastIndex]).toEqual([1, 3]);
  });

  test.each([
    { name: "two leaders of a term", given: { type: MessageType.append, from: 3 } },
    { name: "a message for another node", given: { type: MessageType.append, to: 9 } },
    { name: "entries with a gap", given: { type: MessageType.append, entries: [entry(2, 1)] } },
  ])("throws an InvariantError for $name", ({ given }) => {
    const core = coreOf();
    core.step(message({ type: MessageType.heartbeat }));
    expect(() => core.step(message(given))).toThrow(
      expect.objectContaining({ name: "InvariantError" }),
    );
  });

  test("returns no committed entries until a snapshot is installed", () => {
    const core = coreOf({ hardState: { term: 1, vote: 0, commit: 1 }, entries: entries(1) });
    core.ready();
    const snapshot = { index: 5, term: 1, conf: { ...EMPTY_CONF, voters: [1, 2] } };
    core.step(message({ type: MessageType.snapshot, snapshot }));
    const append = { index: 5, logTerm: 1, entries: [entry(6, 1)], commit: 6 };
    core.step(message({ type: MessageType.append, ...append }));
    const ready = core.ready();
    expect([ready.snapshot?.index, ready.entries.length, ready.committed.length]).toEqual([
      5, 1, 0,
    ]);
    expect(ready.mustSync).toBe(true);
    core.persisted(ready.write);
    core.applied(1);
    expect(core.ready().committed).toHaveLength(0);
    core.applied(5);
    expect(core.ready().committed.map(({ index }) => index)).toEqual([6]);
    expect(core.conf.voters).toEqual([1, 2]);
  });

  test("does not campaign while it installs a snapshot", () => {
    const core = coreOf({}, { preVote: false });
    const snapshot = { index: 5, term: 1, conf: THREE };
    core.step(message({ type: MessageType.snapshot, snapshot }));
    core.persisted(core.ready().write);
    core.campaign();
    expect(core.role).toBe(Role.follower);
    core.applied(5);
    core.campaign();
    expect(core.role).toBe(Role.candidate);
  });

  test("keeps its log if that contains the last entry of a snapshot", () => {
    const core = coreOf({ entries: entries(1, 1, 1) });
    const snapshot = { index: 2, term: 1, conf: THREE };
    core.step(message({ type: MessageType.snapshot, snapshot }));
    const ready = core.ready();
    expect([ready.snapshot, core.commitIndex, core.lastIndex]).toEqual([null, 2, 3]);
    expect(ready.messages[0]).toMatchObject({ type: MessageType.appendResponse, index: 2 });
  });
});

describe("detection of lost log entries", () => {
  test("throws LOG_LOST if a heartbeat commits beyond the end of the log", () => {
    const core = coreOf({ entries: entries(1, 1) });
    const heartbeat = message({ type: MessageType.heartbeat, commit: 3 });
    const facts = { lastIndex: 2, confirmedIndex: 3, leader: 2 };
    expect(() => core.step(heartbeat)).toThrow(
      expect.objectContaining({ code: "LOG_LOST", facts }),
    );
  });

  test("accepts a heartbeat that commits up to the end of the log", () => {
    const core = coreOf({ entries: entries(1, 1) });
    core.step(message({ type: MessageType.heartbeat, commit: 2 }));
    expect(core.commitIndex).toBe(2);
  });
});

describe("elections", () => {
  test("start after a randomized period of one to two election timeouts", () => {
    let draw = 0;
    const config = resolveRaftConfig({ id: 1, electionTicks: 10, heartbeatTicks: 1 });
    const core = new Raft(config, initialOf(), () => draw++ * 4);
    const ticks: number[] = [];
    for (let round = 0; round < 3; round++) {
      let count = 0;
      while (core.role === Role.follower) {
        core.tick();
        count++;
      }
      ticks.push(count);
      pump(core);
      core.step(message({ type: MessageType.heartbeat }));
      pump(core);
    }
    expect(ticks).toEqual([10, 18, 16]);
  });

  test("are deferred while a committed membership change is unapplied", () => {
    const core = coreOf({
      hardState: { term: 1, vote: 0, commit: 1 },
      entries: [entry(1, 1, { ...EMPTY_CONF, voters: [1, 2] })],
    });
    core.ready();
    core.campaign();
    expect(core.role).toBe(Role.follower);
    core.step(message({ type: MessageType.timeoutNow }));
    expect(core.role).toBe(Role.follower);
    core.applied(1);
    expect([core.role, core.conf.voters]).toEqual([Role.candidate, [1, 2]]);
  });

  test("are never started by learners or non-members", () => {
    for (const conf of [EMPTY_CONF, { ...EMPTY_CONF, voters: [2], learners: [1] }]) {
      const core = coreOf({ conf });
      core.campaign();
      core.step(message({ type: MessageType.timeoutNow }));
      for (let tick = 0; tick < 100; tick++) core.tick();
      expect([core.role, core.term]).toEqual([Role.follower, 1]);
    }
  });

  test("count only responses to the current request", () => {
    const core = coreOf();
    core.campaign();
    expect(core.role).toBe(Role.preCandidate);
    core.step(message({ type: MessageType.preVoteResponse, term: 1 }));
    core.step(message({ type: MessageType.voteResponse, term: 1 }));
    expect(core.role).toBe(Role.preCandidate);
    core.step(message({ type: MessageType.preVoteResponse, term: 2 }));
    expect(core.role).toBe(Role.candidate);
    pump(core);
    core.step(message({ type: MessageType.preVoteResponse, term: 2, from: 3 }));
    expect(core.role).toBe(Role.candidate);
  });
});

describe("a node whose log may be incomplete", () => {
  /** Returns a core with an untrusted log, and the incarnation number in its responses. */
  function untrustedCore(...terms: number[]): { core: Raft; incarnation: number } {
    const core = coreOf({ entries: entries(...terms) });
    core.distrust();
    core.step(message({ type: MessageType.heartbeat, commit: terms.length }));
    const incarnation = pump(core)[0]!.context;
    expect(incarnation).toBeGreaterThan(0);
    return { core, incarnation };
  }

  test("is trusted once it has persisted what a leader aware of its restart committed", () => {
    const { core, incarnation } = untrustedCore(1);
    const part = { type: MessageType.append, logTerm: 1, commit: 3, context: incarnation };
    core.step(message({ ...part, index: 3 }));
    expect(pump(core)[0]).toMatchObject({ reject: true, context: incarnation });
    core.step(message({ ...part, index: 1, entries: [entry(2, 1)] }));
    expect(pump(core)[0]).toMatchObject({ index: 2, context: incarnation });
    expect(core.trusted).toBe(false);
    core.step(message({ ...part, index: 2, entries: [entry(3, 1)] }));
    expect(core.trusted).toBe(false);
    expect(pump(core)[0]).toMatchObject({ index: 3, context: 0 });
    expect(core.trusted).toBe(true);
  });

  test("is trusted without a write if it already has those entries", () => {
    const { core, incarnation } = untrustedCore(1, 1, 1);
    core.step(
      message({ type: MessageType.append, index: 3, logTerm: 1, commit: 3, context: incarnation }),
    );
    expect(core.trusted).toBe(true);
  });

  test.each([
    { name: "the leader is unaware of its incarnation", more: { context: 1 } },
    { name: "the leader has not committed in its term", more: { term: 2 } },
    { name: "it is missing committed entries", more: { commit: 4 } },
  ])("stays untrusted while $name", ({ more }) => {
    const { core, incarnation } = untrustedCore(1, 1, 1);
    const part = {
      type: MessageType.append,
      index: 3,
      logTerm: 1,
      commit: 3,
      context: incarnation,
    };
    core.step(message({ ...part, ...more }));
    pump(core);
    expect(core.trusted).toBe(false);
  });

  test("ignores the commit index of a heartbeat", () => {
    const { core } = untrustedCore(1, 1, 1);
    expect(core.commitIndex).toBe(0);
  });

  test("marks its vote with its incarnation number", () => {
    const { core, incarnation } = untrustedCore(1, 1, 1);
    for (let tick = 0; tick < 100; tick++) core.tick();
    core.step(message({ type: MessageType.vote, term: 5, index: 9, logTerm: 1 }));
    const vote = pump(core).find(({ type }) => type === MessageType.voteResponse);
    expect(vote).toMatchObject({ reject: false, context: incarnation });
  });

  test("becomes leader immediately if it is the only voter", () => {
    const core = coreOf({ conf: { ...EMPTY_CONF, voters: [1] } });
    core.distrust();
    core.campaign();
    pump(core);
    expect([core.role, core.trusted]).toEqual([Role.leader, true]);
  });
});

describe("reads", () => {
  test("require a known leader, and complete only if it accepts them", () => {
    const core = coreOf();
    expect(core.readIndex(1)).toBe(false);
    core.step(message({ type: MessageType.heartbeat }));
    expect(core.readIndex(1)).toBe(true);
    core.step(message({ type: MessageType.readIndexResponse, context: 1, reject: true }));
    expect(core.ready().readStates).toEqual([]);
    core.step(message({ type: MessageType.readIndexResponse, context: 1, index: 9 }));
    expect(core.ready().readStates).toEqual([{ context: 1, index: 9 }]);
  });

  test("complete immediately on a single voter", () => {
    const core = coreOf({ conf: { ...EMPTY_CONF, voters: [1] } });
    core.campaign();
    pump(core);
    core.readIndex(5);
    expect(core.ready().readStates).toEqual([{ context: 5, index: 1 }]);
  });

  test("are dropped when the leader steps down", () => {
    const core = leaderOfThree();
    core.readIndex(5);
    pump(core);
    core.step(message({ type: MessageType.heartbeat, term: 3 }));
    core.step(message({ type: MessageType.heartbeatResponse, term: 2, round: core.round }));
    expect(core.ready().readStates).toEqual([]);
  });
});

describe("compaction", () => {
  test("accepts only applied entries, and reports the index that members need", () => {
    const core = leaderOfThree();
    core.propose(new Uint8Array(1));
    pump(core);
    expect(() => core.compact(2)).toThrow("only applied");
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 2 }));
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 1, from: 3 }));
    pump(core);
    expect(core.neededIndex()).toBe(2);
    const before = core.logBytes;
    core.compact(1);
    expect([core.firstIndex, core.logBytes < before]).toEqual([2, true]);
  });

  test("announces the index that an unresponsive member needs in heartbeats", () => {
    const core = leaderOfThree({ electionTicks: 10, heartbeatTicks: 1 });
    core.propose(new Uint8Array(1));
    pump(core);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 1, from: 3 }));
    for (let timeout = 0; timeout < 3; timeout++) {
      core.step(message({ type: MessageType.appendResponse, term: 2, index: 2 }));
      pump(core);
      for (let tick = 0; tick < 10; tick++) core.tick();
    }
    expect([core.role, core.neededIndex()]).toEqual([Role.leader, 2]);
    const told = pump(core).filter(({ type }) => type === MessageType.heartbeat);
    expect(new Set(told.map(({ index }) => index))).toEqual(new Set([2]));
    const follower = coreOf();
    expect(follower.neededIndex()).toBe(0);
    follower.step({ ...told[0]!, from: 2, to: 1, commit: 0 });
    expect(follower.neededIndex()).toBe(2);
  });

  test("reads compacted entries from the WAL files for a lagging member", () => {
    const core = leaderOfThree({ entryBytesPerMessageMax: 1 });
    for (let count = 0; count < 4; count++) core.propose(new Uint8Array(1));
    pump(core);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 5 }));
    pump(core);
    core.compact(4);
    const refused = { term: 2, from: 3, reject: true, index: 0 };
    core.step(message({ type: MessageType.appendResponse, ...refused }));
    core.step(message({ type: MessageType.appendResponse, term: 2, from: 3, index: 1 }));
    const [request] = core.ready().entriesRequests;
    expect(request).toEqual({ to: 3, from: 2, bytesMax: 4_096 });
    // The same entries are not requested twice.
    core.step(message({ type: MessageType.heartbeatResponse, term: 2, from: 3 }));
    expect(core.ready().entriesRequests).toEqual([]);
    core.supplyEntries(request!, { termBefore: 2, entries: [entry(2, 2), entry(3, 2)] });
    const ready = core.ready();
    // The entries are split into messages of the configured size.
    expect(ready.messages).toMatchObject([
      { to: 3, index: 1, logTerm: 2, entries: [{}] },
      { to: 3, index: 2, logTerm: 2, entries: [{}] },
    ]);
    // The next entries are requested before these are acknowledged.
    expect(ready.entriesRequests).toEqual([{ to: 3, from: 4, bytesMax: 4_096 }]);
    core.supplyEntries(ready.entriesRequests[0]!, { termBefore: 2, entries: [entry(4, 2)] });
    // The last entry is still in memory.
    expect(pump(core).map(({ index }) => index)).toEqual([3, 4]);
  });

  test("retains the log after a snapshot that is in transit", () => {
    const core = leaderOfThree();
    for (let count = 0; count < 4; count++) core.propose(new Uint8Array(1));
    pump(core);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 5 }));
    pump(core);
    core.compact(3);
    core.step(
      message({ type: MessageType.appendResponse, term: 2, from: 3, reject: true, index: 0 }),
    );
    const behind = { term: 2, from: 3, reject: true, index: 1, rejectHint: 0 };
    core.step(message({ type: MessageType.appendResponse, ...behind }));
    expect(core.ready().snapshotRequests).toEqual([{ to: 3, indexMin: 3 }]);
    expect(core.neededIndex()).toBe(4);
    core.reportSnapshotIndex(3, 5);
    expect(core.neededIndex()).toBe(6);
    core.reportSnapshot(3, false);
    expect(core.progress(3)).toMatchObject({ state: "probe", next: 1 });
  });
});

describe("compacted entries", () => {
  test("are not read again if they did not fit into the window", () => {
    const core = leaderOfThree({ entryBytesPerMessageMax: 1, inflightMessagesMax: 1 });
    const acknowledge = (from: number, index: number) =>
      core.step(message({ type: MessageType.appendResponse, term: 2, from, index }));
    for (let count = 0; count < 4; count++) core.propose(new Uint8Array(1));
    pump(core);
    acknowledge(2, 5);
    pump(core);
    core.compact(4);
    acknowledge(3, 1);
    const [request] = core.ready().entriesRequests;
    core.supplyEntries(request!, { termBefore: 2, entries: [2, 3, 4].map((at) => entry(at, 2)) });
    for (const index of [2, 3, 4, 5]) {
      const { messages, entriesRequests } = core.ready();
      expect(entriesRequests).toEqual([]);
      expect(messages).toMatchObject([{ to: 3, logTerm: 2, entries: [{ index }] }]);
      acknowledge(3, index);
    }
  });

  test("are requested again if they arrive while the send queue is full", () => {
    const core = leaderOfThree();
    for (let count = 0; count < 4; count++) core.propose(new Uint8Array(1));
    pump(core);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 5 }));
    pump(core);
    core.compact(4);
    core.step(message({ type: MessageType.appendResponse, term: 2, from: 3, index: 1 }));
    const [request] = core.ready().entriesRequests;
    const append = { type: MessageType.append, from: 1, to: 3, term: 2, index: 1, logTerm: 2 };
    core.reportSendQueueFull(message(append));
    core.supplyEntries(request!, { termBefore: 2, entries: [entry(2, 2)] });
    expect([core.ready().messages, core.progress(3)?.next]).toEqual([[], 2]);
    core.step(message({ type: MessageType.heartbeatResponse, term: 2, from: 3 }));
    expect(core.ready().entriesRequests).toEqual([request]);
  });

  test("are replaced by a snapshot if the WAL files no longer have them", () => {
    const core = leaderOfThree();
    for (let count = 0; count < 4; count++) core.propose(new Uint8Array(1));
    pump(core);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 5 }));
    pump(core);
    core.compact(4);
    core.step(message({ type: MessageType.appendResponse, term: 2, from: 3, index: 1 }));
    const [request] = core.ready().entriesRequests;
    core.supplyEntries(request!, null);
    expect(core.ready().snapshotRequests).toEqual([{ to: 3, indexMin: 4 }]);
    // A late result is ignored.
    core.supplyEntries(request!, { termBefore: 2, entries: [entry(2, 2)] });
    expect([core.ready().messages, core.progress(3)!.state]).toEqual([[], "snapshot"]);
  });
});

describe("a leadership transfer", () => {
  test("sends TimeoutNow only once the target has the whole log", () => {
    const core = leaderOfThree();
    core.propose(new Uint8Array(1));
    pump(core);
    expect(core.transferLeadership(3)).toBe(true);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 1, from: 3 }));
    const early = pump(core).map(({ type }) => type);
    expect([early.includes(MessageType.timeoutNow), core.timeoutNowSent]).toEqual([false, false]);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 2, from: 3 }));
    const late = pump(core).map(({ type }) => type);
    expect([late.includes(MessageType.timeoutNow), core.timeoutNowSent]).toEqual([true, true]);
    expect([core.propose(new Uint8Array(1)), core.proposalRejection(1)]).toEqual([
      0,
      "transferring",
    ]);
  });
});

describe("membership changes", () => {
  test("are accepted only by the leader, one at a time", () => {
    const core = leaderOfThree();
    const change = { steps: [{ action: "addLearner", id: 4 }] } as const;
    expect(core.proposeConf(change)).toEqual({ kind: "proposed", index: 2 });
    expect(core.proposeConf(change)).toMatchObject({ kind: "refused", reason: "confInFlight" });
    expect(coreOf().proposeConf(change)).toMatchObject({ reason: "notLeader" });
  });

  test("are rejected until the leader's no-op entry is applied", () => {
    const core = coreOf({}, { preVote: false });
    core.campaign();
    pump(core);
    core.step(message({ type: MessageType.voteResponse, term: 2 }));
    pump(core);
    const change = { steps: [{ action: "addLearner", id: 4 }] } as const;
    expect(core.proposeConf(change)).toMatchObject({ reason: "confInFlight" });
  });

  test("are rejected if the context is too long", () => {
    const core = leaderOfThree();
    const context = new Uint8Array((1 << 20) + 1);
    const outcome = core.proposeConf({ steps: [{ action: "addVoter", id: 4 }], context });
    expect(outcome).toMatchObject({ kind: "refused", reason: "confInvalid" });
  });

  test("are applied only after their commit index is on disk", () => {
    const core = leaderOfThree();
    core.proposeConf({ steps: [{ action: "addLearner", id: 4 }] });
    const first = core.ready();
    core.persisted(first.write);
    core.step(message({ type: MessageType.appendResponse, term: 2, index: 2 }));
    const second = core.ready();
    expect([second.committed.length, second.hardState?.commit, second.mustSync]).toEqual([
      0,
      2,
      true,
    ]);
    core.persisted(second.write);
    expect(core.ready().committed.map(({ index }) => index)).toEqual([2]);
    expect(core.conf.learners).toEqual([]);
    expect(core.confSettled()).toBe(false);
    core.applied(2);
    expect(core.conf.learners).toEqual([4]);
    expect(core.confSettled()).toBe(false);
    core.step(message({ type: MessageType.heartbeatResponse, term: 2, commit: 2 }));
    expect(core.confSettled()).toBe(true);
  });

  test("each wait for their commit index if a follower has two of them", () => {
    const core = coreOf();
    const changes = [1, 2].map((index) => entry(index, 1, { ...THREE, learners: [3 + index] }));
    core.step(message({ type: MessageType.append, term: 1, entries: changes, commit: 1 }));
    const { write } = core.ready();
    core.step(message({ type: MessageType.heartbeat, term: 1, commit: 2 }));
    core.persisted(write);
    const second = core.ready();
    expect(second.committed.map(({ index }) => index)).toEqual([1]);
    core.persisted(second.write);
    core.applied(1);
    pump(core);
    expect(core.conf.learners).toEqual([5]);
    core.step(message({ type: MessageType.heartbeat, term: 1, commit: 2 }));
    expect(pump(core).map(({ commit }) => commit)).toEqual([2]);
  });

  test("sync the commit index of the second one while the first is not applied yet", () => {
    const core = coreOf();
    const changes = [1, 2].map((index) => entry(index, 1, { ...THREE, learners: [3 + index] }));
    core.step(message({ type: MessageType.append, term: 1, entries: changes, commit: 1 }));
    core.persisted(core.ready().write);
    const next = { index: 2, logTerm: 1, entries: [entry(3, 1)], commit: 2 };
    core.step(message({ type: MessageType.append, term: 1, ...next }));
    expect(core.ready()).toMatchObject({ mustSync: true, hardState: { commit: 2 } });
  });
});
