// Checks that a program that uses the library stays alive while it awaits a reply, and exits
// automatically afterward.
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { connect, type Database, open } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();

afterAll(() => lab.close());

test("a program runs to completion, and an idle database lets it exit", async () => {
  const args = [join(import.meta.dirname, "lone-writes.ts")];
  const program = lab.start(process.execPath, args);
  expect(await program.exited).toMatchObject({ code: 0 });
  expect(program.output).toContain("the end");
});

/** Returns the number of timers that keep this process alive. */
function timers(): number {
  return process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;
}

const CALLS: readonly [string, (db: Database) => Promise<unknown>][] = [
  ["a write", (db) => db.set("a", 1)],
  ["a group of calls", (db) => Promise.all([db.set("a", 1), db.incr("a"), db.get("a")])],
  ["a transaction", (db) => db.transaction(async (tx) => tx.set("a", 2))],
  ["a batch", (db) => db.batch([["INCR", "a"]], { atomic: true })],
  ["a script", (db) => db.script("return redis.call('INCR', KEYS[1])")({ keys: ["a"], args: [] })],
  ["a blocking call", (db) => db.list("jobs").take({ waitMs: 20 })],
  ["a lock", async (db) => (await db.lock("a", { ttlMs: 1000 })).release()],
  ["close()", (db) => db.close()],
];

test.each(CALLS)("%s keeps the process alive until it completes", async (_, call) => {
  await using db = await open(":memory:", { listen: { port: 0 } });
  await using remote = await connect(`kvorum://127.0.0.1:${db.port}`);
  for (const each of [remote, db]) {
    const before = timers();
    const answer = call(each);
    // Continue after the pending promise callbacks, but before any timer or I/O.
    await new Promise<void>((resolve) => process.nextTick(resolve));
    expect(timers()).toBe(before + 1);
    await answer;
  }
});
