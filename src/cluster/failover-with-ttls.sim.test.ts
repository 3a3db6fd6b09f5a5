// Tests a failover after the shard clock has passed its upper bound. The new leader must then wait
// for an entry that raises the bound, but its followers must not.
import { expect, test } from "vitest";
import { SimCluster } from "./testing/sim-cluster.ts";

test("a follower forwards commands after a slow failover in a shard with a TTL", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  const old = await cluster.untilLeader();
  expect(await cluster.run(old, "SET", "key", "value", "EX", "1000")).toBe("+OK\r\n");
  const other = (old % 3) + 1;
  cluster.kill(old);
  cluster.kill(other);
  await cluster.world.advance(5_000);
  cluster.boot(other);
  const leader = await cluster.untilLeader(old);
  await cluster.world.advance(1_000);
  const follower = [1, 2, 3].find((number) => number !== old && number !== leader)!;
  expect(await cluster.run(follower, "INCR", "counter")).toBe(":1\r\n");
});
