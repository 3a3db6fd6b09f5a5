// The settings that a new cluster starts with apply to its very first write.
import { afterEach, expect, test, vi } from "vitest";
import { LATEST_LEVEL } from "../../src/base/features.ts";
import { limits } from "../../src/base/limits/limits.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { ClusterView } from "../../src/server/cluster-view.ts";
import { findParameter, setParameters } from "../../src/server/config/parameters.ts";
import { CURRENT_CODE, type ServerCode } from "./server.ts";
import { type PlainValue, ClusterFixture } from "./testing/cluster-fixture.ts";

/** Servers that are started with `--changefeed-retention`. */
const CODE: ServerCode = {
  ...CURRENT_CODE,
  serveNode(...given) {
    const server = CURRENT_CODE.serveNode(...given);
    setParameters(server, [
      { parameter: findParameter(server, "changefeed-retention")!, text: "1mb" },
    ]);
    return server;
  },
};

class NewCluster extends ClusterFixture {
  /** Resolves as soon as one node accepts commands. */
  static async start(nodes: number, seed: number): Promise<NewCluster> {
    const site = new NewCluster({}, new SimWorld(seed));
    const { fleet } = site;
    for (let left = nodes; left > 0; left--) fleet.add().code = CODE;
    for (const machine of fleet.machines) {
      machine.bootstrapExpect = nodes > 1 ? nodes : 0;
      machine.join = fleet.names.filter((name) => name !== machine.name);
      machine.start();
    }
    await site.until(() => fleet.serving.some(({ server }) => server!.resp.systemData.isLoaded));
    return site;
  }

  ask(...words: string[]): Promise<PlainValue> {
    const machine = this.fleet.serving.find(({ server }) => server!.resp.systemData.isLoaded);
    return this.sendTo(machine!, ...words);
  }
}

test.each([1, 3])("the change feed of %i new nodes has the first write", async (nodes) => {
  for (const seed of [1, 2, 3]) {
    const site = await NewCluster.start(nodes, seed);
    expect(await site.ask("SET", "first", "1")).toBe("OK");
    await site.world.advance(2_000);
    expect(await site.ask("SET", "second", "2")).toBe("OK");
    const changes = await site.ask("XREAD", "STREAMS", "__changes@0__:*", "0");
    expect(JSON.stringify(changes)).toMatch(/"first".*"second"/);
  }
});

afterEach(() => void vi.restoreAllMocks());

/** Starts a cluster that cannot set its level, as if a member had failed right after joining. */
async function startWithMissingMember(connectedLevel = LATEST_LEVEL) {
  const level = vi
    .spyOn(ClusterView.prototype, "commonLevel")
    .mockImplementation((onlyConnected) => (onlyConnected === true ? connectedLevel : 0));
  return { site: await NewCluster.start(3, 1), level };
}

test("the feed has every acknowledged write if the level is set late", async () => {
  const { site, level } = await startWithMissingMember();
  const sinceMs = site.world.nowMs;
  expect(await site.ask("SET", "first", "1")).toMatch(/^CLUSTERDOWN the change feed/);
  expect(site.world.nowMs - sinceMs).toBeLessThan(limits.firstLevelWaitMsMax + 100);
  await site.world.advance(10_000);
  expect(await site.ask("SET", "first", "1")).toMatch(/^CLUSTERDOWN the change feed/);
  expect(await site.ask("GET", "first")).toBeNull();
  level.mockRestore();
  await site.world.advance(1_000);
  expect(await site.ask("SET", "second", "2")).toBe("OK");
  expect(JSON.stringify(await site.ask("XREAD", "STREAMS", "__changes@0__:*", "0"))).toMatch(
    /"second"/,
  );
});

test("a cluster with data or without a feed accepts writes while a member is down", async () => {
  const { site } = await startWithMissingMember();
  expect(await site.ask("CONFIG", "SET", "changefeed-retention", "no")).toBe("OK");
  expect(await site.ask("SET", "first", "1")).toBe("OK");
  expect(await site.ask("CONFIG", "SET", "changefeed-retention", "1mb")).toBe("OK");
  expect(await site.ask("SET", "second", "2")).toBe("OK");
});

test("a new cluster with an older release accepts writes while a member is missing", async () => {
  const { site } = await startWithMissingMember(6);
  expect(await site.ask("SET", "first", "1")).toBe("OK");
});

test.each([1, 6, 12])(
  "a new cluster that stays at level %i does not delay writes",
  async (level) => {
    vi.spyOn(ClusterView.prototype, "commonLevel").mockReturnValue(level);
    const site = await NewCluster.start(3, 1);
    const sinceMs = site.world.nowMs;
    expect(await site.ask("SET", "first", "1")).toBe("OK");
    expect(site.world.nowMs - sinceMs).toBeLessThan(1_000);
  },
);

test("a new node does not reject its first command as if an upgrade were pending", async () => {
  const site = await NewCluster.start(1, 1);
  expect(await site.ask("JSON.SET", "first", "$", "1")).toBe("OK");
});
