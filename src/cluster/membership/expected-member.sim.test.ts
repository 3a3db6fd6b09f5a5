// Tests a node without data at the address of a member: it joins, waits or stops, but never serves
// a second cluster while the other members reach it.
import { afterEach, describe, expect, test, vi } from "vitest";
import { BASE_LEVEL, LATEST_LEVEL } from "../../base/features.ts";
import { bulk } from "../../resp/testing/encoding.ts";
import { PeerTransport } from "../../transport/peer-transport.ts";
import { FeatureLevel } from "../feature-level.ts";
import { type BootOptions, SimCluster } from "../testing/sim-cluster.ts";
import { DISCOVERY_MS } from "./discovery-times.ts";

const OK = "+OK\r\n";
const LISTENS = { discoveryMs: DISCOVERY_MS };

afterEach(() => vi.restoreAllMocks());

/** Returns a cluster with a key, whose first node has been down for a while and has no files. */
async function emptied(nodes = 3): Promise<SimCluster> {
  const cluster = new SimCluster(1);
  await cluster.form(nodes, nodes);
  expect(await cluster.run(1, "SET", "old", "1")).toBe(OK);
  await cluster.untilConverged();
  cluster.kill(1);
  cluster.world.host("n1").wipe();
  await cluster.world.advance(6_000);
  return cluster;
}

async function start(cluster: SimCluster, options: BootOptions = LISTENS): Promise<void> {
  const machine = cluster.boot(1, options);
  await cluster.until("it has started", () => machine.node !== null);
}

/** Lets the first node create a cluster while the others cannot reach it. */
async function startCutOff(cluster: SimCluster): Promise<void> {
  for (const other of ["n2", "n3"]) cluster.world.fabric.cut("n1", other);
  await start(cluster);
  expect(await cluster.run(1, "GET", "old")).toBe("$-1\r\n");
}

async function untilStopped(cluster: SimCluster): Promise<void> {
  cluster.world.fabric.healAll();
  await cluster.until("it stops", () => cluster.machine(1).fatal !== null, 2 * DISCOVERY_MS);
  expect(cluster.machine(1).fatal).toMatchObject({ code: "OTHER_CLUSTER" });
  cluster.kill(1);
}

/** Waits until the first machine votes in place of its former node, and reads the old key there. */
async function readAsVoter(cluster: SimCluster): Promise<string> {
  const reply = await cluster.run(1, "GET", "old");
  const hasReplaced = (): boolean =>
    cluster.voters(2).includes(4) && !cluster.voters(2).includes(1);
  await cluster.until("it has the vote", hasReplaced);
  return reply;
}

/** Makes all polls omit the caller's address, as those of release 0.6.0 do. */
function pollLikePreviousRelease(): void {
  const { call } = Object.getOwnPropertyDescriptors(PeerTransport.prototype);
  vi.spyOn(PeerTransport.prototype, "call").mockImplementation(function (host, port, request, ms) {
    const sent = request.kind === "statusRequest" ? { ...request, address: undefined } : request;
    return call.value!.call(this, host, port, sent, ms);
  });
}

/** Like {@link emptied}, but the members do not support the level of a new cluster. */
async function emptiedBesidePreviousRelease(): Promise<SimCluster> {
  pollLikePreviousRelease();
  const { observe } = Object.getOwnPropertyDescriptors(FeatureLevel.prototype);
  const lowered = vi.spyOn(FeatureLevel.prototype, "observe").mockImplementation(function (level) {
    observe.value!.call(this, Math.min(level, BASE_LEVEL));
  });
  const cluster = await emptied();
  lowered.mockRestore();
  const { requireVersion } = Object.getOwnPropertyDescriptors(PeerTransport.prototype);
  vi.spyOn(PeerTransport.prototype, "requireVersion").mockImplementation(function (version) {
    requireVersion.value!.call(this, version > BASE_LEVEL ? LATEST_LEVEL + 1 : version);
  });
  return cluster;
}

describe("an emptied member that the others reach", () => {
  test.each([
    { name: "without --join", options: LISTENS },
    { name: "with --bootstrap-expect 1", options: { ...LISTENS, join: [1], bootstrapExpect: 1 } },
  ])("joins them $name", async ({ options }) => {
    const cluster = await emptied();
    await start(cluster, options);
    expect(await readAsVoter(cluster)).toBe(bulk("1"));
  });

  test("joins members of the previous release, which do not tell their address", async () => {
    const cluster = await emptiedBesidePreviousRelease();
    await start(cluster);
    expect(await readAsVoter(cluster)).toBe(bulk("1"));
  });

  test("waits if they have no quorum, also after a restart", async () => {
    const cluster = await emptied(2);
    const machine = cluster.boot(1, LISTENS);
    await cluster.world.advance(10_000);
    const line = machine.lines.findLast(({ message }) => message === "waiting to become a member");
    expect(line?.fields["why"]).toMatch(/^node 2 of .* expects a member.* --join/);
    for (const number of [1, 2]) cluster.kill(number);
    cluster.boot(1, LISTENS);
    await cluster.world.advance(10_000);
    expect([machine.node, machine.failure]).toEqual([null, null]);
  });
});

describe("an emptied member that the others reach too late", () => {
  test("stops, and joins at its next start if it has no keys", async () => {
    const cluster = await emptied();
    await startCutOff(cluster);
    await untilStopped(cluster);
    await start(cluster);
    expect(await readAsVoter(cluster)).toBe(bulk("1"));
  });

  test("stops, keeps its keys, and starts again only when the operator has decided", async () => {
    pollLikePreviousRelease();
    const cluster = await emptied();
    await startCutOff(cluster);
    expect(await cluster.run(1, "SET", "new", "2")).toBe(OK);
    await untilStopped(cluster);
    const machine = cluster.boot(1, LISTENS);
    await cluster.until("it fails", () => machine.failure !== null);
    expect(String(machine.failure)).toMatch(/--join.* delete \/data\/other-cluster.txt/);
    cluster.kill(1);
    const { disk } = cluster.world.host("n1").start();
    await cluster.world.settle(disk.remove("/data/other-cluster.txt"));
    cluster.kill(1);
    await start(cluster, { ...LISTENS, secret: "another" });
    expect(await cluster.run(1, "GET", "new")).toBe(bulk("2"));
  });
});

describe("a node at a reused address keeps serving", () => {
  async function writeLater(cluster: SimCluster): Promise<Error | string> {
    cluster.world.fabric.healAll();
    await cluster.world.advance(10_000);
    return cluster.machine(1).fatal ?? cluster.run(1, "SET", "old", "2", "NX");
  }

  test("if the other cluster has another secret", async () => {
    const cluster = await emptied();
    await start(cluster, { ...LISTENS, secret: "another" });
    expect(await writeLater(cluster)).toBe(OK);
  });

  test("if it cannot authenticate peers", async () => {
    const cluster = await emptied();
    await startCutOff(cluster);
    cluster.machine(1).node!.membership.joinRejection = () => "set a secret";
    expect(await writeLater(cluster)).toBe(OK);
  });

  test("if its own cluster has another host", async () => {
    const cluster = await emptied();
    await startCutOff(cluster);
    cluster.boot(4, { join: [1] });
    await cluster.until("it has a second voter", () => cluster.voters(1).length === 2);
    expect(cluster.machine(4).node!.transport.levelAt(1)).toBe(LATEST_LEVEL);
    expect(await writeLater(cluster)).toBe(OK);
  });
});
