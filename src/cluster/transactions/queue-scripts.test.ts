// Counts the steps that the scripts of a job queue need across shards. Like those of BullMQ, they
// declare the keys of the queue, and compute the key of each job.
import { beforeAll, expect, test } from "vitest";
import type { DataCommand } from "../../commands/command.ts";
import { lockTxnCommand } from "../../commands/internal/txn-lock.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import type { Outcome } from "../../replica/outcome.ts";
import type { Args } from "../../resp/args.ts";
import { GroupHarness, type Placement } from "./testing/group-harness.ts";
import { script } from "./testing/group-mix.ts";
import type { InFlightStep } from "./testing/shard-network.ts";

const KEYS = ["id", "wait"];
const ADD = `local id = redis.call('incr', KEYS[1])
  redis.call('hset', 'job:' .. id, 'data', 1)
  return redis.call('lpush', KEYS[2], id)`;
const COUNT = "return redis.call('llen', KEYS[2])";

/** Its followers apply an entry one event loop iteration after the leader has replied. */
class QueueHarness extends GroupHarness {
  lockSteps = 0;

  constructor(placement: Placement) {
    super(1);
    this.migrate("id", 1);
    this.migrate("wait", 3);
    for (let id = 1; id <= 20; id++) this.migrate(`job:${id}`, 1);
    this.placements.fill(placement);
    for (const shard of this.shards) shard.isFollowerLagging = true;
  }

  override run(shard: number, command: DataCommand, args: Args, database = 0): Promise<Outcome> {
    if (command === lockTxnCommand) this.lockSteps++;
    return super.run(shard, command, args, database);
  }

  protected override apply(sent: InFlightStep): Uint8Array {
    this.time.soon(() => this.shards[sent.shard - 1]!.catchUp());
    return super.apply(sent);
  }

  /** Runs a script, and returns the number of its lock steps. */
  async lockStepsOf(source: string): Promise<number> {
    this.lockSteps = 0;
    await this.complete(script(source, KEYS));
    return this.lockSteps;
  }
}

beforeAll(loadScripts);

test("local followers evaluate all calls", async () => {
  const harness = new QueueHarness("follower");
  for (let job = 1; job <= 5; job++)
    expect(await harness.complete(script(ADD, KEYS))).toBe(`:${job}\r\n`);
  expect(harness.evaluations).toBe(0);
  harness.check();
});

test.each(["follower", "absent"] as const)(
  "a repeated script locks each shard once (replica: %s)",
  async (placement) => {
    const harness = new QueueHarness(placement);
    const steps: number[] = [];
    for (const source of [ADD, ADD, ADD, COUNT, ADD, ADD])
      steps.push(await harness.lockStepsOf(source));
    // After a script without undeclared keys, the next one starts with its locks again.
    expect(steps).toEqual([3, 2, 2, 2, 3, 2]);
    expect(harness.counts).toMatchObject({ commits: 6, extensions: 2, conflicts: 0 });
    harness.check();
  },
);

test("a probed script that makes no call still locks its declared keys", async () => {
  const harness = new QueueHarness("follower");
  await harness.lockStepsOf(ADD);
  expect(await harness.lockStepsOf("return 1")).toBe(2);
});

test("a script whose probe was outdated extends its locks", async () => {
  const harness = new QueueHarness("leader");
  await harness.lockStepsOf(ADD);
  harness.lockSteps = 0;
  const reply = harness.send(script(ADD, KEYS));
  while (harness.lockSteps === 0) await harness.step();
  harness.runLocally(["incr", "id"]);
  await harness.settle();
  expect(await reply).toBe(":2\r\n");
  expect(harness.runLocally(["exists", "job:2"])).toBe(":0\r\n");
  expect(harness.runLocally(["exists", "job:3"])).toBe(":1\r\n");
  expect(harness.counts.extensions).toBe(2);
  harness.check();
});

test("a probe takes its locks if a declared key keeps changing", async () => {
  const harness = new QueueHarness("absent");
  await harness.lockStepsOf(ADD);
  harness.migrate("hot", 3);
  harness.lockSteps = harness.evaluations = 0;
  const source = "return redis.call('incrby', KEYS[1], redis.call('get', KEYS[2]))";
  harness.runLocally(["incr", "hot"]);
  const reply = harness.send(script(source, ["id", "hot"]));
  while (harness.lockSteps === 0 && harness.evaluations < 20) {
    harness.runLocally(["incr", "hot"]);
    await harness.step();
  }
  await harness.settle();
  expect(await reply).toMatch(/^:\d+/u);
  expect(harness.evaluations).toBeLessThanOrEqual(6);
  harness.check();
});
