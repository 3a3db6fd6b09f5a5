// Tests that the commands of Celery's and RQ's workers outlast a lost quorum, and run once.
import { expect, test } from "vitest";
import { plain } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const POP = ["BRPOP", "celery", "celery\u0006\u00169", "1"];
const RECORD = ["MULTI", "ZADD unacked_index 1 tag", "INCR count", "EXEC"];

test.each([
  ["follower", "idle", 1],
  ["follower", "busy", 1],
  ["follower", "busy", 3],
  ["leader", "busy", 1],
])("a worker on a %s that is %s survives a lost quorum (%i shards)", async (role, load, shards) => {
  const site = await MonitoredFixture.of(3);
  if (shards > 1) await site.reshard(shards);
  if (load === "busy") await site.command("LPUSH celery first second");
  await site.advance(5_000);
  const node = site.fleet.serving.find((each) => (each === site.leader) === (role === "leader"))!;
  const connect = () => site.clientAt(node);
  const [popper, recorder, watcher, other] = [connect(), connect(), connect(), connect()];
  for (const { state } of node.server!.resp.sessions.values()) state.onMainPort = true;
  await site.run(watcher.call("HSET", "rq:worker:a", "state", "busy"));
  const others = site.fleet.names.filter((name) => name !== node.name);
  site.world.fabric.partition([node.name], others);
  // With shards, the outcome of a write that was already sent may remain unknown.
  if (shards > 1) await site.world.advance(5_000);
  const popped = popper.call(...POP);
  const recorded = recorder.callAll(RECORD.map((line) => line.split(" ")));
  const watched = watcher.call("WATCH", "count");
  // Another application gets its error during the outage, and its write is not retried.
  expect(plain(await site.run(other.call("INCR", "other")))).toMatch(/^(UNCERTAIN|CLUSTERDOWN) /);
  await site.world.advance(20_000);
  site.world.fabric.healAll();
  expect(plain(await site.run(popped))).toEqual(load === "busy" ? ["celery", "first"] : null);
  expect(String(plain((await site.run(recorded)).at(-1)!))).toBe("1,1");
  expect(plain(await site.run(watched))).toBe("OK");
  await site.advance(3_000);
  expect(await site.sendTo(node, "GET", "count")).toBe("1");
  expect(await site.sendTo(node, "GET", "other")).toBeNull();
  expect(await site.sendTo(node, "LLEN", "celery")).toBe(load === "busy" ? "1" : "0");
});
