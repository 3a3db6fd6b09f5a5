// Runs the manifest in deploy/kubernetes/ on an emulated Kubernetes with real processes, while a
// client writes. Each test builds on the state that the previous one left.
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFailed, test } from "vitest";
import { readRunningStatus } from "../../src/cli/cluster/cluster-status.ts";
import { readShards } from "../../src/cli/cluster/shard-list.ts";
import { callOrThrow } from "../../src/client/replies.ts";
import { type RespClient, withAddress } from "../../src/client/resp-client.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import { Lab, repository } from "../support/lab.ts";
import { writeToEndpoints } from "./endpoint-writer.ts";
import { FakeStatefulSet, type Pod, SECRET } from "./fake-stateful-set.ts";
import { counts } from "../support/scale.ts";

const SOON = { timeout: 180_000, interval: 250 };
const IS_LONG = counts.repeats > 0;

let lab: Lab;
let set: FakeStatefulSet;
let writing: Promise<void>;
let isWriting = true;
const acknowledged: string[] = [];

beforeAll(async () => {
  lab = new Lab();
  set = await FakeStatefulSet.open(lab);
  writing = writeToEndpoints(() => (isWriting ? set.endpoints() : null), at, acknowledged);
});
afterAll(async () => {
  isWriting = false;
  set.close();
  await lab.close();
  await writing;
});

function at<T>(pod: Pod, use: (client: RespClient) => Promise<T>): Promise<T> {
  const port = set.portOf(set.manifest.clients.spec.ports[0]!.targetPort);
  return withAddress({ host: pod.ip, port, password: SECRET.password, user: "", tls: null }, use);
}

async function idOf(ordinal: number): Promise<number> {
  return (await at(set.pods.get(ordinal)!, readRunningStatus)).nodeId;
}

/**
 * Waits until the members are exactly the pods, the cluster has `voters` voters, each shard has
 * three voters among the pods, and writes succeed. Then verifies every acknowledged write.
 */
async function expectHealthy(voters: number): Promise<void> {
  onTestFailed(() => {
    for (const { name, containers } of set.pods.values()) {
      process.stderr.write(`${name}:\n${containers.at(-1)!.output.slice(-3_000)}\n`);
    }
  });
  await expect.poll(() => set.endpoints().length, SOON).toBe(set.replicas);
  const ids = (await Promise.all([...set.pods.keys()].map(idOf))).toSorted((a, b) => a - b);
  const first = set.pods.get(0)!;
  const seen = async (client: RespClient): Promise<unknown> => {
    const status = await readRunningStatus(client);
    const { shards } = await readShards(client);
    const short = shards.filter(
      (shard) => shard.voters.filter((id) => ids.includes(id)).length < 3,
    );
    return { ids: status.nodes.map(({ id }) => id), voters: status.voters, short };
  };
  await expect.poll(() => at(first, seen), SOON).toEqual({ ids, voters, short: [] });
  const before = acknowledged.length;
  await expect.poll(() => acknowledged.length, SOON).toBeGreaterThan(before + 3);
  const keys = [...acknowledged];
  const values = await at(first, async (client) => {
    return Promise.all(keys.map(async (key) => textOf(await callOrThrow(client, "GET", key))));
  });
  expect(values).toEqual(keys);
}

test("the manifest uses the policies that are emulated here, and the image has the hook", () => {
  const { set: stateful, headless, container } = set.manifest;
  expect(stateful.spec.podManagementPolicy).toBe("Parallel");
  expect(stateful.spec.persistentVolumeClaimRetentionPolicy.whenScaled).toBe("Retain");
  expect(headless.spec).toMatchObject({ clusterIP: "None", publishNotReadyAddresses: true });
  expect(headless.spec.ports.map(({ targetPort }) => targetPort)).toEqual(["peers", "http"]);
  const [script] = /deploy\S+/.exec(container.lifecycle.preStop.exec.command.join(" "))!;
  const dockerfile = readFileSync(join(repository, "deploy", "Dockerfile"), "utf8");
  expect(dockerfile).toContain(`COPY --from=build /build/${script} ./deploy/kubernetes/\n`);
});

test("three pods bootstrap a cluster, and two are live but not ready", async () => {
  await set.scale(2);
  const pod = set.pods.get(0)!;
  await pod.containers[0]!.waitFor(/found 2 of 3 expected nodes/);
  expect(await set.probe(pod, "livenessProbe")).toBe(true);
  expect(await set.probe(pod, "readinessProbe")).toBe(false);
  await set.scale(set.manifest.set.spec.replicas);
  await expectHealthy(3);
});

test("an update does not stop a pod while the quorum needs it", async () => {
  let update: Promise<void>;
  await set.lose(0, async () => {
    const pod = set.pods.get(2)!;
    const online = async (): Promise<number> =>
      (await at(pod, readRunningStatus)).nodes.filter(({ isOnline }) => isOnline).length;
    await expect.poll(online, SOON).toBe(2);
    // The hook does not wait if the whole cluster is scaled to zero.
    set.replicas = 0;
    await set.runHook(pod);
    set.replicas = 3;
    const { requests } = set;
    update = set.restart(2);
    // The hook queries the API once per polling round.
    await expect.poll(() => set.requests, SOON).toBeGreaterThan(requests + 1);
    const before = acknowledged.length;
    await expect.poll(() => acknowledged.length, SOON).toBeGreaterThan(before);
    expect(set.pods.get(2)).toBe(pod);
  });
  await update!;
  await expectHealthy(3);
  expect(set.events).toEqual([]);
});

test("three more pods join and receive replicas", async () => {
  await set.scale(6);
  await expectHealthy(5);
  const first = set.pods.get(0)!;
  await at(first, (client) => callOrThrow(client, "KV.SHARD", "SPREAD", "3", "COPIES", "3"));
  const voters = async (): Promise<number> => {
    const { shards } = await at(first, readShards);
    const isDone = shards.every(({ comingSlots }) => comingSlots === 0);
    return isDone ? new Set(shards.slice(1).flatMap((shard) => shard.voters)).size : 0;
  };
  await expect.poll(voters, SOON).toBe(6);
});

test("a pod stays a member when it restarts or the set is scaled to zero", async () => {
  const id = await idOf(5);
  set.replicas = 0;
  await set.runHook(set.pods.get(5)!);
  set.replicas = 6;
  await set.restart(5);
  await expectHealthy(5);
  expect(await idOf(5)).toBe(id);
  const list = itemsOf(
    await at(set.pods.get(0)!, (client) => callOrThrow(client, "KV.SHARD", "LIST")),
  );
  expect(itemsOf(list[list.findIndex((item) => textOf(item) === "drained") + 1])).toEqual([]);
});

test("three pods that are scaled down together hand off their replicas and leave", async () => {
  await set.scale(3);
  await expectHealthy(3);
  expect(set.events).toEqual([]);
});

test.runIf(IS_LONG)(
  "a removed pod that returns with its old volume joins as a new node",
  async () => {
    // Simulate a node that stopped before it learned of its removal. It finds out and restarts.
    rmSync(join(lab.directory, "data-kvorum-3", "removed.txt"), { force: true });
    await set.scale(4);
    await expectHealthy(3);
    expect(await idOf(3)).toBe(7);
    expect(set.events.splice(0)).toEqual(["kvorum-3: ended with 75"]);
    expect(readdirSync(join(set.pods.get(3)!.volume, "removed"))).toContain("log");
  },
);

test.runIf(IS_LONG)("an original pod that loses its volume replaces its old node", async () => {
  await set.lose(1, (volume) => rmSync(volume, { recursive: true }));
  await expectHealthy(3);
  expect(await idOf(1)).toBe(8);
  expect(set.events).toEqual([]);
});

test.runIf(IS_LONG)("the set scales to zero, restarts at new addresses, and grows", async () => {
  await set.scale(0);
  await set.scale(4);
  await expectHealthy(3);
  expect(await idOf(3)).toBe(7);
  await set.scale(6);
  await expectHealthy(5);
  await set.scale(3);
  await expectHealthy(3);
  expect(set.events.filter((event) => !event.endsWith("ended with 75"))).toEqual([]);
});
