// Tests that an idle shard with TTLs writes nothing, and still reports and enforces them on time.
import { expect, test } from "vitest";
import { hungDisk } from "../faults/sickness.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

const DAY_MS = 86_400_000;
const replicaOf = ({ server }: Machine) => server!.cluster.node.system.replica;

test.each([{}, { onDisk: "all" as const }])(
  "TTLs count down without entries: %o",
  async (knobs) => {
    const site = await ClusterFixture.of(3, knobs);
    const { fleet, world } = site;
    const leader = fleet.leader!;
    const { raft, applier } = internalsOf(replicaOf(leader));
    const startMs = world.nowMs;
    const until = (ms: number) => site.advance(startMs + ms - world.nowMs);
    const errorOf = (ttl: unknown) => Math.abs(startMs + DAY_MS - world.nowMs - Number(ttl));
    await site.sendTo(leader, "SET", "day", "1", "PX", `${DAY_MS}`);
    // Followers must look beyond the original time of this key.
    await site.sendTo(leader, "SET", "extended", "1", "PX", "3000");
    await site.sendTo(leader, "PEXPIRE", "extended", `${DAY_MS}`);
    await site.sendTo(leader, "HSETEX", "hash", "PX", "26000", "FIELDS", "1", "field", "1");
    for (let at = 0; at < 20; at++)
      await site.sendTo(leader, "SET", `{soon}${at}`, "1".repeat(50), "PX", "20000");
    await until(19_900);
    expect(applier.keyspace.size(0)).toBe(23);
    await until(20_250);
    expect(applier.keyspace.size(0)).toBe(3);
    await until(26_150);
    expect(applier.keyspace.size(0)).toBe(2);

    await until(30_000);
    const { lastIndex } = raft;
    const logWrites = async () =>
      Number(/log_writes:(\d+)/.exec(String(await site.sendTo(leader, "INFO", "everything")))![1]);
    const writesBefore = await logWrites();
    await until(40_000);
    for (const machine of fleet.machines) {
      const client = site.clientAt(machine);
      expect(plain(await site.run(client.call("KV.CONSISTENCY", "STALE")))).toBe("OK");
      expect(errorOf(plain(await site.run(client.call("PTTL", "day"))))).toBeLessThan(50);
    }
    await until(45_000);
    expect(raft.lastIndex).toBe(lastIndex);
    // Three such leaders must stay below two writes per second, including their disk probes.
    expect((await logWrites()) - writesBefore).toBeLessThan(10);

    // The first read after a pause needs no commit.
    for (const machine of fleet.machines) if (machine !== leader) hungDisk()(fleet, machine, 5_000);
    expect(errorOf(await site.sendTo(leader, "PTTL", "day"))).toBeLessThan(50);
    expect(world.nowMs - startMs).toBeLessThan(45_010);
  },
);
