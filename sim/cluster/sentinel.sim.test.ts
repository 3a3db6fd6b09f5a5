// Tests that the Sentinels of a simulated cluster converge on a live master after each fault.
import { assert, describe, expect, test } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { SentinelServer } from "../../src/server/sentinel/sentinel-server.ts";
import { type FakeConnection, FakeNetwork } from "../../src/server/testing/fake-network.ts";
import { type Reply, ReplyReader } from "../../test/support/reply.ts";
import type { Machine } from "./machine.ts";
import { CLIENT_PORT } from "./server.ts";
import { plain } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const SENTINEL_PORT = 26_379;
const FAILOVER_MS_MAX = 3_000;
/** Long enough for the leaders to be balanced, and for a silent node to count as down. */
const SETTLE_MS = 15_000;

function repliesOf(client: FakeConnection): Reply[] {
  const reader = new ReplyReader(client.takeOutput());
  const replies: Reply[] = [];
  for (let reply = reader.next(); reply !== null; reply = reader.next()) replies.push(reply);
  return replies;
}

/** A cluster in which each node has a Sentinel with one subscriber. */
class Sentinels {
  readonly site: MonitoredFixture;
  readonly #ports = new Map<Machine, { network: FakeNetwork; subscriber: FakeConnection }>();

  constructor(site: MonitoredFixture) {
    this.site = site;
  }

  async open(machine: Machine): Promise<void> {
    const { clock, scheduler } = machine.host.process!;
    const network = new FakeNetwork();
    const options = { port: SENTINEL_PORT, name: "shop", password: "" };
    const sentinel = new SentinelServer({ clock, scheduler, network }, options);
    await sentinel.listen(machine.name);
    sentinel.attach(machine.server!.cluster);
    const subscriber = network.dial();
    subscriber.receive("SUBSCRIBE +switch-master\r\n");
    subscriber.takeOutput();
    this.#ports.set(machine, { network, subscriber });
  }

  refuses(machine: Machine): boolean {
    return this.#ports.get(machine)!.network.dial().handler === null;
  }

  /** Returns the reply to a subcommand, or undefined if the node has no leader. */
  ask(machine: Machine, subcommand: string): Reply | undefined {
    const client = this.#ports.get(machine)!.network.dial();
    if (client.handler === null) return undefined;
    client.receive(`SENTINEL ${subcommand} shop\r\n`);
    client.hangUp();
    return repliesOf(client)[0];
  }

  namedBy(machine: Machine): Machine | undefined {
    const [host, port] = this.ask(machine, "GET-MASTER-ADDR-BY-NAME")?.items ?? [];
    if (port?.text !== `${CLIENT_PORT}`) return undefined;
    return this.site.fleet.machines.find(({ name }) => name === host!.text);
  }

  /** Returns the hosts that a Sentinel has announced as the new master since the last call. */
  switchesOf(machine: Machine): string[] {
    const messages = repliesOf(this.#ports.get(machine)!.subscriber);
    return messages.map(({ items }) => items[2]!.text.split(" ")[3]!);
  }

  /** Waits until all nodes but `faulty` name one of themselves, and checks that it is a master. */
  async converge(faulty?: Machine): Promise<Machine> {
    const { site } = this;
    const live = site.fleet.machines.filter((machine) => machine !== faulty);
    await site.waitFor(() => {
      const named = new Set(live.map((machine) => this.namedBy(machine)));
      return named.size === 1 && live.some((machine) => named.has(machine));
    });
    const master = this.namedBy(live[0]!)!;
    assert.include(await site.sendTo(master, "INFO", "replication"), "role:master");
    assert.include(await site.sendTo(master, "ROLE"), "master");
    return master;
  }

  /** Applies a fault to the master, and checks the failover. Returns the former master. */
  async failOver(fault: (master: Machine) => unknown, limitMs = FAILOVER_MS_MAX): Promise<Machine> {
    const { site } = this;
    await site.advance(SETTLE_MS);
    const former = await this.converge();
    for (const machine of site.fleet.machines) this.switchesOf(machine);
    const startMs = site.world.nowMs;
    await fault(former);
    const master = await this.converge(former);
    assert.isBelow(site.world.nowMs - startMs, limitMs);
    await site.world.advance(limits.sentinelSwitchDelayMs);
    for (const machine of site.fleet.machines) {
      if (machine !== former) assert.equal(this.switchesOf(machine).at(-1), master.name);
    }
    await site.command("INCR failovers", master);
    return former;
  }
}

async function start(nodes: number, shards: number): Promise<Sentinels> {
  const site = await MonitoredFixture.of(nodes, { onDisk: "none" });
  if (shards > 1) await site.reshard(shards, 3);
  const sentinels = new Sentinels(site);
  for (const machine of site.fleet.machines) await sentinels.open(machine);
  return sentinels;
}

describe.each([
  { nodes: 3, shards: 1 },
  { nodes: 4, shards: 4 },
])("$nodes nodes with $shards shards", ({ nodes, shards }) => {
  test("the Sentinels follow a kill, a partition, a pause and a drain", async () => {
    const sentinels = await start(nodes, shards);
    const { site } = sentinels;
    const { machines, names } = site.fleet;

    const killed = await sentinels.failOver((master) => master.kill());
    killed.start();
    await site.until(() => killed.server !== null);
    await sentinels.open(killed);

    const isolated = await sentinels.failOver(({ name }) =>
      site.world.fabric.partition(
        [name],
        names.filter((other) => other !== name),
      ),
    );
    await site.advance(5_000);
    expect(sentinels.refuses(isolated)).toBe(true);
    site.world.fabric.healAll();

    const paused = await sentinels.failOver(({ host }) => host.suspend());
    paused.host.resume();

    const drain = ({ server }: Machine): Promise<void> =>
      site.command(`KV.SHARD DRAIN ${server!.cluster.node.identity.nodeId}`);
    const drained = await sentinels.failOver(drain, SETTLE_MS);
    await site.advance(2 * SETTLE_MS);
    const master = await sentinels.converge();
    expect(master).not.toBe(drained);
    expect(await site.sendTo(master, "GET", "failovers")).toBe("4");

    // Without faults, the choice is stable.
    for (const machine of machines) sentinels.switchesOf(machine);
    await site.advance(2 * SETTLE_MS);
    expect(machines.flatMap((machine) => sentinels.switchesOf(machine))).toEqual([]);
  });
});

test("with several shards, the replicas that a Sentinel lists report that role", async () => {
  const sentinels = await start(3, 3);
  const { site } = sentinels;
  const { machines } = site.fleet;
  await site.waitFor(() =>
    machines.every(({ server }) => server!.resp.node.report.role() === "leader"),
  );
  const master = await sentinels.converge();
  const listed = sentinels.ask(master, "REPLICAS")!.items;
  const replicas = machines.filter(({ name }) =>
    listed.some(({ items }) => items[3]!.text === name),
  );
  expect(replicas).toHaveLength(2);
  for (const replica of replicas) {
    expect(await site.sendTo(replica, "ROLE")).toEqual(
      expect.arrayContaining(["slave", master.name]),
    );
    expect(await site.sendTo(replica, "INFO", "replication")).toContain("role:slave");
    expect(await site.sendTo(replica, "HELLO")).toContain("replica");
    const clusterClient = site.clientAt(replica);
    await site.run(clusterClient.call("CLUSTER", "SLOTS"));
    expect(plain(await site.run(clusterClient.call("ROLE")))).toContain("master");
  }
});

test("a Sentinel lists only the nodes that have a Sentinel port, with their state", async () => {
  const site = await MonitoredFixture.of(3, { onDisk: "none" });
  const sentinels = new Sentinels(site);
  const [first, second] = site.fleet.machines as [Machine, Machine];
  for (const machine of [first, second]) await sentinels.open(machine);
  const listed = async (): Promise<string[]> => {
    await site.advance(5_000);
    const { items: all } = sentinels.ask(first, "SENTINELS")!;
    return all.map(({ items }) => `${items[3]!.text}:${items[5]!.text} ${items[9]!.text}`);
  };
  expect(await listed()).toEqual([`${second.name}:${SENTINEL_PORT} sentinel`]);
  second.host.suspend();
  expect(await listed()).toEqual([`${second.name}:${SENTINEL_PORT} s_down,sentinel,disconnected`]);
});

test("a node that was removed from its cluster names no master", async () => {
  const sentinels = await start(3, 1);
  const { site } = sentinels;
  const removed = site.fleet.machines.find((machine) => machine !== site.leader)!;
  await site.command(`CLUSTER FORGET ${removed.server!.resp.node.identity.name}`);
  await site.advance(5_000);
  expect(sentinels.refuses(removed)).toBe(true);
  expect(sentinels.ask(site.leader, "SENTINELS")?.items).toHaveLength(1);
});

// A Celery worker exits if its BRPOP gets an error reply.
test("a master that resumes after a long pause learns the outcome of its writes", async () => {
  const site = await MonitoredFixture.of(3);
  await site.command("RPUSH jobs one two");
  const { leader } = site;
  const client = new LocalClient(leader.server!.resp, { remote: "test", user: "default" });
  const others = site.fleet.names.filter((name) => name !== leader.name);
  // The node steps down before it hears from its successor.
  for (const name of others) site.world.fabric.cutOneWay(name, leader.name);
  const reply = client.call("BRPOP", "jobs", "1");
  await site.advance(20);
  leader.host.process!.pause();
  await site.advance(limits.commitMsMax + 5_000);
  for (const { name } of site.fleet.machines) site.world.fabric.resetConnections(name, leader.name);
  leader.host.process!.resume();
  await site.waitFor(() => !leader.server!.cluster.node.system.replica.isLeader);
  await site.advance(200);
  for (const name of others) site.world.fabric.healOneWay(name, leader.name);
  expect(plain(await site.run(reply))).toEqual(["jobs", "two"]);
  expect(await site.sendTo(leader, "LLEN", "jobs")).toBe("1");
});
