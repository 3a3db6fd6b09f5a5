// Tests pipelines whose commands wait for each other, which continue within one iteration.
import { expect, test } from "vitest";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

async function start() {
  const site = await ClusterFixture.of(1, { sync: "no" });
  const machine = site.fleet.serving[0]!;
  const connect = () => site.clientAt(machine);
  const send = (line: string) => site.sendTo(machine, ...line.split(" "));
  const pipeline = async (lines: readonly string[]) =>
    (await connect().callAll(lines.map((line) => line.split(" ")))).map((reply) => plain(reply));
  return { site, resp: machine.server!.resp, connect, send, pipeline };
}

test("blocking commands that find data share socket writes, and keep their order", async () => {
  const { site, resp, send, pipeline } = await start();
  const jobs = Array.from({ length: 200 }, (_, at) => `job${at}`);
  await send(`RPUSH queue ${jobs.join(" ")}`);
  const { writes } = resp.stats;
  const replies = await site.run(pipeline(jobs.map(() => "BLPOP queue 0")));
  expect(replies).toEqual(jobs.map((job) => ["queue", job]));
  expect(resp.stats.writes - writes).toBeLessThan(10);
});

test("a command that blocks delays later commands, but no earlier reply", async () => {
  const { site, resp, send, pipeline } = await start();
  await send("RPUSH queue a b");
  const { outputBytes } = resp.stats;
  const replies = pipeline([...Array(3).fill("BLPOP queue 0"), "SET done 1"]);
  await site.advance(1);
  expect(resp.stats.outputBytes - outputBytes).toBe(2 * "*2\r\n$5\r\nqueue\r\n$1\r\na\r\n".length);
  expect(await send("EXISTS done")).toBe("0");
  await send("RPUSH queue c");
  expect(await site.run(replies)).toEqual([...["a", "b", "c"].map((job) => ["queue", job]), "OK"]);
});

test("a pipeline does not overtake a client that is already blocked", async () => {
  const { site, send, pipeline } = await start();
  await send("RPUSH other a b");
  const waiting = pipeline(["BLPOP queue 0"]);
  await site.advance(10);
  const lines = ["BLPOP other 0", "BLPOP other 0", "RPUSH queue job", "BLPOP queue 0.1"];
  expect((await site.run(pipeline(lines))).slice(2)).toEqual(["1", null]);
  expect(await site.run(waiting)).toEqual([["queue", "job"]]);
});

test("clients that lose the data to an earlier one wait for more, or time out", async () => {
  const { site, resp, send, pipeline } = await start();
  await send("RPUSH queue a");
  const [first, second, third] = ["0", "0", "0.5"].map((timeout) =>
    pipeline([`BLPOP queue ${timeout}`]),
  );
  await site.advance(10);
  expect(await site.run(first!)).toEqual([["queue", "a"]]);
  expect(resp.commands.byName("blpop")!.calls).toBe(3);
  expect(resp.parts.blockedCount).toBe(2);
  await send("RPUSH queue b");
  expect(await site.run(second!)).toEqual([["queue", "b"]]);
  expect(await site.run(third!)).toEqual([null]);
  expect(resp.backend.signals.watchCount).toBe(0);
});

test("waiting clients keep their own keys, however long they are", async () => {
  const { site, send, pipeline } = await start();
  const keys = ["a", "b", "c".repeat(1_000)];
  const waiting = keys.map((key) => pipeline([`BLPOP ${key} 0`]));
  await site.advance(10);
  for (const key of keys) await send(`RPUSH ${key} job`);
  expect(await site.run(Promise.all(waiting))).toEqual(keys.map((key) => [[key, "job"]]));
});

test("pipelined transactions with WATCH share socket writes", async () => {
  const { site, resp, pipeline } = await start();
  const lines = ["WATCH n", "GET n", "MULTI", "INCR n", "EXEC"];
  const { writes } = resp.stats;
  const replies = await site.run(pipeline(Array.from({ length: 50 }, () => lines).flat()));
  expect(replies.at(-1)).toEqual(["50"]);
  expect(resp.stats.writes - writes).toBeLessThan(10);
});

test("a WATCH behind a write of its connection sees only later changes", async () => {
  const { site, pipeline } = await start();
  const transaction = ["MULTI", "INCR n", "EXEC"];
  const lines = ["INCR n", "WATCH n", ...transaction, "WATCH n", "INCR n", ...transaction];
  const replies = await site.run(pipeline(lines));
  expect([replies[4], replies[9]]).toEqual([["2"], null]);
});

test.each(["present", "missing"])("an immediate WATCH of a %s key sees a change", async (key) => {
  const { site, connect, send } = await start();
  await send("SET present 1");
  const client = connect();
  const attempt = async (write: string) => {
    await site.run(client.call("WATCH", key));
    await send(write);
    return plain((await site.run(client.callAll([["MULTI"], ["SET", "out", "1"], ["EXEC"]])))[2]!);
  };
  expect(await attempt("SET unrelated 1")).toEqual(["OK"]);
  expect(await attempt(`SET ${key} 2`)).toBeNull();
});
