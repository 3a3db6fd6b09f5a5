// A test fixture for a simulated cluster that retains its changes, or is the standby of such a
// cluster.
import { assert } from "vitest";
import { reshardedPlan } from "../../../src/cluster/rebalance/shard-plan.ts";
import { SimWorld } from "../../../src/platform/simulated/sim-world.ts";
import type { ReplyValue } from "../../../src/resp/reply-reader.ts";
import { LocalClient } from "../../../src/server/local-client.ts";
import type { ServerKnobs } from "../server.ts";
import { type PlainValue, plain, ClusterFixture } from "./cluster-fixture.ts";

export class ChangeFeedFixture extends ClusterFixture {
  static withRetention(
    nodes: number,
    shards = 1,
    retention = "1mb 1h",
    seed = 1,
    knobs: Partial<ServerKnobs> = {},
  ): Promise<ChangeFeedFixture> {
    return new ChangeFeedFixture(knobs, new SimWorld(seed)).#form(nodes, shards, retention);
  }

  /** Starts a second cluster in the same world, without change retention. */
  addCluster(
    nodes: number,
    shards = 1,
    knobs: Partial<ServerKnobs> = {},
    diskBytes?: number,
  ): Promise<ChangeFeedFixture> {
    const site = new ChangeFeedFixture(knobs, this.world, "m");
    if (diskBytes !== undefined)
      for (let left = nodes; left > 0; left--) site.fleet.add().host.storage.limitBytes = diskBytes;
    return site.#form(nodes, shards, "no");
  }

  async #form(nodes: number, shards: number, retention: string): Promise<ChangeFeedFixture> {
    await this.fleet.form(nodes, false);
    await this.advance(500);
    const { sharding, system } = this.fleet.leader!.server!.cluster.node;
    const { voters } = system.replica.conf;
    await this.world.settle(sharding.change((plan) => reshardedPlan(plan, shards, voters)));
    await this.advance(shards > 1 ? 5_000 : 0);
    assert.equal(await this.send("CONFIG", "SET", "changefeed-retention", retention), "OK");
    return this;
  }

  /** Advances time even if no event is due. Otherwise a polling loop would never advance it. */
  override async advance(ms: number): Promise<void> {
    await this.world.advance(ms);
  }

  client(user = "default"): LocalClient {
    return new LocalClient(this.fleet.serving.at(-1)!.server!.resp, { remote: "test", user });
  }

  async reply(call: Promise<ReplyValue>): Promise<PlainValue> {
    return plain(await this.world.settle(call, 60_000));
  }

  send(...words: string[]): Promise<PlainValue> {
    return this.sendTo(this.fleet.serving.at(-1)!, ...words);
  }

  /** Returns a field of `INFO replication`, or an empty string if the field is missing. */
  async replicationField(name: string): Promise<string> {
    const text = (await this.send("INFO", "replication")) as string;
    return new RegExp(`^${name}:(.*)\r$`, "m").exec(text)?.[1] ?? "";
  }

  /** Polls until a condition is true. Returns the elapsed time in ms. */
  async poll(what: string, isTrue: () => Promise<boolean>, msMax = 30_000): Promise<number> {
    const startMs = this.world.nowMs;
    while (!(await isTrue())) {
      assert.isBelow(this.world.nowMs - startMs, msMax, `ms until ${what}`);
      await this.advance(10);
    }
    return this.world.nowMs - startMs;
  }
}
