// Tests the library's job queues, embedded and over a socket, with workers that fail, stop, lose
// their connection or are killed.
import { once } from "node:events";
import { Readable } from "node:stream";
import { getEventListeners } from "node:events";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import {
  type AddResult,
  connect,
  type Database,
  type EmbeddedDatabase,
  type Job,
  type JobState,
  open,
  type Queue,
  type QueueOptions,
} from "../../src/index.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";

const POLL_OPTIONS = { timeout: 30_000, interval: 10 };
const NONE = { waiting: 0, delayed: 0, running: 0, retrying: 0, failed: 0 };
const lab = new Lab();

afterEach(() => changeLimits({}));
afterAll(() => lab.close());

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const fill = (queue: Queue<number>, count: number): Promise<string[]> =>
  queue.addAll(numbers(count).map((data) => ({ data })));
const expectStats = async (queue: Queue<number>, stats: object): Promise<void> => {
  await expect.poll(() => queue.stats(), POLL_OPTIONS).toMatchObject({ ...NONE, ...stats });
};
const code = (expected: string): unknown => expect.objectContaining({ code: expected });

/** Returns a promise for jobs to wait on, and a function that resolves it. */
function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let resolve = (): void => {};
  const opened = new Promise<void>((given) => {
    resolve = given;
  });
  return { opened, open: resolve };
}

async function blocked(db: Database): Promise<number> {
  return Number(/blocked_clients:(\d+)/.exec(String(await db.command("INFO", "clients")))![1]);
}

describe.each([
  ["open()", 1],
  ["connect()", 3],
])("%s, %i shards", (kind, shards) => {
  let owner: EmbeddedDatabase;
  let db: Database;
  let made = 0;
  const fresh = (options: QueueOptions = {}): Queue<number> => db.queue(`q${made++}`, options);

  beforeAll(async () => {
    owner = await open(":memory:", { listen: { port: 0 } });
    if (shards > 1) await ensureShards(owner.port!, shards);
    db = kind === "open()" ? owner : await connect(`kvorum://127.0.0.1:${owner.port}`);
  });
  afterAll(async () => {
    await db.close();
    await owner.close();
  });

  test("runs each job once, with the requested concurrency", async () => {
    changeLimits({ queueBatchMax: 7 });
    const queue = fresh();
    await fill(queue, 200);
    const done: number[] = [];
    let [running, most] = [0, 0];
    const handle = async ({ data }: Job<number>): Promise<void> => {
      most = Math.max(most, ++running);
      await full.opened;
      running--;
      done.push(data);
    };
    const full = gate();
    await using _worker = queue.work(handle, { concurrency: 20 });
    await expectStats(queue, { waiting: 180, running: 20 });
    full.open();
    await expectStats(queue, {});
    expect([done, most]).toEqual([numbers(200), 20]);
  });

  test("a loop completes a job by continuing, and fails it by a throw or break", async () => {
    const queue = fresh({ attempts: 1 });
    await fill(queue, 6);
    const loop = async (body: (job: Job<number>) => unknown): Promise<void> => {
      for await (const job of queue.work({ concurrency: 4 })) if (await body(job)) break;
    };
    const throwing = loop(({ data }) => {
      if (data === 1) throw new Error("no");
    });
    await expect(throwing).rejects.toThrow("no");
    // Jobs that the loop fetched but did not start have not used up an attempt.
    await loop(({ attempt }) => attempt === 1);
    await loop((job) => job.done().then(() => true));
    const failed = await queue.list("failed");
    expect(failed.map(({ data }) => data)).toEqual([1, 2]);
    expect(failed[0]!.reason).toContain("job.done()");
    const rest: number[] = [];
    await loop((job) => rest.push(job.data) === 2 && job.done().then(() => true));
    expect(rest).toEqual([4, 5]);
    await expectStats(queue, { failed: 2 });
  });

  test("a stream that reads ahead fails, and completes no job", async () => {
    const queue = fresh({ backoffMs: 3_600_000 });
    await fill(queue, 3);
    const stream = Readable.from(queue.work(), { highWaterMark: 16 });
    stream.read();
    expect((await once(stream, "error"))[0]).toEqual(code("BAD_CALL"));
    expect(await queue.list("retrying")).toHaveLength(1);
    expect(await queue.list("waiting")).toHaveLength(2);
  });

  test("loops over one worker run concurrently, each with one job at a time", async () => {
    const queue = fresh();
    await using jobs = queue.work({ concurrency: 2 });
    const [one, other] = [jobs[Symbol.asyncIterator](), jobs[Symbol.asyncIterator]()];
    const both = Promise.all([one.next(), other.next()]);
    await expect(one.next()).rejects.toEqual(code("BAD_CALL"));
    await fill(queue, 2);
    expect((await both).map(({ value }) => value!.data)).toEqual([0, 1]);
    const ends = Promise.all([one.next(), other.next(), jobs.stop()]);
    expect(await ends).toMatchObject([{ done: true }, { done: true }, undefined]);
    await expectStats(queue, {});
  });

  test("keeps a failed job with its reason, for retry or removal", async () => {
    changeLimits({ queueBatchMax: 2, queueReasonLengthMax: 6 });
    const queue = fresh({ attempts: 3, backoffMs: 1 });
    await fill(queue, 6);
    const errors: unknown[] = [];
    const failing = queue.work(
      (job) => (job.data === 0 ? job.fail("never", { retry: false }) : Promise.reject(boom)),
      { concurrency: 6, onError: (error) => errors.push(error) },
    );
    const boom = new Error("broken off");
    await expectStats(queue, { failed: 6 });
    await failing.stop();
    expect(errors).toEqual(numbers(15).map(() => boom));
    const [first, second, ...rest] = await queue.list("failed");
    expect(first).toMatchObject({ data: 0, reason: "never" });
    expect(second).toMatchObject({ reason: "broken", tries: 3 });
    expect(await queue.list("failed", { after: second!.id, count: 2 })).toEqual(rest.slice(0, 2));
    expect(await queue.removeFailed([first!.id, "1-1"])).toBe(1);
    const twice = await Promise.all([1, 2].map(() => queue.retryFailed([second!.id])));
    expect(twice.toSorted((left, right) => left - right)).toEqual([0, 1]);
    expect(await queue.retryFailed("all")).toBe(4);
    await expectStats(queue, { waiting: 5 });
    const attempts: number[] = [];
    await using _worker = queue.work(({ attempt }) => attempts.push(attempt));
    await expectStats(queue, {});
    expect(attempts).toEqual([1, 1, 1, 1, 1]);
  });

  test("a key deduplicates jobs, and jobs can be canceled", async () => {
    const queue = fresh();
    const ids = await Promise.all([1, 2].map((data) => queue.add(data, { key: "a" })));
    const later = await queue.add(3, { key: "b", delayMs: 600_000 });
    expect(ids[1]).toBe(ids[0]);
    expect(await queue.addAll([{ data: 4, key: "b" }])).toEqual([later]);
    await expectStats(queue, { waiting: 1, delayed: 1 });
    expect(await queue.list("delayed")).toMatchObject([{ id: later, data: 3 }]);
    expect(await queue.list("waiting")).toMatchObject([{ id: ids[0], tries: 0 }]);
    expect(await queue.remove([ids[0]!, later, "1-1"])).toBe(2);
    await expectStats(queue, { lateMs: 0 });
  });

  test("add reports whether it added a job, and removing a job frees its key", async () => {
    const queue = fresh({ attempts: 1 });
    const add = (key: string, delayMs = 0): Promise<AddResult> =>
      queue.add(1, { key, delayMs, detailed: true });
    const first = await add("a", 600_000);
    expect([first.isAdded, await add("a")]).toEqual([true, { id: first.id, isAdded: false }]);
    const jobs = [...["b", "a", "b"].map((key) => ({ data: 2, key })), { data: 2 }];
    const results = await queue.addAll(jobs, { detailed: true });
    expect(results.map(({ isAdded }) => isAdded)).toEqual([true, false, false, true]);
    expect(await queue.remove(first.id)).toBe(1);
    expect(await add("a", -5)).toMatchObject({ isAdded: true });
    await expectStats(queue, { waiting: 3 });
    const worker = queue.work(() => Promise.reject(new Error("no")));
    await expectStats(queue, { failed: 3 });
    await worker.stop();
    expect(await add("b")).toMatchObject({ isAdded: false });
    expect(await queue.removeFailed(results[0]!.id)).toBe(1);
    expect(await add("b")).toMatchObject({ isAdded: true });
    expect(await queue.removeFailed("all")).toBe(2);
    expect(await add("a")).toMatchObject({ isAdded: true });
  });

  test("get tracks a job through all states by the ID from add", async () => {
    const queue = fresh({ attempts: 2, backoffMs: 600_000 });
    const later = await queue.add(0, { delayMs: 600_000 });
    const due = { state: "delayed", nextAttemptAtMs: Number.parseInt(later, 10) };
    expect(await queue.get(later)).toMatchObject(due);
    const id = await queue.add(1);
    expect(await queue.get(id)).toMatchObject({ id, data: 1, state: "waiting", reason: null });
    const attempt = async (end: (job: Job<number>) => Promise<void>): Promise<void> => {
      for await (const job of queue.work()) {
        expect(await queue.get(id)).toMatchObject({ state: "running", tries: job.attempt });
        await end(job);
        break;
      }
    };
    await attempt((job) => job.fail(new Error("fetch failed", { cause: new Error("refused") })));
    const retrying = await queue.get(id);
    expect(retrying).toMatchObject({
      state: "retrying",
      reason: "fetch failed; caused by: refused",
    });
    expect(Math.abs(retrying!.nextAttemptAtMs! - Date.now() - 600_000)).toBeLessThan(30_000);
    expect(await queue.list("retrying")).toEqual([retrying]);
    await db.command("XNACK", `queue:{${queue.name}}`, "workers", "FAIL", "IDS", 1, id);
    for (const [reason, tries] of [
      ["second", 2],
      ["after a retry", 1],
    ] as const) {
      await attempt((job) => job.fail(reason, { retry: false }));
      const failed = await queue.get(id);
      expect(failed).toMatchObject({ state: "failed", originalId: id, reason, tries });
      expect(await queue.get(failed!.id)).toEqual(failed);
      expect(await queue.retryFailed(id)).toBe(1);
      expect(await queue.get(id)).toMatchObject({ state: "waiting", originalId: id, data: 1 });
    }
    await attempt((job) => job.done());
    expect(await queue.get(id)).toBeUndefined();
    expect(await db.command("EXISTS", `queue:{${queue.name}}:progress`)).toBe(0);
  });

  test("remove finds a retried job by its original ID", async () => {
    const queue = fresh({ attempts: 1 });
    const ids = await fill(queue, 3);
    const worker = queue.work(() => Promise.reject(new Error("no")));
    await expectStats(queue, { failed: 3 });
    await worker.stop();
    expect(await queue.retryFailed([ids[2]!, ids[0]!])).toBe(2);
    expect(await queue.remove([ids[2]!, ids[1]!])).toBe(1);
    expect(await queue.list("waiting")).toMatchObject([{ data: 0 }]);
    expect(await queue.list("failed")).toMatchObject([{ data: 1 }]);
  });

  test("a worker survives anything that its handler throws", async () => {
    const queue = fresh({ attempts: 1 });
    const thrown = [Object.create(null), Object.assign(new Error("x"), { message: { code: 5 } })];
    await fill(queue, 3);
    await using _worker = queue.work(({ data }) => data === 2 || Promise.reject(thrown[data]));
    await expectStats(queue, { failed: 2 });
    expect((await queue.list("failed")).map(({ reason }) => reason)).toEqual(["{}", '{"code":5}']);
  });

  test("invalid prefixes and IDs are rejected", async () => {
    const queue = fresh();
    const rejected = (text: string): unknown =>
      expect.objectContaining({ code: "BAD_CALL", message: expect.stringContaining(text) });
    expect(() => db.queue("a", { prefix: "{}" })).toThrow(rejected("braces"));
    await expect(queue.get("welcome:ann")).rejects.toEqual(rejected("job ID"));
    await expect(queue.retryFailed(7 as never)).rejects.toEqual(rejected("job ID"));
    await expect(queue.remove("all")).rejects.toEqual(rejected("job ID"));
    await expectStats(queue, {});
  });

  test("pausing also stops blocked workers, and uses up no attempt", async () => {
    const queue = fresh({ attempts: 1 });
    const attempts: number[] = [];
    await using _one = queue.work(({ attempt }) => attempts.push(attempt));
    await using _other = queue.work(({ attempt }) => attempts.push(attempt));
    await expect.poll(() => blocked(owner), POLL_OPTIONS).toBe(2);
    await queue.pause();
    await queue.add(1);
    await pause(50);
    await expectStats(queue, { waiting: 1, isPaused: true });
    expect((await queue.stats()).lateMs).toBeGreaterThan(0);
    expect(await queue.list("waiting")).toMatchObject([{ data: 1, state: "waiting" }]);
    expect(await queue.list("retrying")).toEqual([]);
    expect(attempts).toEqual([]);
    await queue.resume();
    await expectStats(queue, { isPaused: false });
    expect(attempts).toEqual([1]);
  });

  test("stopping waits for running jobs and cleans up", async () => {
    const queue = fresh();
    const [id] = await fill(queue, 1);
    const stop = new AbortController();
    const end = gate();
    const handle = (job: Job<number>): Promise<void> =>
      job.progress({ at: 1 }).then(() => end.opened);
    const worker = queue.work(handle, { concurrency: 2, signal: stop.signal });
    await expect.poll(() => queue.progress(id!), POLL_OPTIONS).toEqual({ at: 1 });
    expect(await queue.list("running")).toMatchObject([{ id, tries: 1, progress: { at: 1 } }]);
    stop.abort();
    expect(await Promise.race([worker.ended, pause(30, "runs")])).toBe("runs");
    end.open();
    await worker.ended;
    expect(await queue.stats()).toMatchObject(NONE);
    expect(await queue.progress(id!)).toBeUndefined();
    expect(await db.command("XINFO", "CONSUMERS", `queue:{${queue.name}}`, "workers")).toEqual([]);
    expect(getEventListeners(stop.signal, "abort")).toEqual([]);
    await expect.poll(() => blocked(owner), POLL_OPTIONS).toBe(0);
  });

  test("XADD adds jobs, and a job with invalid JSON fails immediately", async () => {
    const queue = fresh();
    await db.command("XADD", `queue:{${queue.name}}`, "*", "data", "{");
    await db.command("XADD", `queue:{${queue.name}}`, "*", "data", "7");
    const done: number[] = [];
    await using _worker = queue.work(({ data }) => done.push(data));
    await expectStats(queue, { failed: 1 });
    expect(await queue.list("failed")).toMatchObject([{ text: "{", data: undefined }]);
    expect(await queue.removeFailed("all")).toBe(1);
    // The worker continues after the queue is deleted and created again.
    await queue.delete();
    await queue.add(8);
    await expect.poll(() => done, POLL_OPTIONS).toEqual([7, 8]);
    expect(await db.members("kvorum:queues").has(queue.name)).toBe(true);
  });

  test("rejects invalid arguments and a key of the wrong type", async () => {
    const queue = db.queue("refused");
    expect(() => db.queue("a}b")).toThrow(code("BAD_CALL"));
    expect(() => db.queue("a", { attempts: 0 })).toThrow(code("BAD_CALL"));
    expect(() => queue.work({ concurrency: Number.NaN })).toThrow(code("BAD_CALL"));
    for (const adding of [
      queue.add(undefined),
      queue.add(new Map()),
      queue.add(1, { delayMs: Number.NaN }),
    ]) {
      await expect(adding).rejects.toEqual(code("BAD_CALL"));
    }
    await db.set("queue:{refused}", "text");
    await expect(queue.work(() => {}).ended).rejects.toEqual(code("WRONGTYPE"));
  });
});

describe("on a virtual clock", () => {
  const start = (): Promise<EmbeddedDatabase> => open(":memory:", { clock: "virtual" });

  test("no job runs early, and the backoff between attempts grows", async () => {
    await using db = await start();
    const queue = db.queue<number>("q", { attempts: 4, backoffMs: 1_000, maxBackoffMs: 3_000 });
    let tries = 0;
    queue.work(() => Promise.reject(new Error(`try ${++tries}`)));
    await queue.add(1, { delayMs: 5_000 });
    for (const [before, ms] of [5_000, 1_000, 2_000, 3_000].entries()) {
      await db.advance(ms - 200);
      expect(tries).toBe(before);
      await db.advance(250);
      expect(tries).toBe(before + 1);
    }
    expect(await queue.list("failed")).toMatchObject([{ tries: 4, reason: "try 4" }]);
  });

  test("a long job keeps its claim, and is signaled when it is removed", async () => {
    changeLimits({ queueBatchMax: 2, queueWaitMs: 700 });
    await using db = await start();
    const queue = db.queue<number>("q", { claimMs: 1_000 });
    const ids = await fill(queue, 3);
    const begun: Job<number>[] = [];
    const hang = (job: Job<number>): Promise<void> => new Promise(() => void begun.push(job));
    queue.work(hang, { concurrency: 3 });
    await db.advance(100);
    queue.work(hang);
    await db.advance(5_000);
    expect(await queue.list("running")).toMatchObject(ids.map((id) => ({ id, tries: 1 })));
    await queue.remove([ids[1]!]);
    await db.advance(600);
    expect(begun.map(({ signal }) => signal.aborted)).toEqual([false, true, false]);
    expect(begun[1]!.signal.reason).toEqual(code("JOB_LOST"));
  });

  test("job keys, progress and idle worker names expire", async () => {
    changeLimits({ queueKeyMs: 1_000, queueProgressMs: 1_000, queueWorkerIdleMs: 1_000 });
    await using db = await start();
    const queue = db.queue<number>("q");
    const id = await queue.add(1, { key: "a" });
    await db.command("XGROUP", "CREATECONSUMER", "queue:{q}", "workers", "gone");
    await db.command("XREADGROUP", "GROUP", "workers", "dead", "STREAMS", "queue:{q}", ">");
    await queue.add(2);
    await db.advance(3_000);
    expect((await queue.stats()).lateMs).toBeGreaterThan(2_000);
    const startedIds: string[] = [];
    queue.work((job) =>
      job.progress(1).then(() => new Promise(() => void startedIds.push(job.id))),
    );
    await expect.poll(() => startedIds, POLL_OPTIONS).toHaveLength(1);
    const names = (await db.command("XINFO", "CONSUMERS", "queue:{q}", "workers")) as string[][];
    // Deleting the consumer "dead" would drop its pending job, so it must remain.
    expect(names.map((each) => each[1])).toContain("dead");
    expect(names.map((each) => each[1])).not.toContain("gone");
    await db.advance(1_500);
    expect(await queue.progress(startedIds[0]!)).toBeUndefined();
    expect(await queue.add(1, { key: "a" })).not.toBe(id);
  });
});

describe("worker failures", () => {
  let owner: EmbeddedDatabase;
  let url: string;

  beforeAll(async () => {
    owner = await open(":memory:", { listen: { port: 0 } });
    url = `kvorum://127.0.0.1:${owner.port}`;
  });
  afterAll(() => owner.close());

  test("the jobs of a killed process go to another worker", async () => {
    const queue = owner.queue<number>("killed", { claimMs: 500 });
    await fill(queue, 10);
    const file = join(import.meta.dirname, "queue-worker.ts");
    const program = lab.start(process.execPath, [file, url, "killed", "500", "3"]);
    await program.waitFor(/begun 2/);
    await program.kill();
    const attempts = new Map<number, number>();
    await using _worker = queue.work(({ data, attempt }) => attempts.set(data, attempt));
    await expectStats(queue, {});
    expect(numbers(10).map((data) => attempts.get(data))).toEqual([2, 2, 2, 1, 1, 1, 1, 1, 1, 1]);
  });

  test("close() abandons running jobs, and an abandoned job uses up its attempts", async () => {
    const options = { claimMs: 100, attempts: 1 };
    const db = await connect(url);
    const begun: Job<number>[] = [];
    const queue = owner.queue<number>("closed", options);
    await queue.add(1);
    const hang = (job: Job<number>): Promise<void> => new Promise(() => void begun.push(job));
    // The next worker's `claimMs` ends this claim. A short one here could expire before the start.
    const worker = db.queue<number>("closed", { ...options, claimMs: 60_000 }).work(hang);
    await expect.poll(() => begun, POLL_OPTIONS).toHaveLength(1);
    await db.close();
    await worker.ended;
    expect(begun[0]!.signal.aborted).toBe(true);
    await using _worker = queue.work(hang);
    await expectStats(queue, { failed: 1 });
  });

  test("frequent disconnects neither lose nor repeat a job", async () => {
    changeLimits({ queueOutagePauseMs: 1 });
    await using db = await connect(url);
    const queue = owner.queue<number>("broken", { claimMs: 2_000 });
    await fill(queue, 300);
    const done: number[] = [];
    const outages: unknown[] = [];
    const handle = async ({ data }: Job<number>): Promise<void> => {
      if (done.push(data) % 25 === 0) await owner.command("CLIENT", "KILL", "LADDR", url.slice(9));
    };
    const options = { concurrency: 10, onError: (error: unknown) => outages.push(error) };
    await using _worker = db.queue<number>("broken", { claimMs: 2_000 }).work(handle, options);
    await expectStats(queue, {});
    expect(done.toSorted((left, right) => left - right)).toEqual(numbers(300));
    expect(outages).not.toEqual([]);
  });

  test("a user with a key prefix can use every call of a queue with that prefix", async () => {
    const rules = ["on", ">secret", "~app:*", "+@read", "+@write", "+@transaction"];
    await owner.command("ACL", "SETUSER", "ben", ...rules);
    await using db = await connect(url.replace("//", "//ben:secret@"));
    const queue = db.queue<number>("mail", { prefix: "app:", attempts: 2, backoffMs: 1 });
    const { id } = await queue.add(1, { key: "a", detailed: true });
    const worker = queue.work(() => Promise.reject(new Error("no")));
    await expectStats(queue, { failed: 1 });
    await worker.stop();
    await queue.pause();
    expect([await queue.retryFailed(id), await queue.remove(id)]).toEqual([1, 1]);
    expect(await queue.add(1, { key: "a" })).not.toBe(id);
    expect(await owner.command("SMEMBERS", "app:kvorum:queues")).toEqual(["mail"]);
    expect(await owner.queue("mail").stats()).toMatchObject(NONE);
    await queue.delete();
    expect(await owner.command("KEYS", "app:*")).toEqual([]);
  });

  test("no reply exceeds the output limit, whatever the state of large jobs", async () => {
    changeLimits({ queueBatchBytesMax: 200_000 });
    await using node = await open(":memory:", { listen: { port: 0 } });
    await node.command("CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0");
    await using db = await connect(`kvorum://127.0.0.1:${node.port}`);
    const queue = db.queue<string>("large", { attempts: 2, backoffMs: 600_000 });
    const data = "x".repeat(100_000);
    for (const delayMs of [0, 600_000]) {
      for (const _ of numbers(30)) await queue.add(data, { delayMs });
    }
    const ids = async (state: JobState): Promise<string[]> =>
      (await queue.list(state)).map(({ originalId }) => originalId);
    await expect(db.command("XRANGE", "queue:{large}", "-", "+")).rejects.toThrow("output-buffer");
    const all = await ids("waiting");
    expect([all.length, (await ids("delayed")).length]).toEqual([30, 30]);
    const end = gate();
    const fail = (job: Job<string>): Promise<void> =>
      end.opened.then(() => job.fail("no", { retry: all.indexOf(job.id) % 2 === 0 }));
    const worker = queue.work(fail, { concurrency: 30 });
    await expect.poll(() => ids("running"), POLL_OPTIONS).toEqual(all);
    end.open();
    await worker.stop();
    expect(await ids("retrying")).toEqual(all.filter((_, at) => at % 2 === 0));
    expect((await ids("failed")).toSorted()).toEqual(
      all.filter((_, at) => at % 2 === 1).toSorted(),
    );
    expect(await queue.retryFailed("all")).toBe(15);
  });

  test("a user needs access only to the queue's keys, and no scripting", async () => {
    const rules = ["on", ">secret", "~queue:{own}*", "+@read", "+@write", "+@transaction"];
    await owner.command("ACL", "SETUSER", "ann", ...rules, "-@scripting");
    await using db = await connect(url.replace("//", "//ann:secret@"));
    const queue = db.queue<number>("own");
    await queue.add(1);
    for await (const job of queue.work()) if (await job.done().then(() => true)) break;
    await expectStats(queue, {});
    await expect(db.queue("other").work(() => {}).ended).rejects.toEqual(code("NOPERM"));
  });
});
