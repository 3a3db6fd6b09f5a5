// The settings that a new cluster starts with apply to its very first write.
import { afterEach, expect, test, vi } from "vitest";
import { LATEST_LEVEL } from "../../src/base/features.ts";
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

test("a new cluster is at the newest level before that level is stored", async () => {
  vi.spyOn(ClusterView.prototype, "targetLevel").mockReturnValue(0);
  const site = await NewCluster.start(3, 1);
  expect(await site.ask("SET", "first", "1")).toBe("OK");
  expect(await site.ask("FT.CREATE", "notes", "SCHEMA", "title", "TEXT")).toBe("OK");
  const changes = await site.ask("XREAD", "STREAMS", "__changes@0__:*", "0");
  expect(JSON.stringify(changes)).toMatch(/"first"/);
  const joiner = site.fleet.add();
  joiner.join = site.fleet.names.slice(0, 3);
  joiner.start();
  await site.until(() => joiner.server?.resp.systemData.isLoaded === true);
  for (const { server } of site.fleet.serving)
    expect(server!.resp.level.current).toBe(LATEST_LEVEL);
});

test("a node stops if a newer release has raised the level", async () => {
  const site = await NewCluster.start(1, 1);
  const { node } = site.fleet.machines[0]!.server!.cluster;
  const onFatal = vi.spyOn(node.environment, "onFatal").mockReturnValue();
  node.level.observe(LATEST_LEVEL + 1);
  expect(onFatal.mock.calls[0]![0].message).toMatch(/a newer release has raised the feature level/);
});

test("a new node does not reject its first command as if an upgrade were pending", async () => {
  const site = await NewCluster.start(1, 1);
  expect(await site.ask("JSON.SET", "first", "$", "1")).toBe("OK");
});
