// Validates deploy/compose.yaml with Docker Compose, which needs no container runtime for that.
import { existsSync, readFileSync } from "node:fs";
import { afterAll, describe, expect, test } from "vitest";
import { deployTool } from "../support/deploy-tools.ts";
import { Lab } from "../support/lab.ts";
import { CONFIG } from "../telemetry/alert-rules.ts";
import { DeployPrograms } from "./deploy-programs.ts";

const SECRETS = { KVORUM_REQUIREPASS: "of-clients", KVORUM_CLUSTER_SECRET: "of-nodes" };
const NODES = ["node1", "node2", "node3"];

const lab = new Lab();
const programs = new DeployPrograms(lab);
afterAll(() => lab.close());

describe.skipIf(deployTool("docker-compose") === null)("the Compose stack", () => {
  test("requires the two secrets", async () => {
    await expect(programs.composeServices({})).rejects.toThrow("required variable KVORUM_");
  });

  test("starts only the nodes by default, each with a Sentinel port", async () => {
    const services = await programs.composeServices(SECRETS);
    expect(Object.keys(services)).toEqual(NODES);
    for (const { ports, environment } of Object.values(services)) {
      expect(ports!.map(({ target }) => target)).toEqual([6379, 8379, 26379]);
      expect(environment).toMatchObject({
        KVORUM_SENTINEL_PORT: "26379",
        KVORUM_SENTINEL_PASSWORD: SECRETS.KVORUM_REQUIREPASS,
      });
    }
  });

  test("the profiles mount files that exist, and publish ports only on loopback", async () => {
    const services = await programs.composeServices(SECRETS, "backup", "monitoring");
    expect(Object.keys(services)).toEqual(["backup", "grafana", ...NODES, "prometheus"]);
    const all = Object.values(services);
    const mounted = all.flatMap(({ volumes }) => volumes).filter(({ type }) => type === "bind");
    expect(mounted.map(({ source }) => existsSync(source))).toEqual([true, true, true, true]);
    const addresses = all.flatMap(({ ports = [] }) => ports.map(({ host_ip }) => host_ip));
    expect(new Set(addresses)).toEqual(new Set(["127.0.0.1"]));
    const config = readFileSync(CONFIG, "utf8");
    for (const node of NODES) expect(config).toContain(`"${node}:8379"`);
    const target = /password_file: (\S+)/.exec(config)![1];
    expect(services["prometheus"]).toMatchObject({ secrets: [{ target }] });
  });
});
