// Interrupts every operation in every way, and then runs another client's operation. Its reply and
// its writes must be the same as without the interruption.
import { afterAll, assert, beforeAll, describe, expect, test, vi } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { leaderRequests } from "../../commands/internal/leader-requests.ts";
import { visitSlotsOfEncoded } from "../../commands/internal/operation-keys.ts";
import { operationCommandId } from "../../commands/internal/operation.ts";
import { isScripted } from "../../commands/internal/script.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { sampleData } from "../../commands/testing/sample-commands.ts";
import { loadScripts, scriptEngine } from "../../lua/loaded-engine.ts";
import { RespWriter } from "../../resp/writer.ts";
import { CORRUPT_VALUE_ERROR, corruptValue, unlessCorrupt } from "../../storage/disk/value-log.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { ChangeWriter } from "../changefeed/change-format.ts";
import { ChangeRecorder } from "../changefeed/change-recorder.ts";
import { Batch, LOGGED } from "../operations/batch.ts";
import { ScriptRunner } from "../scripts/script-runner.ts";
import { noServices } from "../scripts/script-services.ts";
import { SpeculativeState } from "../scripts/speculative-state.ts";
import {
  FIRST_SAMPLE_INDEX,
  SampleClient,
  type SampleOperation,
} from "../testing/sample-operations.ts";
import { TesterTarget } from "../testing/shard-tester.ts";
import { Applier } from "./applier.ts";
import { emptyHeader } from "./entry-header.ts";
import { repeats } from "../../../test/support/scale.ts";

const [ALICE, BOB] = [new SampleClient(0, 3), new SampleClient(1, 2)];
const [OF_ALICE, OF_BOB] = [ALICE.samples(), BOB.samples()];
const HEADER = {
  ...emptyHeader(),
  semantics: LATEST_SEMANTICS,
  timeMs: 1.7e12,
  seed1: 7,
  workMax: 2 ** 20,
};
const RANDOM = { uint32: () => 7, fill() {} };

const idOf = (bytes: Uint8Array): number => operationCommandId(viewOf(bytes), 0);
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
/** Early points of interruption are all tried, and later ones at growing distances. */
const nextPoint = (point: number): number => point + 1 + Math.floor(point / 2);

function batchOf(bytes: Uint8Array, target = new TesterTarget()): Batch {
  const batch = new Batch();
  batch.addEncoded(LOGGED, bytes, viewOf(bytes), 0, bytes.length, target, 0);
  return batch;
}

/** A shard of the disk engine with the data of both clients. */
class Shard {
  readonly keyspace = new ColdKeyspace({ seed0: 1, seed1: 2 });
  readonly applier = new Applier(this.keyspace, appliedCommands);
  #accessesLeft = Infinity;
  #ticks = 0;
  readonly #cached: number[] = [];
  readonly #clock = { monotonicMs: () => this.#ticks++, wallMs: () => 0 };
  readonly #runner = new SpeculativeState(this.applier, this.#clock, RANDOM);
  readonly #scripts = new ScriptRunner(
    { clock: this.#clock, random: RANDOM, threads: null, scriptServices: noServices },
    () => Infinity,
  );

  constructor(after: readonly Uint8Array[] = [], hasPages = true) {
    const { keyspace } = this;
    keyspace.offloadsAutomatically = false;
    keyspace.log.allowsPages = () => hasPages;
    for (const line of sampleData("alice", 44)) assert.notMatch(this.apply(ALICE.call(line)), /^-/);
    for (const line of sampleData("bob", 40)) this.apply(BOB.call(line));
    keyspace.offloadAll();
    this.applier.restore(FIRST_SAMPLE_INDEX - 1, 1, HEADER.timeMs, 0);
    for (const bytes of after) this.apply(bytes);
    const { nodes } = keyspace.store;
    const cachePage = nodes.cachePage.bind(nodes);
    nodes.cachePage = (page, contents) => {
      this.#cached.push(page);
      return cachePage(page, contents);
    };
    this.#countAccesses(keyspace, "peek");
    this.#countAccesses(keyspace.store, "locate");
    this.#countAccesses(keyspace.pages!, "open");
  }

  #countAccesses(owner: object, name: string): void {
    const access = Reflect.get(owner, name) as (...args: unknown[]) => unknown;
    Reflect.set(owner, name, (...args: unknown[]) => {
      if (this.#accessesLeft-- === 0) throw corruptValue({ file: 1, offset: 0, length: 1 });
      return access.apply(owner, args);
    });
  }

  /** Empties the cache of pages, which is much faster than `offloadAll`. */
  dropPages(): void {
    const { nodes } = this.keyspace.store;
    for (const page of this.#cached.splice(0)) nodes.dropPage(page);
  }

  /** Makes one access to a key or page find corrupt data. Returns whether `run` got that far. */
  corruptAt(point: number, run: () => unknown): boolean {
    this.#accessesLeft = point;
    unlessCorrupt(run);
    const isReached = this.#accessesLeft < 0;
    this.#accessesLeft = Infinity;
    return isReached;
  }

  apply(bytes: Uint8Array): string {
    const target = new TesterTarget();
    const batch = batchOf(bytes, target);
    this.applier.apply(this.applier.appliedIndex + 1, 1, batch.seal({ ...HEADER }), batch);
    return textOf(target.writer.take());
  }

  seal(bytes: Uint8Array, limitMs = Infinity, yieldsForDisk = false) {
    const settings = {
      engine: scriptEngine()!,
      random: RANDOM,
      killed: null,
      limitMs,
      callsMsMax: 0,
      yieldsForDisk,
    };
    return this.#scripts.seal(batchOf(bytes), { ...HEADER }, this.applier, [], 1_000, settings)!;
  }

  /** Returns the entry for an operation with scripts, which has their replies and their writes. */
  entryOf(bytes: Uint8Array, limitMs = 1e6): string {
    const sealed = this.seal(bytes, limitMs);
    assert("data" in sealed);
    return textOf(sealed.data);
  }

  /** Runs operations, rolls them back, and returns their replies. */
  tryOut({ protocol }: SampleClient, operations: Uint8Array[], workMax = HEADER.workMax): string {
    if (isScripted(idOf(operations[0]!))) return this.entryOf(operations[0]!);
    const reply = new RespWriter(256);
    reply.protocol = protocol;
    this.#runner.runAt({ ...HEADER, workMax }, 1_000, [], () => {
      try {
        for (const bytes of operations) this.#runner.run(bytes, viewOf(bytes), 0, reply);
      } finally {
        // The dry run of an entry continues with its next operation.
        assert.deepEqual(
          [this.keyspace.nowMs, this.#runner.context.remoteSession],
          [HEADER.timeMs, 0],
        );
      }
    });
    return textOf(reply.take());
  }

  /** Returns Bob's reply, followed by the new values of the keys. */
  outcomeOf({ bytes, after }: SampleOperation): string {
    if (after !== undefined) {
      const own = new Shard(after);
      return own.apply(bytes) + own.keyspace.digest(true);
    }
    const operations = [bytes];
    if (appliedCommands.byId(idOf(bytes))!.flags.includes("write")) {
      visitSlotsOfEncoded(
        bytes,
        viewOf(bytes),
        0,
        (_slot, at, length) =>
          operations.push(BOB.call(`dump ${textOf(bytes.subarray(at, at + length))}`)) > 0,
      );
    }
    return this.tryOut(BOB, operations);
  }
}

let shard: Shard;
let digest: string;
let expected: string[];

beforeAll(async () => {
  changeLimits({ pagedValueBytesMin: 1_500, pageBytesMax: 1_000 });
  await loadScripts();
  shard = new Shard();
  digest = shard.keyspace.digest(true);
  expected = OF_BOB.map((sample) => shard.outcomeOf(sample));
});
afterAll(() => changeLimits({}));

test("every operation that a replica can apply has a sample", () => {
  const ids = new Set(OF_ALICE.map(({ bytes }) => idOf(bytes)));
  expect(appliedCommands.all.filter(({ id }) => !ids.has(id)).map(({ name }) => name)).toEqual(
    leaderRequests.map(({ name }) => name),
  );
});

test("the samples are valid, and the collections have pages", () => {
  const failed = OF_BOB.flatMap(({ title }, at) => (/^-|-ERR/.test(expected[at]!) ? [title] : []));
  // These two need the current fencing token and an LFU policy.
  expect(failed).toEqual(["kv.fence lock 1", "object freq h"]);
  expect(expected[OF_BOB.findIndex(({ title }) => title === "run-part")]).toMatch(/^:1\r/);
  const isPaged = (key: string) => shard.keyspace.pages!.isPaged(1, viewOf(Buffer.from(key)), 0, 1);
  expect("l h s z g x j".split(" ").filter((key) => !isPaged(key))).toEqual([]);
});

/** Each runs Alice's operation up to a point, and returns whether it was interrupted. */
const INTERRUPTIONS: Record<
  string,
  (bytes: Uint8Array, point: number) => boolean | Promise<boolean>
> = {
  async "a cold page"(bytes, point) {
    // Each attempt loads a page, so the next one gets further.
    if (point === 0) shard.dropPages();
    const result = isScripted(idOf(bytes))
      ? shard.seal(bytes, 1e6, true)
      : {
          arrival: shard.keyspace.pages!.attempt({ waits: true, leavesMax: Infinity }, () =>
            shard.tryOut(ALICE, [bytes]),
          ),
        };
    const arrival = "arrival" in result ? result.arrival : null;
    await arrival;
    return arrival !== null;
  },
  "corrupt data": (bytes, point) => shard.corruptAt(point, () => shard.tryOut(ALICE, [bytes])),
  "the limit of a dry run or script"(bytes, point) {
    if (isScripted(idOf(bytes))) return shard.entryOf(bytes, point).includes("ran for longer");
    let reply: string | null = null;
    void shard.keyspace.pages!.attempt({ waits: false, leavesMax: point }, () => {
      reply = shard.tryOut(ALICE, [bytes]);
    });
    return reply === null;
  },
  "command-work-max": (bytes, point) =>
    shard.tryOut(ALICE, [bytes], point ** 2).includes("command-work-max"),
};

test.each(Object.entries(INTERRUPTIONS))("no state survives %s", async (_name, interrupt) => {
  const interrupted = new Set<number>();
  for (const [at, { title, bytes, after }] of OF_ALICE.entries()) {
    if (after !== undefined) continue;
    // Adjacent samples share the most state.
    for (const next of [at, at + 1, ...repeats(Math.max(0, at - 1))]) {
      for (let point = 0; await interrupt(bytes, point); point = nextPoint(point)) {
        assert(point < 1e30, `${title} ends`);
        interrupted.add(at);
        const other = OF_BOB[next]!;
        assert.equal(
          shard.outcomeOf(other),
          expected[next],
          `${other.title} after ${title} at ${point}`,
        );
      }
      if (!interrupted.has(at)) break;
    }
  }
  expect(interrupted.size).toBeGreaterThan(20);
  checkStore(shard.keyspace.store);
  expect(shard.keyspace.digest(true)).toBe(digest);
});

describe("after corrupt data has stopped a state machine", () => {
  test("in a step that has no dry run, other shards are unaffected", () => {
    let interruptions = 0;
    for (const [at, { title, bytes, after }] of OF_ALICE.entries()) {
      for (let point = 0, isReached = after !== undefined; isReached; point = 8 * point + 2) {
        const stopped = new Shard(after);
        isReached = stopped.corruptAt(point, () => stopped.apply(bytes));
        assert.equal(shard.outcomeOf(OF_BOB[at]!), expected[at], title);
        if (isReached) interruptions++;
      }
    }
    expect(interruptions).toBeGreaterThan(0);
  });

  test.each([
    ["del a b", 1],
    ["spop s 30", 3],
  ])("in %s, the change feed of its successor has no trace of that", (line, point) => {
    const [stopped, successor, out] = [new Shard(), new Shard(), new ChangeWriter()];
    const recorder = new ChangeRecorder(out);
    const sink = { makeDurable: async () => {}, beginEntry: () => recorder, endEntry() {} };
    stopped.applier.changes = successor.applier.changes = sink;
    expect(stopped.corruptAt(point, () => stopped.apply(ALICE.call(line)))).toBe(true);
    out.count = out.buffer.length = 0;
    successor.apply(BOB.call("set new v"));
    expect(out.count).toBe(1);
  });
});

test("a cross-shard commit that stops within a collection does not affect the next", () => {
  const own = new Shard();
  const at = OF_ALICE.findIndex(({ title }) => title === "commit-txn of lpop l 9");
  const { pager } = own.keyspace.store.residency!;
  const enter = pager.enter.bind(pager);
  const spy = vi.spyOn(pager, "enter").mockImplementation((leaf, tree) => {
    if (enter(leaf, tree)) return true;
    throw new Error("stopped at a new leaf");
  });
  expect(() => own.tryOut(ALICE, [OF_ALICE[at]!.bytes])).toThrow("stopped at a new leaf");
  spy.mockRestore();
  expect(own.outcomeOf(OF_BOB[at]!)).toBe(expected[at]);
});

test("a script that meets a corrupt derived key in a shard without pages has no effect", () => {
  const plain = new Shard([], false);
  const script = ALICE.script("sort ints by w* alpha store destination");
  let entry = "";
  expect(plain.corruptAt(9, () => (entry = plain.entryOf(script)))).toBe(true);
  expect(entry).toContain(CORRUPT_VALUE_ERROR);
  expect(entry).not.toContain("destination");
});
