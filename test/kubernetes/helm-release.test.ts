// Installs, upgrades, scales and uninstalls the chart on a real control plane, with real processes
// as the pods, while a client writes. Each test builds on the state that the previous one left.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { readRunningStatus } from "../../src/cli/cluster/cluster-status.ts";
import { callOrThrow } from "../../src/client/replies.ts";
import { type RespClient, withAddress } from "../../src/client/resp-client.ts";
import { textOf } from "../../src/resp/reply-reader.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { Lab, repository } from "../support/lab.ts";
import { counts } from "../support/scale.ts";
import { ControlPlane } from "./control-plane.ts";
import { CHART, DeployPrograms, NAMESPACE } from "./deploy-programs.ts";
import { writeToEndpoints } from "./endpoint-writer.ts";
import { FakeKubelet, type RunningPod } from "./fake-kubelet.ts";
import { type KubeObject, type Labels, secretOf } from "./objects.ts";
import { PodHost } from "./pod-host.ts";

const SOON = { timeout: 180_000, interval: 250 };
/** These writes take several times as long as a hook that does not wait. */
const WRITES_WHILE_HELD = 25;
const IS_LONG = counts.repeats > 0;
const NAME = "orders-kvorum";
const API = `/api/v1/namespaces/${NAMESPACE}`;
const VALUES = {
  engine: "disk",
  tls: { enabled: true, existingSecret: "certificate" },
  settings: { "shutdown-delay-ms": 1_500 },
  minReadySeconds: 1,
};

let lab: Lab;
let programs: DeployPrograms;
let plane: ControlPlane;
let host: PodHost;
let kubelet: FakeKubelet;
let ca: Buffer;
let generated: Labels;
let writing: Promise<void> | undefined;
let isWriting = true;
const acknowledged: string[] = [];

function podOf(ordinal: number): RunningPod {
  return kubelet.pods.get(`${NAME}-${ordinal}`)!;
}

function at<T>({ sandbox }: RunningPod, use: (client: RespClient) => Promise<T>): Promise<T> {
  const servername = `${NAME}.${NAMESPACE}.svc`;
  const tls = { ca, cert: undefined, key: undefined, rejectUnauthorized: true, servername };
  const password = atob(generated["password"]!);
  return withAddress({ host: sandbox.ip, port: host.portFor(6379), password, user: "", tls }, use);
}

async function expectWrites(count: number): Promise<void> {
  const before = acknowledged.length;
  await expect.poll(() => acknowledged.length, SOON).toBeGreaterThanOrEqual(before + count);
}

function apply(values: object, ...flags: string[]): Promise<string> {
  const file = programs.file({ ...VALUES, ...values });
  return programs.helm("upgrade", "--install", "orders", CHART, "--values", file, ...flags);
}

async function storedSecret(): Promise<Labels> {
  return (await plane.call<KubeObject>("GET", `${API}/secrets/${NAME}`)).data!;
}

async function onlineAt(pod: RunningPod): Promise<number> {
  return (await at(pod, readRunningStatus)).nodes.filter(({ isOnline }) => isOnline).length;
}

/** Waits until the pods are the only members, and verifies the writes and the Secret. */
async function expectHealthy(nodes: number, voters: number): Promise<void> {
  await expect
    .poll(() => [kubelet.pods.size, kubelet.endpoints().length], SOON)
    .toEqual([nodes, nodes]);
  const seen = async (): Promise<unknown> => {
    const status = await at(podOf(0), readRunningStatus);
    return { online: status.nodes.map(({ isOnline }) => isOnline), voters: status.voters };
  };
  await expect.poll(seen, SOON).toEqual({ online: Array(nodes).fill(true), voters });
  await expectWrites(3);
  const keys = [...acknowledged];
  const values = await at(podOf(nodes - 1), (client) => {
    return Promise.all(keys.map(async (key) => textOf(await callOrThrow(client, "GET", key))));
  });
  expect(values).toEqual(keys);
  expect(await storedSecret()).toEqual(generated);
}

/** Changes the image while the first pod is down, and checks that only one node is ever down. */
async function upgradeWithBrokenPod(nodes: number, tag: string): Promise<void> {
  const [broken, last] = [podOf(0), podOf(nodes - 1)];
  broken.isBroken = true;
  await broken.process.kill();
  await expect.poll(() => onlineAt(last), SOON).toBe(nodes - 1);
  kubelet.stops.length = 0;
  await apply({ nodes, image: { tag } });
  // The controller does not wait for the broken pod, so only the hook keeps the node running.
  await expect.poll(() => last.isTerminating, SOON).toBe(true);
  await expectWrites(WRITES_WHILE_HELD);
  expect(kubelet.stops).toEqual([]);
  broken.isBroken = false;
  const images = (): unknown[] => kubelet.endpoints().map(({ sandbox }) => sandbox.container.image);
  await expect.poll(images, SOON).toEqual(Array(nodes).fill(`kvorum:${tag}`));
  const order = Array.from({ length: nodes }, (_, nth) => `${NAME}-${nodes - 1 - nth}`);
  const expected = order.map((name) => ({ name, running: nodes - 1, ready: nodes - 1 }));
  // The hook may see the repaired node return before the readiness probe does.
  expect(kubelet.stops).toMatchObject([
    { name: order[0], running: nodes - 1 },
    ...expected.slice(1),
  ]);
}

describe.skipIf(deployTool("kube-apiserver") === null)("a release", () => {
  beforeAll(async () => {
    lab = new Lab();
    programs = new DeployPrograms(lab);
    [plane, host] = [await ControlPlane.start(lab, programs), await PodHost.open(lab)];
    await plane.createNamespace(NAMESPACE);
    const names = [`${NAME}.${NAMESPACE}.svc`, `*.${NAME}-nodes.${NAMESPACE}.svc`];
    const certificate = host.certificateFor(...names);
    ca = Buffer.from(certificate["ca.crt"]);
    await plane.call("POST", `${API}/secrets`, secretOf("certificate", certificate));
    kubelet = new FakeKubelet(plane, host);
  });
  afterAll(async () => {
    isWriting = false;
    await kubelet?.close();
    await lab.close();
    await writing;
  });
  beforeEach(({ onTestFailed }) => {
    onTestFailed(() => {
      process.stderr.write(`${kubelet.events.join("\n")}\n`);
      for (const [name, pod] of kubelet.pods) {
        process.stderr.write(`${name}:\n${pod.process.output.slice(-3_000)}\n`);
      }
    });
  });

  test("the generated manifest can be applied over that of release 0.3.0", async () => {
    await plane.createNamespace("plain");
    const applyFile = async (...path: string[]): Promise<string[]> => {
      const flags = ["--namespace=plain", "--validate=strict", "--warnings-as-errors"];
      const output = "--output=jsonpath={range .items[*]}{.kind}/{.metadata.uid} {end}";
      const ids = await programs.kubectl(
        "apply",
        ...flags,
        output,
        "-f",
        join(repository, ...path),
      );
      return ids.trim().split(" ").toSorted();
    };
    const before = await applyFile("test", "kubernetes", "fixtures", "kvorum-0.3.0.yaml");
    expect(before).toHaveLength(7);
    expect(await applyFile("deploy", "kubernetes", "kvorum.yaml")).toEqual(before);
  });

  test("the API server accepts the optional objects and fields", async () => {
    const backup = { enabled: true, url: "s3://a/b", roleArn: "arn:a", encryptionSecret: "key" };
    const items = await programs.render("optional", {
      ...VALUES,
      backup,
      sentinel: { enabled: true },
      antiAffinity: "preferred",
      image: { pullPolicy: "Always", pullSecrets: ["registry"] },
      storage: { className: "fast" },
      nodeSelector: { pool: "data" },
      tolerations: [{ key: "data", operator: "Exists" }],
      podAnnotations: { owner: "shop" },
    });
    const file = programs.file({ apiVersion: "v1", kind: "List", items });
    const flags = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"];
    const output = await programs.kubectl("apply", "-n", NAMESPACE, ...flags, "-f", file);
    expect(output.match(/ created /g)).toHaveLength(items.length);
  });

  test("the installation forms a cluster with TLS and the disk engine", async () => {
    expect(await apply({})).toContain(`Clients connect to ${NAME}.${NAMESPACE}.svc:6379 with TLS`);
    generated = await storedSecret();
    expect(new Set(Object.values(generated)).size).toBe(3);
    writing = writeToEndpoints(() => (isWriting ? kubelet.endpoints() : null), at, acknowledged);
    await expectHealthy(3, 3);
    expect((await at(podOf(0), readRunningStatus)).diskBytes).not.toBeNull();
  });

  test("an upgrade does not stop a second node while one is down", async () => {
    await upgradeWithBrokenPod(3, "second");
    await expectHealthy(3, 3);
    expect(kubelet.events).toEqual([]);
  });

  test("scaling up adds nodes and restarts none", async () => {
    kubelet.stops.length = 0;
    await apply({ nodes: 5 }, "--reuse-values");
    await expectHealthy(5, 5);
    expect(kubelet.stops).toEqual([]);
  });

  test.runIf(IS_LONG)("an upgrade also waits if the quorum could spare two nodes", async () => {
    await upgradeWithBrokenPod(5, "third");
    await expectHealthy(5, 5);
    expect(kubelet.events).toEqual([]);
  });

  test("scaling down decommissions nodes", async () => {
    await apply({ nodes: 3 }, "--reuse-values");
    await expectHealthy(3, 3);
    expect(kubelet.events).toEqual([]);
  });

  test("an upgrade to fewer pods than the quorum needs is rejected", async () => {
    const values = { nodes: 1, bootstrapNodes: 1 };
    await expect(apply(values)).rejects.toThrow("bootstrapNodes cannot be lowered from 3");
  });

  test("the uninstallation keeps only the Secret and the volumes", async () => {
    await programs.helm("uninstall", "orders");
    await expect.poll(() => kubelet.pods.size, SOON).toBe(0);
    const kinds = "statefulsets,pods,services,pdb,sa,roles,rolebindings,secrets,pvc";
    const left = async (): Promise<string[]> =>
      (await programs.kubectl("get", kinds, "-n", NAMESPACE, "-o", "name")).trim().split("\n");
    const claims = [0, 1, 2, 3, 4].map((nth) => `persistentvolumeclaim/data-${NAME}-${nth}`);
    await expect.poll(left, SOON).toEqual(["secret/certificate", `secret/${NAME}`, ...claims]);
    // A hook that starts late finds that its service account has been deleted.
    const events = kubelet.events.splice(0);
    expect(events.filter((event) => !/the hook failed.*Error: 40[13]/s.test(event))).toEqual([]);
  });

  test.runIf(IS_LONG)("a new installation continues with the same data and secrets", async () => {
    await apply({}, "--wait");
    await expectHealthy(3, 3);
    expect(kubelet.events).toEqual([]);
  });

  test.runIf(IS_LONG)("a cluster that starts with one node grows to three", async () => {
    await apply({ nodes: 0 });
    await expect.poll(() => kubelet.pods.size, SOON).toBe(0);
    await programs.helm("uninstall", "orders");
    for (const nth of [0, 1, 2]) {
      rmSync(join(lab.directory, `data-${NAME}-${nth}`), { recursive: true });
    }
    acknowledged.length = 0;
    await apply({ nodes: 1, bootstrapNodes: 1 });
    await expectHealthy(1, 1);
    await apply({ nodes: 3, bootstrapNodes: 1 });
    await expectHealthy(3, 3);
    const old = [...kubelet.pods.values()];
    await apply({ nodes: 3, bootstrapNodes: 3 });
    await expect.poll(() => old.every(({ isTerminating }) => isTerminating), SOON).toBe(true);
    await expectHealthy(3, 3);
    expect(kubelet.events).toEqual([]);
  });
});
