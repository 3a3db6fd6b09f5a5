// Tests that the commands of Celery's workers get no error at which the worker would exit.
import { expect, test } from "vitest";
import { plain } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const POP = ["BRPOP", "celery", "celery\u0006\u00169", "1"];
const RECORD = ["MULTI", "ZADD unacked_index 1 tag", "INCR count", "EXEC"];

test.each([
  ["follower", "idle"],
  ["follower", "busy"],
  ["leader", "busy"],
])("a worker on a %s that is %s survives a lost quorum", async (role, load) => {
  const site = await MonitoredFixture.of(3);
  if (load === "busy") await site.command("LPUSH celery first second");
  await site.advance(1_000);
  const node = site.fleet.serving.find((each) => (each === site.leader) === (role === "leader"))!;
  const [popper, recorder] = [site.clientAt(node), site.clientAt(node)];
  for (const { state } of node.server!.resp.sessions.values()) state.onMainPort = true;
  const others = site.fleet.names.filter((name) => name !== node.name);
  site.world.fabric.partition([node.name], others);
  const popped = popper.call(...POP);
  const recorded = recorder.callAll(RECORD.map((line) => line.split(" ")));
  await site.world.advance(20_000);
  site.world.fabric.healAll();
  const pop = String(plain(await site.run(popped)));
  const exec = String(plain((await site.run(recorded)).at(-1)!));
  await site.advance(3_000);
  expect(pop).toMatch(load === "busy" ? /^(celery,first|LOADING CLUSTERDOWN)/ : /^LOADING /);
  expect(exec).toMatch(/^(1,1$|LOADING CLUSTERDOWN)/);
  // Each write has run once if it was answered, and otherwise not at all.
  expect(await site.sendTo(node, "GET", "count")).toBe(exec === "1,1" ? "1" : null);
  const left = load === "busy" ? 2 - Number(pop.startsWith("celery")) : 0;
  expect(await site.sendTo(node, "LLEN", "celery")).toBe(`${left}`);
});
