// Follows the chart's restore procedure on a real control plane, with real processes as the pods.
// Each test builds on the state that the previous one left.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { readRunningStatus } from "../../src/cli/cluster/cluster-status.ts";
import { callOrThrow } from "../../src/client/replies.ts";
import { type RespClient, withAddress } from "../../src/client/resp-client.ts";
import { textOf } from "../../src/resp/reply-reader.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { KvorumServer, kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { counts } from "../support/scale.ts";
import { ControlPlane } from "./control-plane.ts";
import { CHART, DeployPrograms, NAMESPACE } from "./deploy-programs.ts";
import { FakeKubelet } from "./fake-kubelet.ts";
import { type KubeObject, secretOf, type StatefulSetSpec } from "./objects.ts";
import { PodHost, type Sandbox } from "./pod-host.ts";

const SOON = { timeout: 180_000, interval: 500 };
const API = `/api/v1/namespaces/${NAMESPACE}`;
const JOBS = `/apis/batch/v1/namespaces/${NAMESPACE}/jobs`;
const LOGIN = { password: "of-clients", user: "", tls: null };
const RUN = "--set=nodes=0,restore.run=true";
const VALUES = {
  auth: { existingSecret: "auth" },
  service: { ipFamilyPolicy: "PreferDualStack" },
  restore: { url: "/backups/orders", extraArgs: ["--expiries=moved"] },
  backup: {
    extraVolumes: [{ name: "backups", persistentVolumeClaim: { claimName: "backups" } }],
    extraVolumeMounts: [{ name: "backups", mountPath: "/backups" }],
  },
};

let lab: Lab;
let programs: DeployPrograms;
let plane: ControlPlane;
let host: PodHost;
let kubelet: FakeKubelet;
let job: Sandbox;

function apply(release: string, ...flags: string[]): Promise<string> {
  const file = programs.file(VALUES);
  return programs.helm("upgrade", "--install", release, CHART, "--values", file, ...flags);
}

/** Stands in for the Job controller. */
async function prepareJob(name: string): Promise<Sandbox> {
  const { spec } = await plane.call<KubeObject<StatefulSetSpec>>("GET", `${JOBS}/${name}`);
  return host.prepare(name, spec.template.spec, []);
}

async function resultOf(sandbox: Sandbox, command?: readonly string[]): Promise<string> {
  const program = sandbox.run(command);
  return `${(await program.waitForExit()).code}: ${program.output}`;
}

function at<T>(ordinal: number, use: (client: RespClient) => Promise<T>): Promise<T> {
  const { ip } = kubelet.pods.get(`kvorum-${ordinal}`)!.sandbox;
  return withAddress({ host: ip, port: host.portFor(6379), ...LOGIN }, use);
}

async function expectHealthy(value: string): Promise<void> {
  for (const ordinal of [0, 1, 2]) {
    const seen = async (): Promise<unknown> => {
      const { nodes, voters } = await at(ordinal, readRunningStatus);
      return { online: nodes.map(({ isOnline }) => isOnline), voters };
    };
    await expect.poll(seen, SOON).toEqual({ online: [true, true, true], voters: 3 });
    expect(textOf(await at(ordinal, (to) => callOrThrow(to, "GET", "order")))).toBe(value);
  }
}

async function takeBackup(): Promise<void> {
  const source = await KvorumServer.start(lab, { shards: 2 });
  const address = { host: "127.0.0.1", port: source.port, ...LOGIN, password: "" };
  await withAddress(address, (to) => callOrThrow(to, "SET", "order", "backed up"));
  const args = ["backup", join(lab.directory, "backups", "orders"), "-p", `${source.port}`];
  expect((await lab.start(kvorumPath, args).waitForExit()).code).toBe(0);
  await source.stop();
}

describe.runIf(counts.repeats > 0 && deployTool("kube-apiserver") !== null)("a restore", () => {
  beforeAll(async () => {
    lab = new Lab();
    programs = new DeployPrograms(lab);
    await takeBackup();
    [plane, host] = [await ControlPlane.start(lab, programs), await PodHost.open(lab)];
    await plane.createNamespace(NAMESPACE);
    const secret = secretOf("auth", { password: LOGIN.password, "cluster-secret": "of-nodes" });
    await plane.call("POST", `${API}/secrets`, secret);
    kubelet = new FakeKubelet(plane, host);
  });
  afterAll(async () => {
    await kubelet?.close();
    await lab.close();
  });

  test("fills the first volume, from which three pods form a cluster", async () => {
    expect(await apply("kvorum", RUN)).toContain("logs --follow job/kvorum-restore");
    const claim = (): Promise<unknown> =>
      plane.call("GET", `${API}/persistentvolumeclaims/data-kvorum-0`);
    const created = await claim();
    job = await prepareJob("kvorum-restore");
    expect(await resultOf(job)).toMatch(/^0: .*2 shards, 1 key/s);
    await apply("kvorum");
    await expectHealthy("backed up");
    expect(await claim()).toEqual(created);
  });

  test("is not repeated over live data", async () => {
    await at(0, (to) => callOrThrow(to, "SET", "order", "changed"));
    await expect(apply("kvorum", RUN)).rejects.toThrow("data-kvorum-1 exists");
    // A rollback, or a tool that cannot look up the volumes, would create the Job again.
    expect(await resultOf(job)).toMatch(/^1: .*is not empty/s);
    await expectHealthy("changed");
  });

  test("is not repeated when the first pod loses its volume", async () => {
    const pod = kubelet.pods.get("kvorum-0")!;
    const status = ["bin/kvorum", "status", "-h", pod.sandbox.ip, "-p", `${host.portFor(6379)}`];
    await expect.poll(() => resultOf(pod.sandbox, status), SOON).toContain(" healthy: 3");
    pod.isBroken = true;
    await pod.process.kill();
    rmSync(join(lab.directory, "data-kvorum-0"), { recursive: true });
    await apply("kvorum");
    expect(await plane.call("GET", JOBS)).toMatchObject({ items: [] });
    pod.isBroken = false;
    await expectHealthy("changed");
    expect(kubelet.events).toEqual([]);
  });

  test("that has failed leaves no empty cluster, even if its values are removed", async () => {
    const single = "--set=bootstrapNodes=1,nodes=1";
    await apply("failed", single, RUN, "--set=restore.at=2001-01-01 00:00Z");
    expect(await resultOf(await prepareJob("failed-kvorum-restore"))).toMatch(/^1: .*2001/s);
    await apply("failed", single, "--set=restore.url=");
    // A single pod that may bootstrap does so in its first attempt to join.
    const output = (): string => kubelet.pods.get("failed-kvorum-0")?.process.output ?? "";
    await expect.poll(output, SOON).toContain("waiting to become a member");
    const { sandbox } = kubelet.pods.get("failed-kvorum-0")!;
    expect(sandbox.container.command.join(" ")).not.toContain("BOOTSTRAP");
    expect(await sandbox.isReady()).toBe(false);
  });
});
