// Tests what the charts of one node show about the clients of all nodes.
import { EventEmitter } from "node:events";
import { expect, test, vi } from "vitest";
import { ChartRecorder } from "../../src/http/chart-recorder.ts";
import { HttpSessionPool } from "../../src/http/http-session-pool.ts";
import type { HttpCall } from "../../src/http/route.ts";
import { memoryRoute } from "../../src/http/routes/memory.ts";
import { usageOf } from "../../src/server/report/state-report.ts";
import type { ChartMetric } from "../../src/telemetry/charts.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";
import * as corrupt from "./testing/corrupt-node.ts";

async function start() {
  const site = await ClusterFixture.of(3);
  const { serving } = site.fleet;
  for (const { server } of serving)
    server!.cluster.node.heartbeats.usage = () => usageOf(server!.resp);
  const follower = serving.find(({ server }) => server!.resp.node.report.role() === "follower")!;
  const { resp } = follower.server!;
  await site.advance(4000);
  const recorder = new ChartRecorder(resp);
  const report = () => recorder.cluster.report("15m");
  const connect = (machine = follower) => {
    const client = site.clientAt(machine);
    client.startMetering();
    return client;
  };
  const peakOf = (name: ChartMetric) => Math.max(...report().series[name].map((each) => each ?? 0));
  const errors = () => Object.fromEntries(report().errors.map(({ code, count }) => [code, count]));
  return { site, follower, connect, report, peakOf, errors };
}

test("counts each error of every node once, and none of unmetered sessions", async () => {
  const { site, follower, connect, errors, peakOf } = await start();
  await site.sendTo(follower, "SET", "text", "x");
  for (let round = 0; round < 10; round++) {
    for (const machine of site.fleet.serving) {
      const client = connect(machine);
      await site.run(client.call("LLEN", "text"));
      await site.run(client.callAll(Array.from({ length: 5 }, () => ["INCR", "text"])));
      await site.sendTo(machine, "LLEN", "text");
      client.close();
    }
    await site.advance(900);
  }
  await site.advance(4000);
  expect(errors()).toEqual({ WRONGTYPE: 30, ERR: 150 });
  expect([peakOf("succeeded"), peakOf("clusterErrors"), peakOf("missingNodes")]).toEqual([0, 0, 0]);
});

test("times a forwarded write, but not a command that blocks", async () => {
  const { site, follower, connect, peakOf } = await start();
  const { resp } = follower.server!;
  const [startMs, { logUsedBytes }] = [resp.clock.monotonicMs(), usageOf(resp)];
  const write = connect().call("SET", "a", "x".repeat(10_000));
  const usec = await site.run(write.then(() => (resp.clock.monotonicMs() - startMs) * 1000));
  await site.advance(100);
  expect(usageOf(resp).logUsedBytes - logUsedBytes).toBeGreaterThan(10_000);
  expect(usageOf(resp).logBytes).toBe(resp.node.log().bytes);
  await site.run(connect().call("BLPOP", "list", "4"));
  await site.advance(3000);
  expect(peakOf("replyP99") / usec).toBeCloseTo(1.1, 0.6);
  expect([peakOf("succeeded"), peakOf("waiting")]).toEqual([1, 0]);
  expect(peakOf("writeP99")).toBeGreaterThan(0);
});

test("shows waiting commands, and counts those that their client gives up", async () => {
  const { site, follower, connect, report, errors } = await start();
  // The node never answers these commands.
  follower.server!.resp.backend.submit = () => {};
  const client = connect();
  const replies = client.callAll([
    ["SET", "a", "1"],
    ["GET", "a"],
  ]);
  await site.advance(3500);
  expect(report().latest).toMatchObject({ waiting: 2, succeeded: 0, replyP99: null });
  client.close();
  await expect(replies).rejects.toMatchObject({ code: "DISCONNECTED" });
  await site.advance(2500);
  expect([errors(), report().latest.waiting]).toEqual([{ UNANSWERED: 2 }, 0]);
});

test("counts reads of a corrupt value as errors of the cluster, and not as repairs", async () => {
  await corrupt.start(3);
  const { site } = corrupt;
  const { machines } = site.fleet;
  for (const each of machines) corrupt.corrupterOf("{a}s", each)();
  const recorder = new ChartRecorder(site.fleet.serving[0]!.server!.resp);
  const client = site.clientAt(site.fleet.serving[0]!);
  client.startMetering();
  for (const name of ["GET", "GET", "UNKNOWN"]) await site.run(client.call(name, "{a}s"));
  await site.advance(3000);
  expect(recorder.node.report("15m").errors).toMatchObject([
    { code: "CORRUPT", kind: "cluster", count: 2 },
    { code: "ERR", kind: "client", count: 1 },
  ]);
  expect(machines.map(({ server }) => server!.cluster.node.corruption.repaired)).toEqual([0, 0, 0]);
});

test("the commands of a memory analysis are not load", async () => {
  const site = await ClusterFixture.of(1);
  const { resp: server, cluster } = site.fleet.serving[0]!.server!;
  await site.sendTo(site.fleet.serving[0]!, "MSET", ...corrupt.NAMES);
  const add = vi.spyOn(cluster.node.loadStats.loads, "add");
  const analyze = () => {
    const context = { server, cluster, sessionPool: new HttpSessionPool(server) };
    const request = { headers: {}, socket: {}, raw: { socket: new EventEmitter() } };
    const call = { context, request, protocol: 3, user: null, query: memoryRoute.query!.parse({}) };
    return Promise.resolve(memoryRoute.run(call as unknown as HttpCall));
  };
  // The dashboard and other clients have separate contexts, but share the limit of one analysis.
  const results = await site.run(Promise.allSettled([analyze(), analyze()]));
  expect.soft(results).toMatchObject([{ value: { keys: 150 } }, { reason: { code: "TOO_MANY" } }]);
  // The sample of MSET is recorded together with the next command.
  expect(add.mock.calls.length).toBeLessThanOrEqual(1);
});
