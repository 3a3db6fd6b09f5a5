// Tests that the leader's speculative run matches exactly what replicas do with its entries. Random
// batches run both ways, and their replies and states are compared.
import { afterEach, describe, expect, test, vi } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../../commands/command.ts";
import { atomicExecCommand, scriptedIf } from "../../commands/internal/applied-commands.ts";
import { commitArguments, commitTxnCommand } from "../../commands/internal/txn-commit.ts";
import { endSessionsArguments, endSessionsCommand } from "../../commands/internal/end-sessions.ts";
import { type TxnPart, NO_FLAGS, coordinatorTxnId } from "../../commands/internal/txn-format.ts";
import {
  abortTxnArguments,
  abortTxnCommand,
  prepareArguments,
  prepareTxnCommand,
  readPreparedKeys,
  finalizeArguments,
  finalizeTxnCommand,
} from "../../commands/internal/txn-steps.ts";
import { STAMP_BYTES, stampedOnceCommand } from "../../commands/internal/once.ts";
import {
  encodedOperation,
  encodeWithOrigin,
  OperationBuffer,
  operationCommandId,
  type OperationOrigin,
} from "../../commands/internal/operation.ts";
import {
  isScripted,
  scriptCommand,
  ScriptFlag,
  scriptPipelineCommand,
} from "../../commands/internal/script.ts";
import { execCommand } from "../../commands/internal/transaction.ts";
import { CommandId } from "../../commands/ids.ts";
import { decisionArguments } from "../../commands/internal/txn-decision.ts";
import { lockArguments } from "../../commands/internal/txn-lock.ts";
import { packPart, partArguments } from "../../commands/internal/txn-part.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import {
  argsOf,
  encodeStep,
  encodeWatchList,
  type TestArgument,
} from "../../commands/testing/command-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import { RespWriter } from "../../resp/writer.ts";
import { lineEngine } from "../../lua/testing/line-engine.ts";
import { emptyHeader } from "../apply/entry-header.ts";
import { OperationRunner } from "../apply/operation-runner.ts";
import { SessionTable } from "../apply/session-table.ts";
import { Batch, LOGGED } from "../operations/batch.ts";
import { ShardTester, TesterTarget } from "../testing/shard-tester.ts";
import { migrateSlots, slot } from "../testing/migration-scenario.ts";
import { SpeculativeState } from "./speculative-state.ts";
import { ScriptRunner } from "./script-runner.ts";
import { noServices } from "./script-services.ts";
import { changesSlots } from "../../commands/internal/proposal-checks.ts";

const OWN = ["a", "b"];
const OWN_AND_SET = [...OWN, "set"];
const FETCHED = "lent";
/** A key of the participant shard that is never fetched, so a script that uses it is aborted. */
const UNDECLARED = "far";
const COMMANDS = [
  "set KEY 1",
  "set KEY 2 px 30",
  "incr KEY",
  "del KEY",
  "sadd set 1 2 3 4 5 6 7 8",
  "spop set",
  "hincrbyfloat KEY f 1.5",
  "hgetall KEY",
  "get KEY",
  "rename KEY KEY",
  "incrby KEY much",
];

const encoded = (command: DataCommand, words: readonly TestArgument[], database = 0): Uint8Array =>
  encodedOperation(command.id, database, argsOf(words));
const holdsScript = (operation: Uint8Array): boolean =>
  isScripted(operationCommandId(viewOf(operation), 0));
const scriptOf = (lines: readonly string[], database = 0, flags = ""): Uint8Array =>
  encoded(scriptCommand, ["", `${flags}:`, lines.join("\n"), 0], database);
const atomicScript = (...lines: string[]): Uint8Array => scriptOf(lines, 0, ScriptFlag.isAtomic);
const stepOf = (line: string): Uint8Array => encodeStep(line.split(" "));
const atomicOf = (...steps: readonly (string | Uint8Array)[]): Uint8Array =>
  encoded(atomicExecCommand, [
    encodeWatchList([]),
    ...steps.map((step) => (typeof step === "string" ? stepOf(step) : step)),
  ]);

function onceOf(token: string, operation: Uint8Array, protocol = 2): Uint8Array {
  const stamp = Buffer.alloc(STAMP_BYTES, 1);
  stamp[STAMP_BYTES - 1] = protocol;
  return encoded(scriptedIf(holdsScript(operation), stampedOnceCommand), [token, stamp, operation]);
}

/**
 * Generates operations of all kinds. It uses few keys, tokens and sequence numbers, to get
 * duplicates.
 */
class OperationGenerator {
  /** Increases with each round, so that IDs derived from it are new. */
  round = 0;
  readonly #random: SimRandom;
  readonly #lent: TxnPart;

  constructor(random: SimRandom, lent: TxnPart) {
    this.#random = random;
    this.#lent = lent;
  }

  below(count: number): number {
    return this.#random.uint32() % count;
  }

  several<Item>(most: number, make: () => Item): Item[] {
    return Array.from({ length: 1 + this.below(most) }, make);
  }

  any(): Uint8Array {
    const kind = this.below(15);
    if (kind > 12) return this.#stepWithCommands();
    if (kind < 6) return this.#withOrigin(this.#ofClient(OWN));
    if (kind < 9) return this.#borrow();
    if (kind === 9) {
      const scripts = this.several(3, () => this.#script(OWN));
      return this.#withOrigin(encoded(scriptPipelineCommand, scripts));
    }
    if (kind === 12) {
      // This step belongs to a transaction that has ended, so its time has no effect.
      const timeMs = this.#lent.timeMs + 45 * this.round + this.below(200);
      const loan = { ...coordinatorTxnId(3, 1, 1), below: 0 };
      return encodedOperation(
        finalizeTxnCommand.id,
        0,
        finalizeArguments(loan, timeMs, Buffer.alloc(0)),
      );
    }
    if (kind === 10) {
      return encodedOperation(abortTxnCommand.id, 0, abortTxnArguments(this.#loan(), 1));
    }
    const session = this.#session();
    return encodedOperation(
      endSessionsCommand.id,
      0,
      endSessionsArguments([[session, session]], []),
    );
  }

  /** Returns a step of a transaction that logs commands. Those on slots have no effect. */
  #stepWithCommands(): Uint8Array {
    const txn = { ...coordinatorTxnId(2, 1, this.#recent()), below: 0 };
    const timeMs = this.#lent.timeMs + 45 * this.round + this.below(60);
    const pinned = { timeMs, workMax: Infinity, semantics: LATEST_SEMANTICS };
    const writes = [{ operation: stepOf("incr a"), seed: 1 }];
    const changes = packPart({ ...pinned, lockNumber: 1, lockIndex: 1, checksum: 0 }, writes);
    const requests = [{ requestId: this.#loan(), reply: Buffer.from(":1\r\n") }];
    const token = [`token${this.#recent()}`, Buffer.alloc(STAMP_BYTES, 1).fill(2, STAMP_BYTES - 1)];
    const steps = [
      [CommandId.lockTxn, lockArguments(txn, [slot(FETCHED)], NO_FLAGS)],
      [CommandId.commitParts, decisionArguments(txn, timeMs, [{ shard: 1, changes }], requests)],
      [CommandId.runPart, partArguments(txn, timeMs, changes)],
      [CommandId.findToken, argsOf(token)],
      [CommandId.storeToken, argsOf([...token, "+OK\r\n"])],
    ] as const;
    const [id, args] = steps[this.below(steps.length)]!;
    return encodedOperation(id, 0, args);
  }

  #ofClient(keys: readonly string[]): Uint8Array {
    const inner = this.below(3) === 0 ? this.#transaction(keys) : this.#step(keys);
    return this.below(3) === 0 ? onceOf(`token${this.#recent()}`, inner, 2 + this.below(2)) : inner;
  }

  #step(keys: readonly string[]): Uint8Array {
    if (this.below(2) === 0) return this.#script(keys);
    return encodeStep([this.below(2), ...this.#line(keys).split(" ")]);
  }

  #line(keys: readonly string[]): string {
    const line = COMMANDS[this.below(COMMANDS.length)]!;
    return line.replaceAll("KEY", () => keys[this.below(keys.length)]!);
  }

  #script(keys: readonly string[]): Uint8Array {
    const lines = this.several(3, () => this.#line(this.below(15) === 0 ? [UNDECLARED] : keys));
    return scriptOf(lines, this.below(2), this.below(2) === 0 ? ScriptFlag.isAtomic : "");
  }

  #transaction(keys: readonly string[]): Uint8Array {
    const steps = this.several(3, () => this.#step(keys));
    const key = Buffer.from(keys[this.below(keys.length)]!);
    const missing = { database: 0, present: false, index: 2 ** 40, position: 0, key };
    const watched = encodeWatchList(this.below(2) === 0 ? [missing] : []);
    const plain = scriptedIf(steps.some(holdsScript), execCommand);
    return encoded(this.below(2) === 0 ? atomicExecCommand : plain, [watched, ...steps]);
  }

  #borrow(): Uint8Array {
    let operation = this.#ofClient([...OWN, FETCHED]);
    while (holdsScript(operation)) operation = this.#ofClient([...OWN, FETCHED]);
    const system = [0, 1, 2].map((ahead) => Buffer.from(`token${this.round + ahead}`));
    const borrowing = {
      requestId: this.#loan(),
      txnId: null,
      flags: { ...NO_FLAGS, isRejected: this.below(10) === 0 },
      protocol: 2 + this.below(2),
      own: { keys: OWN_AND_SET.map((key) => Buffer.from(key)), system },
      parts: [{ ...this.#lent, timeMs: this.#lent.timeMs + 45 * this.round + this.below(60) }],
    };
    return encodedOperation(commitTxnCommand.id, 0, commitArguments(borrowing, operation));
  }

  #loan(): { owner: number; number: number; below: number } {
    return { owner: 1, number: this.#recent() * 3 + this.below(3), below: 0 };
  }

  #recent(): number {
    return this.round + this.below(3);
  }

  #session(): number {
    return 100 + this.#recent();
  }

  #withOrigin(operation: Uint8Array): Uint8Array {
    if (this.below(2) === 0) return operation;
    const origin: OperationOrigin = {
      session: this.#session(),
      sequence: this.below(4),
      acknowledged: this.below(2),
      protocol: 2 + this.below(2),
    };
    const made = new OperationBuffer(256);
    encodeWithOrigin(made, operation, viewOf(operation), 0, operation.length, origin);
    return made.share();
  }
}

/** The result of running some entries in one of the two ways. */
interface Outcome {
  /** The replies, by entry index and position. */
  readonly replies: Record<string, string>;
  state: string;
}

/** The leader of the shard that has the `OWN` keys, with its proposed but unapplied entries. */
class Leader {
  readonly shard = new ShardTester(2);
  readonly lent: TxnPart;
  readonly #random: SimRandom;
  readonly #runner: ScriptRunner;
  #ahead: Entry[] = [];

  constructor(random: SimRandom) {
    const participant = new ShardTester(1, 500);
    migrateSlots(participant, this.shard, OWN_AND_SET.map(slot));
    participant.run(0, "set", FETCHED, "7");
    const names = { keys: [Buffer.from(FETCHED)], system: [] };
    const args = prepareArguments({ owner: 9, number: 1, below: 0 }, 2, names);
    const reply = Buffer.from(participant.apply(prepareTxnCommand, args), "latin1");
    this.lent = {
      shard: 1,
      names,
      ...readPreparedKeys(reply.subarray(reply.indexOf("\n") + 1, -2)),
    };
    this.#random = random;
    const clock = { monotonicMs: () => 0, wallMs: () => 0 };
    this.#runner = new ScriptRunner(
      { clock, random, threads: null, scriptServices: noServices },
      () => Infinity,
    );
  }

  /**
   * @returns The messages of the scripts, or null if the batch must wait for the entries in flight.
   */
  propose(operations: readonly Uint8Array[]): readonly unknown[] | null {
    const [random, batch, target] = [this.#random, new Batch(), new TesterTarget()];
    for (const [sequence, bytes] of operations.entries()) {
      batch.addEncoded(LOGGED, bytes, viewOf(bytes), 0, bytes.length, target, sequence);
    }
    const index = ++this.shard.index;
    const timeMs = (this.shard.timeMs += 20);
    const [seed1, seed2] = [random.uint32(), random.uint32()];
    const header = { ...emptyHeader(), semantics: LATEST_SEMANTICS, timeMs, seed1, seed2 };
    const rules = { engine: lineEngine, random, killed: null, limitMs: 1000, callsMsMax: 0 };
    const sealed =
      batch.scripts === 0
        ? { data: batch.seal(header), messages: [] }
        : this.#runner.seal(batch, header, this.shard.leader, this.#ahead, index, rules);
    if (sealed === null) {
      this.shard.index--;
      return null;
    }
    invariant("data" in sealed, "test scripts are short enough for the event loop");
    this.#ahead.push({ index, term: 1, type: EntryType.normal, data: sealed.data });
    return sealed.messages;
  }

  /**
   * Applies the proposed entries to the leader, and to a follower that never runs speculatively.
   */
  applyAll(): void {
    for (const { index, data } of this.#ahead) {
      this.shard.leader.apply(index, 1, data, null);
      this.shard.follower.apply(index, 1, data, null);
    }
    this.#ahead = [];
  }
}

/**
 * Runs rounds of entries both ways, and returns the results of the first round that differs, if
 * any.
 *
 * @param fault Is applied to the speculative state before each operation.
 */
function firstDifference(
  seed: number,
  rounds: number,
  fault?: (working: OperationRunner) => void,
): [Outcome, Outcome] | null {
  const random = new SimRandom(seed);
  const leader = new Leader(random);
  const operations = new OperationGenerator(random, leader.lent);
  const { keyspace } = leader.shard.leader;
  let outcome: Outcome = { replies: {}, state: "" };
  const writer = new RespWriter(256);
  const { prototype } = OperationRunner;
  vi.spyOn(prototype, "mayRunSeries").mockReturnValue(false);
  vi.spyOn(prototype, "run").mockImplementation(function (this: OperationRunner, data, view, at) {
    const { context } = this;
    const place = `${context.index}/${context.position}`;
    if (context.keyspace.store.isTentative) fault?.(this);
    const next = runOperation.call(this, data, view, at, writer);
    const reply = writer.take().toString("latin1");
    // The speculative run skips these steps, and its replies to them are never used.
    const isPassedOver = changesSlots(operationCommandId(view, at));
    if (context.keyspace === keyspace && !isPassedOver) outcome.replies[place] = reply;
    return next;
  });
  const rollback = keyspace.rollback.bind(keyspace);
  let isLast = false;
  let compared = 0;
  keyspace.rollback = () => {
    if (isLast) outcome.state = `${keyspace.digest(true)} ${keyspace.nowMs}`;
    rollback();
  };
  for (; operations.round < rounds; operations.round++) {
    isLast = false;
    const batches = operations.several(3, () => operations.several(6, () => operations.any()));
    for (const batch of batches.slice(1)) leader.propose(batch);
    isLast = true;
    const speculated = (outcome = { replies: {}, state: "" });
    // End with a script, because operations after the last script do not run speculatively.
    const isSpeculated = leader.propose([...batches[0]!, scriptOf(["get a"])]) !== null;
    const applied = (outcome = { replies: {}, state: "" });
    leader.applyAll();
    applied.state = `${keyspace.digest(true)} ${keyspace.nowMs}`;
    if (!isSpeculated) continue;
    if (JSON.stringify(speculated) !== JSON.stringify(applied)) return [speculated, applied];
    compared++;
  }
  expect(compared).toBeGreaterThan(rounds / 2);
  leader.shard.check();
  return null;
}

// oxlint-disable-next-line typescript/unbound-method -- it is called with its runner
const runOperation = OperationRunner.prototype.run;

afterEach(() => {
  vi.restoreAllMocks();
});

describe("the speculative run on the leader", () => {
  test.each([1, 2, 3, 4])("matches what replicas do, seed %i", (seed) => {
    const [speculated, applied] = firstDifference(seed, 80) ?? [];
    expect(speculated).toEqual(applied);
  });

  test("is detected to differ if it loses the session table", () => {
    const forget = (working: OperationRunner): void => {
      working.sessions = new SessionTable(new SessionTable());
    };
    expect(firstDifference(1, 60, forget)).not.toBeNull();
  });

  test("is detected to differ if it uses other random numbers", () => {
    const draw = (working: OperationRunner): void => void working.context.random32();
    expect(firstDifference(1, 60, draw)).not.toBeNull();
  });

  test("is detected to differ if it keeps undone writes", () => {
    vi.spyOn(SpeculativeState.prototype, "redo").mockReturnValue(true);
    expect(firstDifference(1, 60)).not.toBeNull();
  });
});

test("a script whose token occurs twice in a batch runs once, as later scripts see it", () => {
  const leader = new Leader(new SimRandom(1));
  const pop = onceOf("token", scriptOf(["lpop a"]));
  const check = scriptOf(["lindex a 0", "if-nil set b empty"]);
  leader.propose([encodeStep(["rpush", "a", "1", "2"]), pop, pop, check]);
  leader.applyAll();
  expect(leader.shard.run(0, "exists", "b")).toBe(":0\r\n");
});

describe("a failed atomic operation", () => {
  const FAILS = "incrby a much";
  const pipelineOf = (...scripts: Uint8Array[]) => encoded(scriptPipelineCommand, scripts);
  const plainOf = (...steps: Uint8Array[]) =>
    encoded(scriptedIf(true, execCommand), [encodeWatchList([]), ...steps]);

  test.each([
    ["a transaction", atomicOf("incr a", "pexpire a 5", "spop set", "set b 1", FAILS)],
    ["a transaction with scripts", atomicOf("incr a", scriptOf(["del set", "publish c 1"]), FAILS)],
    ["a script", atomicScript("incr a", "publish c 1", "del set", FAILS)],
    ["a script in MULTI", plainOf(stepOf("incr a"), atomicScript("del set", FAILS))],
    ["a pipelined script", pipelineOf(atomicScript("incr a", FAILS), scriptOf(["rename a b"]))],
  ])("has no effect, even for later operations: %s", (_what, operation) => {
    const leader = new Leader(new SimRandom(1));
    leader.propose([stepOf("set a 1"), stepOf("sadd set 1 2")]);
    leader.applyAll();
    const { keyspace } = leader.shard.follower;
    const before = keyspace.digest(true);
    const check = scriptOf(["set b other nx", "del b"]);
    expect(leader.propose([operation, atomicOf("spop set", FAILS)])).toEqual([]);
    leader.applyAll();
    expect(keyspace.digest(true)).toBe(before);
    leader.propose([operation, check, scriptOf(["srandmember set", "if-nil set b gone"])]);
    leader.applyAll();
    expect(leader.shard.run(0, "mget", "a", "b")).toBe("*2\r\n$1\r\n1\r\n$-1\r\n");
    leader.shard.check();
  });

  test("keeps the earlier scripts of its pipeline, and their messages", () => {
    const leader = new Leader(new SimRandom(1));
    const first = scriptOf(["incr a", "publish c kept"]);
    const second = atomicScript("incr a", "publish c dropped", FAILS);
    expect(leader.propose([pipelineOf(first, second)])).toHaveLength(1);
    leader.applyAll();
    expect(leader.shard.run(0, "get", "a")).toBe("$1\r\n1\r\n");
  });

  test("never runs again with the same token, even if it would then succeed", () => {
    const leader = new Leader(new SimRandom(1));
    const write = onceOf("token", atomicOf("set b 1", "incr a"));
    leader.propose([stepOf("set a text"), write, stepOf("set a 1"), write]);
    leader.propose([write]);
    leader.applyAll();
    expect(leader.shard.run(0, "mget", "a", "b")).toBe("*2\r\n$1\r\n1\r\n$-1\r\n");
  });
});
