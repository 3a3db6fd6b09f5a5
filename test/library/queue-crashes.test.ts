// Tests queue workers that crash or are paused while they hold jobs.
import { afterAll, beforeAll, expect, test } from "vitest";
import type { DatabaseLink } from "../../src/client/link.ts";
import { connect, type EmbeddedDatabase, type Job, open, type Queue } from "../../src/index.ts";
import { nodeClock } from "../../src/platform/system/node-clock.ts";

const POLL_OPTIONS = { timeout: 30_000, interval: 10 };
const CLAIM_MS = 600_000;
const JOBS = 8;
const POISON = 3;

let owner: EmbeddedDatabase;
let url: string;

beforeAll(async () => {
  owner = await open(":memory:", { listen: { port: 0 } });
  url = `kvorum://127.0.0.1:${owner.port}`;
});
afterAll(() => owner.close());

/** Expires the claims of all running jobs, without changing their owners or attempt counts. */
async function expireClaims(queue: Queue<number>): Promise<void> {
  for (const { id, worker } of await queue.list("running")) {
    const words = [worker!, 0, id, "IDLE", CLAIM_MS, "JUSTID"];
    await owner.command("XCLAIM", `queue:{${queue.name}}`, "workers", ...words);
  }
}

/**
 * Starts one worker after another until the queue is empty. The poison job crashes its worker
 * before the concurrent jobs finish. Returns the attempt numbers with which each job was started.
 */
async function drainQueue(
  name: string,
  tries: number,
  concurrencies: number[],
): Promise<number[][]> {
  const options = { attempts: tries, claimMs: CLAIM_MS };
  const queue = owner.queue<number>(name, options);
  const attempts = Array.from({ length: JOBS }, (): number[] => []);
  await queue.addAll(attempts.map((_, data) => ({ data })));
  const isEmpty = async (): Promise<boolean> => {
    const { waiting, running, retrying } = await queue.stats();
    return waiting + running + retrying === 0;
  };
  for (let start = 0; !(await isEmpty()); start++) {
    const db = await connect(url);
    let hasCrashed = false;
    const handle = async ({ data, attempt }: Job<number>): Promise<void> => {
      attempts[data]!.push(attempt);
      hasCrashed ||= data === POISON;
      await Promise.resolve();
      if (hasCrashed) await new Promise(() => {});
    };
    const concurrency = concurrencies[start] ?? concurrencies.at(-1)!;
    db.queue<number>(name, options).work(handle, { concurrency });
    await expect.poll(async () => hasCrashed || (await isEmpty()), POLL_OPTIONS).toBe(true);
    // Closing a worker releases the jobs that it has not started. A crash would not, so restore
    // their claims.
    const held = (await owner.command(
      "XPENDING",
      `queue:{${name}}`,
      "workers",
      "-",
      "+",
      JOBS,
    )) as [string, string, number, number][];
    await db.close();
    for (const [id, worker, , count] of held) {
      const words = [worker, 0, id, "RETRYCOUNT", count, "JUSTID"];
      await owner.command("XCLAIM", `queue:{${name}}`, "workers", ...words);
    }
    await expireClaims(queue);
  }
  const reason = expect.stringContaining("worker died");
  const runs = attempts[POISON]!.length;
  expect(await queue.list("failed")).toMatchObject([{ data: POISON, reason, tries: runs }]);
  return attempts;
}

test.each([
  { tries: 5, concurrencies: [JOBS], poison: [1, 2, 3, 4, 5], healthy: [1, 2, 3] },
  { tries: 2, concurrencies: [JOBS], poison: [1, 2], healthy: [1, 2] },
  { tries: 1, concurrencies: [JOBS], poison: [1, 2], healthy: [1, 2] },
  { tries: 1, concurrencies: [JOBS, 1], poison: [1, 2], healthy: [1, 2] },
  { tries: 1, concurrencies: [1], poison: [1], healthy: [1] },
])(
  "only the job that crashes its worker fails: $tries tries, concurrency $concurrencies",
  async ({ tries, concurrencies, poison, healthy }) => {
    const attempts = await drainQueue(
      `poison ${tries} ${concurrencies.join()}`,
      tries,
      concurrencies,
    );
    expect(attempts).toEqual(attempts.map((_, data) => (data === POISON ? poison : healthy)));
  },
);

test("a job that must run alone waits for running jobs, and reports the crash", async () => {
  const queue = owner.queue<number>("alone", { attempts: 2, claimMs: CLAIM_MS });
  const [suspect] = await queue.addAll([{ data: 0 }, { data: 1 }]);
  const key = "queue:{alone}";
  await owner.command("XREADGROUP", "GROUP", "workers", "dead", "COUNT", 1, "STREAMS", key, ">");
  await expireClaims(queue);
  await using jobs = queue.work({ concurrency: 5 });
  const [one, other] = [jobs[Symbol.asyncIterator](), jobs[Symbol.asyncIterator]()];
  expect((await one.next()).value!.data).toBe(1);
  const second = other.next();
  await queue.add(2);
  const waiting = { tries: 1, reason: expect.stringContaining("worker died") };
  expect(await queue.get(suspect!)).toMatchObject(waiting);
  const third = one.next();
  expect((await second).value).toMatchObject({ data: 0, attempt: 2 });
  expect(await queue.stats()).toMatchObject({ running: 1, waiting: 1 });
  const end = other.next();
  expect((await third).value!.data).toBe(2);
  await Promise.all([end, one.next(), jobs.stop()]);
});

test.each(["monotonicMs", "wallMs"] as const)(
  "a worker does not start a job that it lost during a pause that %s shows",
  async (clock) => {
    await using db = await connect(url);
    const name = `paused ${clock}`;
    const queue = owner.queue<number>(name, { claimMs: CLAIM_MS });
    const [lost] = await queue.addAll([{ data: 0 }, { data: 1 }]);
    const link: DatabaseLink = db.link.unordered;
    const openSession = link.session.bind(link);
    let pausedMs = 0;
    /**
     * Simulates a pause after the server has replied to a fetch, and before the worker reads the
     * reply.
     */
    const pause = async <T>(replies: T): Promise<T> => {
      await owner.command("XACKDEL", `queue:{${name}}`, "workers", "IDS", 1, lost!);
      pausedMs = 2 * CLAIM_MS;
      return replies;
    };
    const session: DatabaseLink["session"] = async () => {
      const real = await openSession();
      return { ...real, callAll: (...args) => real.callAll(...args).then(pause) };
    };
    const skipping = { ...nodeClock, [clock]: () => nodeClock[clock]() + pausedMs };
    Object.assign(link, { session, clock: skipping });
    const begun: number[][] = [];
    const handle = ({ data, attempt }: Job<number>): number => begun.push([data, attempt]);
    const remote = db.queue<number>(name, { claimMs: CLAIM_MS });
    await using _worker = remote.work(handle, { concurrency: 2 });
    await expect.poll(() => queue.stats(), POLL_OPTIONS).toMatchObject({ waiting: 0, running: 0 });
    expect(begun).toEqual([[1, 1]]);
  },
);
