// Runs the Sentinel and backup configuration of the Helm chart and of the Compose stack as real
// processes, with `rclone serve s3` as the object storage.
import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { callOrThrow } from "../../src/client/replies.ts";
import { type ClientAddress, withAddress } from "../../src/client/resp-client.ts";
import { itemsOf, textOf } from "../../src/resp/reply-reader.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { counts } from "../support/scale.ts";
import { type ComposeService, DeployPrograms } from "./deploy-programs.ts";
import { NAMESPACE, WITHOUT_HOST_SETTINGS } from "./deploy-programs.ts";
import { type Labels, objectOf, type PodSpec, secretOf, type StatefulSetSpec } from "./objects.ts";
import { PodHost, type Sandbox } from "./pod-host.ts";

const SOON = { timeout: 120_000, interval: 250 };
const URL_OF_BACKUP = "s3://backups/orders";
const KEYS = { AWS_ACCESS_KEY_ID: "of-the-test", AWS_SECRET_ACCESS_KEY: "only-on-loopback" };
const REGION = "eu-west-1";
const BACKUP_KEY = randomBytes(32).toString("hex");
const BACKUP_SECRETS = [
  secretOf("keys", KEYS),
  secretOf("encryption", { "backup.key": BACKUP_KEY }),
];

/** The pods of one deployment, and what a client needs to use them. */
interface Deployment {
  /** The nodes by their announced names. */
  readonly nodes: ReadonlyMap<string, Sandbox>;
  readonly backup: Sandbox;
  readonly masterName: string;
  readonly password: string;
  readonly sentinelPassword: string;
  readonly ca: Buffer | null;
}

let lab: Lab;
let programs: DeployPrograms;
let host: PodHost;
let endpoint: string;

async function startStorage(): Promise<string> {
  const directory = lab.freshDirectory("storage");
  mkdirSync(join(directory, "backups"));
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [`--addr=${address}`, `--auth-key=${Object.values(KEYS).join()}`];
  const files = [`--config=${programs.file("")}`, `--cache-dir=${lab.freshDirectory("cache")}`];
  const args = ["serve", "s3", directory, ...flags, ...files];
  await lab.start(deployTool("rclone")!, args, WITHOUT_HOST_SETTINGS).waitFor(/Starting s3 server/);
  return `http://${address}`;
}

function publish(nodes: ReadonlyMap<string, Sandbox>, ...services: string[]): void {
  const all = [...nodes.values()].map(({ ip }) => ip);
  const names = [...nodes].map(([name, { ip }]) => [name, [ip]]);
  host.publish(Object.fromEntries([...names, ...services.map((name) => [name, all])]));
}

/** Prepares the pod of the chart's restore Job. */
async function prepareRestore(): Promise<Sandbox> {
  const objects = await programs.render("kvorum", {
    nodes: 0,
    restore: { url: URL_OF_BACKUP, run: true },
    backup: { region: REGION, endpoint, credentialsSecret: "keys", encryptionSecret: "encryption" },
  });
  const { template } = objectOf<StatefulSetSpec>(objects, "Job", "kvorum-restore").spec;
  return host.prepare("kvorum-restore", template.spec, BACKUP_SECRETS);
}

async function expectSuccess(program: Program): Promise<void> {
  const { code } = await program.waitForExit();
  expect({ code, output: program.output }).toEqual({ code: 0, output: expect.any(String) });
}

/**
 * Writes the name of each Sentinel to the master that it reports, while the backup runs.
 *
 * @returns The names that a restore from the bucket contains.
 */
async function writeAndRestore(deployment: Deployment): Promise<string[]> {
  const { nodes, ca, masterName, password, sentinelPassword } = deployment;
  const addressOf = (name: string, port: number, secret: string): ClientAddress => {
    const tls = ca && { ca, cert: undefined, key: undefined, rejectUnauthorized: true };
    const target = { host: nodes.get(name)!.ip, port, tls: tls && { ...tls, servername: name } };
    return { ...target, password: secret, user: "" };
  };
  const running = [...nodes.values()].map((node) => node.run());
  await Promise.all(running.map((node) => node.waitFor(/kvorum \S+ ready/)));
  const backup = deployment.backup.run();
  await backup.waitFor(/continuous backup is running/);

  const masterAt = (name: string, secret: string): Promise<string[]> =>
    withAddress(addressOf(name, host.portFor(26379), secret), async (client) => {
      const reply = await callOrThrow(client, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName);
      return itemsOf(reply).map(textOf);
    });
  for (const name of nodes.keys()) {
    const write = async (): Promise<unknown> => {
      const [master, port] = await masterAt(name, sentinelPassword);
      expect([...nodes.keys()]).toContain(master);
      return withAddress(addressOf(master, Number(port), password), async (client) => {
        await callOrThrow(client, "SADD", "sentinels", name);
        return textOf(itemsOf(await callOrThrow(client, "ROLE"))[0]);
      });
    };
    await expect.poll(write, SOON).toBe("master");
    await expect(masterAt(name, "")).rejects.toThrow("NOAUTH");
  }
  backup.signal("SIGTERM");
  await expectSuccess(backup);
  await Promise.all(running.map((node) => node.kill()));

  const restore = await prepareRestore();
  await expectSuccess(restore.run());
  const data = restore.mounts.get("/data")!;
  const { port } = await KvorumServer.start(lab, { data, flags: ["--requirepass", password] });
  const address = { host: "127.0.0.1", port, password, user: "", tls: null };
  const members = await withAddress(address, (to) => callOrThrow(to, "SMEMBERS", "sentinels"));
  return itemsOf(members).map(textOf).toSorted();
}

/** Describes a Compose service as a pod, with the image's defaults. */
function podOf({ entrypoint, environment, volumes }: ComposeService): PodSpec {
  const variables = Object.entries({ KVORUM_PORT: "6379", KVORUM_DATA: "/data", ...environment });
  const container = {
    // The output of `config` is a Compose file again, so its dollar signs are still escaped.
    command: entrypoint?.map((word) => word.replaceAll("$$", "$")) ?? ["bin/kvorum", "server"],
    env: variables.flatMap(([name, value]) => (value === null ? [] : [{ name, value }])),
    volumeMounts: ["/tmp", ...volumes.map(({ target }) => target)].map((mountPath) => {
      return { name: mountPath, mountPath };
    }),
  };
  return { containers: [container] };
}

describe.skipIf(deployTool("rclone") === null)("Sentinel and the backup to S3", () => {
  beforeEach(async () => {
    lab = new Lab();
    programs = new DeployPrograms(lab);
    [host, endpoint] = [await PodHost.open(lab), await startStorage()];
  });
  afterEach(() => lab.close());

  test("work as the chart configures them, with TLS and encryption", async () => {
    const name = "orders-kvorum";
    const [service, headless] = [`${name}.${NAMESPACE}.svc`, `${name}-nodes.${NAMESPACE}.svc`];
    const certificate = host.certificateFor(service, `*.${headless}`);
    const secrets = { credentialsSecret: "keys", encryptionSecret: "encryption" };
    const objects = [
      secretOf("certificate", certificate),
      ...BACKUP_SECRETS,
      ...(await programs.render("orders", {
        tls: { enabled: true, existingSecret: "certificate" },
        sentinel: { enabled: true, name: "orders" },
        backup: { enabled: true, url: URL_OF_BACKUP, region: REGION, endpoint, ...secrets },
      })),
    ];
    const prepare = (set: string, ordinal: number): Sandbox => {
      const { template } = objectOf<StatefulSetSpec>(objects, "StatefulSet", set).spec;
      return host.prepare(`${set}-${ordinal}`, template.spec, objects);
    };
    const nodes = new Map([0, 1, 2].map((n) => [`${name}-${n}.${headless}`, prepare(name, n)]));
    publish(nodes, service, headless);
    const generated = objectOf(objects, "Secret", name).data!;
    const restored = await writeAndRestore({
      nodes,
      backup: prepare(`${name}-backup`, 0),
      masterName: "orders",
      password: atob(generated["password"]!),
      sentinelPassword: atob(generated["sentinel-password"]!),
      ca: Buffer.from(certificate["ca.crt"]),
    });
    expect(restored).toEqual([...nodes.keys()]);
  });

  test.runIf(counts.repeats > 0)("work as the Compose stack configures them", async () => {
    const password = "of-clients";
    const variables: Labels = {
      ...KEYS,
      KVORUM_REQUIREPASS: password,
      KVORUM_CLUSTER_SECRET: "of-nodes",
      BACKUP_URL: URL_OF_BACKUP,
      BACKUP_KEY,
      AWS_REGION: REGION,
      AWS_ENDPOINT_URL: endpoint,
    };
    const services = await programs.composeServices(variables, "backup");
    const prepare = (name: string): Sandbox => host.prepare(name, podOf(services[name]!), []);
    const nodes = new Map(["node1", "node2", "node3"].map((name) => [name, prepare(name)]));
    publish(nodes, "kvorum");
    const secrets = { password, sentinelPassword: password, ca: null };
    const backup = prepare("backup");
    const restored = await writeAndRestore({ nodes, backup, masterName: "mymaster", ...secrets });
    expect(restored).toEqual([...nodes.keys()]);
  });
});
