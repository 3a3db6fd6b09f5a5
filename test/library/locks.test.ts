// Tests the library's locks and rate limits.
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { defaultNodes } from "../support/sharded-mode.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
let address: string;
let db: Database;
/** A user who may run only the lock commands. */
let locker: Database;

beforeAll(async () => {
  const { port } = await KvorumServer.start(lab);
  address = `127.0.0.1:${port}`;
  db = await connect(`kvorum://${address}`);
  const rules = ["on", ">secret", "~*", "+ping", "+kv.lock", "+kv.renew", "+kv.unlock"];
  await db.command("ACL", "SETUSER", "locker", ...rules);
  locker = await connect(`kvorum://locker:secret@127.0.0.1:${port}`);
});

afterAll(async () => {
  await Promise.all([db.close(), locker.close()]);
  await lab.close();
});

test("holders exclude each other, and fencing tokens rise", async () => {
  // Start ahead of the clock, so that only the counter determines the fencing tokens.
  const ahead = Date.now() + 3_600_000;
  await db.set("lock:{both}:fence", ahead);
  let holder = await locker.lock("both");
  expect(holder.fence).toBe(ahead + 1);
  for (const next of [db, locker, db, db, locker]) {
    await expect(next.lock("both")).rejects.toMatchObject({ code: "LOCKED" });
    const waiting = next.lock("both", { waitMs: 60_000 });
    const { fence } = holder;
    await holder.release();
    holder = await waiting;
    expect(holder.fence).toBe(fence + 1);
  }
  await holder.release();
  // In a cluster, the library connects to the key's leader, which has separate command statistics.
  if (defaultNodes > 1) return;
  const calls = String(await db.command("INFO", "commandstats"));
  expect(calls).toContain("cmdstat_kv.unlock:calls=6,");
});

test("a user who may not run KV.LOCK cannot take a lock", async () => {
  await db.command("ACL", "SETUSER", "other", "on", ">secret", "~*", "+@all", "-kv.lock");
  await using other = await connect(`kvorum://other:secret@${address}`);
  await expect(other.lock("denied")).rejects.toThrow(/^NOPERM .*'kv\.lock'/);
});

test("a caller that waits longer than its TTL still gets a full lease", async () => {
  await db.command("KV.LOCK", "lock:{late}", "dead", 1100);
  const lock = await db.lock("late", { ttlMs: 1000, waitMs: 60_000 });
  expect(await db.command("KV.FENCE", "lock:{late}", lock.fence)).toBe("OK");
  expect(lock.isHeld).toBe(true);
  await lock.release();
  expect(await db.exists("lock:{late}")).toBe(0);
});

test("an aborted waiter does not acquire the lock later", async () => {
  const first = await db.lock("given up");
  const end = new AbortController();
  const second = db.lock("given up", { waitMs: 60_000, signal: end.signal });
  await expect.poll(() => db.command("INFO", "clients")).toContain("blocked_clients:1");
  end.abort(new Error("enough"));
  await expect(second).rejects.toThrow("enough");
  await expect.poll(() => db.command("INFO", "clients")).toContain("blocked_clients:0");
  await first.release();
  expect(await db.exists("lock:{given up}")).toBe(0);
});

test("waiters in one process queue locally, and only the first blocks on the node", async () => {
  const first = await db.lock("many");
  const fences = [first.fence];
  const all = Array.from({ length: 20 }, async () => {
    const lock = await db.lock("many", { waitMs: Infinity });
    fences.push(lock.fence);
    await lock.release();
  });
  await expect.poll(() => db.command("INFO", "clients")).toContain("blocked_clients:1\r");
  await first.release();
  await Promise.all(all);
  expect(fences).toEqual([...new Set(fences)].toSorted((left, right) => left - right));
});

test("a holder that blocked its event loop past the lease detects the loss", async () => {
  const first = await db.lock("blocked 1", { ttlMs: 1000 });
  const second = await db.lock("blocked 2", { ttlMs: 1000 });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1010);
  expect([first.isHeld, second.lost.aborted]).toEqual([false, true]);
  expect(first.lost.reason).toMatchObject({ code: "LOCK_LOST" });
});

test("a user who is restricted to a key prefix can lock with that prefix", async () => {
  await db.command("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all");
  await using app = await connect(`kvorum://app:secret@${address}`);
  await expect(app.lock("report")).rejects.toThrow(/^NOPERM .*"lock:\{report\}:fence"/);
  const prefix = "app:";
  const lock = await app.lock("report", { prefix });
  expect(lock).toMatchObject({ name: "report", key: "app:lock:{report}" });
  await expect(locker.lock("report", { prefix })).rejects.toMatchObject({ code: "LOCKED" });
  await (await db.lock("report")).release();
  const write = (text: string): Promise<void> =>
    app.transaction(async (tx) => {
      tx.write("KV.FENCE", lock.key, lock.fence);
      tx.set("app:report", text);
    });
  await write("in time");
  const waiting = app.lock("report", { prefix, waitMs: 60_000 });
  await lock.release();
  await using next = await waiting;
  expect(next.fence).toBeGreaterThan(lock.fence);
  await expect(write("too late")).rejects.toMatchObject({ code: "LOCK_LOST" });
  expect(await app.get("app:report")).toBe("in time");
});

test("a lock's prefix must have no braces, and its waitMs must be a number", async () => {
  await expect(db.lock("options", { prefix: "{}" })).rejects.toMatchObject({ code: "BAD_CALL" });
  await using _held = await db.lock("options");
  await expect(db.lock("options", { waitMs: NaN })).rejects.toMatchObject({ code: "BAD_CALL" });
});

test("a rate limit reports the remaining quota and when to retry", async () => {
  const limit = { count: 1, perMs: 3_600_000, burst: 3 };
  expect(await db.limit("api", { ...limit, cost: 2 })).toEqual({
    isAllowed: true,
    remaining: 1,
    retryAfterMs: 0,
    resetAfterMs: 7_200_000,
  });
  const refused = await db.limit("api", { ...limit, cost: 2 });
  expect(refused).toMatchObject({ isAllowed: false, remaining: 1 });
  expect(refused.resetAfterMs - refused.retryAfterMs).toBe(3_600_000);
  expect(await db.limit("api", { ...limit, cost: 4 })).toMatchObject({ retryAfterMs: Infinity });
  for (const wrong of [{ count: 0.5 }, { perMs: NaN }, { burst: 0 }, { cost: -1 }]) {
    await expect(db.limit("api", { ...limit, ...wrong })).rejects.toMatchObject({
      code: "BAD_CALL",
      message: expect.stringContaining(Object.keys(wrong)[0]!) as unknown,
    });
  }
});

test.runIf(defaultNodes === 1)("free locks need no connections of their own", async () => {
  await using own = await connect(`kvorum://${address}`);
  const accepted = async (): Promise<string> =>
    /total_connections_received:\d+/.exec(String(await own.command("INFO", "stats")))![0];
  const before = await accepted();
  const locks = await Promise.all(Array.from({ length: 50 }, (_, at) => own.lock(`free ${at}`)));
  await Promise.all(locks.map((lock) => lock.release()));
  await expect(own.lock("free 0").then(() => own.lock("free 0"))).rejects.toThrow("another holder");
  expect(await accepted()).toBe(before);
});
