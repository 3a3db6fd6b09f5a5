// Tests what the Helm chart renders without a cluster, and the files that are generated with it.
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseYaml } from "@redocly/openapi-core";
import { afterAll, describe, expect, test } from "vitest";
import { release } from "../../src/base/release.ts";
import { stsUrlOf } from "../../src/s3/address.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { Lab, repository } from "../support/lab.ts";
import { outputOf } from "../support/output-of.ts";
import { isInstalled } from "../support/redis-server.ts";
import { promtool, RULES } from "../telemetry/alert-rules.ts";
import { CHART, DeployPrograms, NAMESPACE } from "./deploy-programs.ts";
import { type KubeObject, type Labels, objectOf, type StatefulSetSpec } from "./objects.ts";

interface RuleFile {
  readonly groups: readonly { readonly rules: readonly Record<"alert" | "expr", string>[] }[];
}

const EVERYTHING = {
  tls: { enabled: true, existingSecret: "certificate" },
  sentinel: { enabled: true },
  metrics: { serviceMonitor: { enabled: true }, alerts: { enabled: true } },
  backup: { enabled: true, url: "s3://bucket/prefix", roleArn: "arn:aws:iam::1:role/backup" },
};

const RESTORE = { url: "s3://bucket/old", run: true };

const lab = new Lab();
const programs = new DeployPrograms(lab);
afterAll(() => lab.close());

function setOf(objects: readonly KubeObject[], name: string): StatefulSetSpec {
  return objectOf<StatefulSetSpec>(objects, "StatefulSet", name).spec;
}

/** The variables of a container. A value from a Secret has the form `SECRET/KEY`. */
function variablesOf({ template }: StatefulSetSpec): Labels {
  const pairs = template.spec.containers[0]!.env.map(({ name, value, valueFrom }) => {
    return [name, value ?? `${valueFrom?.secretKeyRef?.name}/${valueFrom?.secretKeyRef?.key}`];
  });
  return Object.fromEntries(pairs);
}

function extraVolume(name: string): Record<"extraVolumes" | "extraVolumeMounts", object[]> {
  return {
    extraVolumes: [{ name, configMap: { name } }],
    extraVolumeMounts: [{ name, mountPath: "/extra" }],
  };
}

function matches(selector: Labels, labels: Labels = {}): boolean {
  return Object.entries(selector).every(([name, value]) => labels[name] === value);
}

describe.skipIf(deployTool("helm") === null)("the chart", () => {
  test("the generated files are up to date", async () => {
    const script = join(repository, "tools", "chart-files.mjs");
    expect(await outputOf(process.execPath, [script, "--check"])).toBe("");
  });

  test.each([{}, EVERYTHING])("passes helm lint %#", async (values) => {
    const output = await programs.helm("lint", "--strict", CHART, "-f", programs.file(values));
    expect(output).toContain("0 chart(s) failed");
  });

  test.each([
    [{ replicas: 3 }, "additional properties 'replicas' not allowed"],
    [{ nodes: "three" }, "'/nodes'"],
    [{ nodes: 2 }, "nodes must be 0, or at least bootstrapNodes"],
    [{ engine: "rocksdb" }, "'/engine'"],
    [{ storage: { size: "16GB" } }, "'/storage/size'"],
    [{ resources: { limits: { memory: "512m" } } }, "'/resources/limits/memory'"],
    [{ resources: { limits: { memory: 512 } } }, "cannot run in 512 bytes"],
    [{ settings: { workers: 2 } }, "'workers'"],
    [{ tls: { enabled: true } }, "'/tls/existingSecret'"],
    [{ backup: { enabled: true } }, "'/backup/url'"],
    [{ backup: { url: "/mnt/backup" } }, "'/backup/url'"],
    [{ backup: { enabled: true, url: "s3://bucket" } }, "has no credentials"],
    [{ backup: { ...EVERYTHING.backup, credentialsSecret: "keys" } }, "but not both"],
    [{ auth: { admin: { user: "two words" } } }, "'/auth/admin/user'"],
    [{ ...EVERYTHING, restore: RESTORE }, "restore.run requires nodes: 0"],
    [{ ...EVERYTHING, restore: { url: "s3://bucket/prefix/" } }, "must differ from restore.url"],
    [{ nodes: 0, restore: RESTORE }, "has no credentials"],
    [{ nodes: 0, restore: { run: true } }, "'/restore/url'"],
    [{ fullnameOverride: "a".repeat(46) }, "at most 45"],
  ])("rejects %j", async (values, message) => {
    await expect(programs.render("orders", values)).rejects.toThrow(message);
  });

  test.each([
    [{}, "2730mb"],
    [{ engine: "disk" }, "1024mb"],
    [{ resources: { limits: { memory: "1.5G" } } }, "953mb"],
    [{ resources: { limits: { memory: 3 * 2 ** 30 } } }, "2048mb"],
    [{ resources: { limits: null, requests: { memory: "768Mi" } } }, "512mb"],
    [{ maxmemory: "1gb" }, "1gb"],
  ])("derives maxmemory from %j", async (values, expected) => {
    const set = setOf(await programs.render("kvorum", values), "kvorum");
    expect(variablesOf(set)["KVORUM_MAXMEMORY"]).toBe(expected);
  });

  test("passes on settings, users and the keys of an existing Secret", async () => {
    const objects = await programs.render("kvorum", {
      ...EVERYTHING,
      auth: { existingSecret: "own", passwordKey: "a", admin: { user: "ops", passwordKey: "b" } },
      settings: { "metrics-open": true, maxclients: 1_000_000, "trace-sample": 0.5, zone: "z" },
    });
    const set = setOf(objects, "kvorum");
    expect(variablesOf(set)).toMatchObject({
      KVORUM_REQUIREPASS: "own/a",
      KVORUM_CLI_AUTH: "own/b",
      KVORUM_SENTINEL_PASSWORD: "own/sentinel-password",
      KVORUM_METRICS_OPEN: "yes",
      KVORUM_MAXCLIENTS: "1000000",
      KVORUM_TRACE_SAMPLE: "0.5",
    });
    const hook = set.template.spec.containers[0]!.lifecycle!.preStop.exec.command[2];
    expect(hook).toMatch(/^[^\n]+ --user ops$/);
    expect(variablesOf(setOf(objects, "kvorum-backup"))).toEqual({
      KVORUM_CLI_AUTH: "own/a",
      AWS_ROLE_ARN: EVERYTHING.backup.roleArn,
      AWS_WEB_IDENTITY_TOKEN_FILE: "/identity/token",
    });
    const secrets = objects.filter(({ kind }) => kind === "Secret");
    expect(secrets.map(({ metadata }) => metadata.name)).toEqual(["kvorum-metrics"]);
  });

  test.each([
    ["https://minio.test:9000", "https://minio.test:9000/"],
    ["https://s3-1.elb.amazonaws.com", "https://s3-1.elb.amazonaws.com/"],
    ["https://bucket.vpce-1.s3.us-east-1.vpce.amazonaws.com", stsUrlOf({})],
  ])("with the endpoint %s, the role is assumed at %s", async (endpoint, sts) => {
    const objects = await programs.render("kvorum", { backup: { ...EVERYTHING.backup, endpoint } });
    const variables = variablesOf(setOf(objects, "kvorum-backup"));
    expect([variables["AWS_ENDPOINT_URL_S3"], stsUrlOf(variables)]).toEqual([endpoint, sts]);
  });

  test("all pods take extra volumes, and can leave their IDs to OpenShift", async () => {
    const objects = await programs.render("kvorum", {
      ...extraVolume("of-nodes"),
      nodes: 0,
      restore: RESTORE,
      backup: { ...EVERYTHING.backup, ...extraVolume("of-backup") },
      podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
    });
    for (const [kind, name, volume] of [
      ["StatefulSet", "kvorum", "of-nodes"],
      ["StatefulSet", "kvorum-backup", "of-backup"],
      ["Job", "kvorum-restore", "of-backup"],
    ]) {
      const { spec } = objectOf<StatefulSetSpec>(objects, kind, name).spec.template;
      const { extraVolumes, extraVolumeMounts } = extraVolume(volume);
      expect(spec.volumes).toContainEqual(extraVolumes[0]);
      expect(spec.containers[0]!.volumeMounts).toContainEqual(extraVolumeMounts[0]);
      expect(JSON.stringify(spec)).not.toMatch(/"(runAsUser|runAsGroup|fsGroup)"/);
    }
  });

  test.each([0, 3])("restore.url neither restores nor bootstraps with %i nodes", async (nodes) => {
    const objects = await programs.render("kvorum", { nodes, restore: { url: RESTORE.url } });
    expect(objects.map(({ kind }) => kind)).not.toContain("Job");
    expect(JSON.stringify(setOf(objects, "kvorum").template)).not.toMatch(/BOOTSTRAP|restore/);
  });

  test("accepts the reused values of a release that has no restore values", async () => {
    const objects = await programs.render("kvorum", { ...EVERYTHING, restore: null });
    expect(JSON.stringify(setOf(objects, "kvorum"))).toContain("KVORUM_BOOTSTRAP_EXPECT");
  });

  test("two releases share no names, and select only their own pods and services", async () => {
    const names = ["kvorum", "orders-kvorum"];
    const objects = [
      ...(await programs.render("kvorum", EVERYTHING)),
      ...(await programs.render("orders", EVERYTHING)),
    ];
    const ids = objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`);
    expect(new Set(ids).size).toBe(ids.length);
    const selected = (kind: string, selector: Labels): string[] =>
      objects
        .filter((each) => each.kind === kind)
        .filter(({ metadata, spec }) => {
          return matches(
            selector,
            ((spec as StatefulSetSpec).template?.metadata ?? metadata).labels,
          );
        })
        .map(({ metadata }) => metadata.name);
    for (const name of names) {
      const service = objectOf<{ selector: Labels }>(objects, "Service", name);
      expect(selected("StatefulSet", service.spec.selector)).toEqual([name]);
      expect(selected("StatefulSet", setOf(objects, name).selector.matchLabels)).toEqual([name]);
      const monitor = objectOf<StatefulSetSpec>(objects, "ServiceMonitor", name);
      expect(selected("Service", monitor.spec.selector.matchLabels)).toEqual([`${name}-nodes`]);
      expect(setOf(objects, `${name}-backup`).replicas).toBe(1);
    }
  });

  test("works as a packaged subchart, with aliases, conditions and global values", async () => {
    const parent = lab.freshDirectory("parent");
    const dependencies = ["cache", "queue", "unused"].map((alias) => {
      return { name: "kvorum", version: release, alias, condition: `${alias}.enabled` };
    });
    const chart = { apiVersion: "v2", name: "shop", version: "1.0.0", dependencies };
    writeFileSync(join(parent, "Chart.yaml"), JSON.stringify(chart));
    const template = `apiVersion: v1
kind: ConfigMap
metadata: { name: application }
data:
  host: {{ include "kvorum.host" .Subcharts.cache }}
  secret: {{ include "kvorum.secretName" .Subcharts.cache }}`;
    cpSync(programs.file(template), join(parent, "templates", "application.yaml"));
    await programs.helm("package", CHART, "--destination", join(parent, "charts"));
    const global = { imageRegistry: "registry.test", imagePullSecrets: ["a"], storageClass: "ssd" };
    const values = {
      global: { ...global, ofAnotherChart: true },
      cache: { enabled: true, ...EVERYTHING },
      queue: { enabled: true, nodes: 5, image: { pullSecrets: [{ name: "b" }] } },
      unused: { enabled: false },
    };
    const objects = await programs.render("app", values, parent);
    expect(objects.filter(({ metadata }) => metadata.name.includes("unused"))).toEqual([]);
    expect(setOf(objects, "app-cache").replicas).toBe(3);
    expect(setOf(objects, "app-queue")).toMatchObject({
      replicas: 5,
      volumeClaimTemplates: [{ spec: { storageClassName: "ssd" } }],
      template: {
        spec: {
          imagePullSecrets: [{ name: "a" }, { name: "b" }],
          containers: [{ image: `registry.test/kvorum:${release}` }],
        },
      },
    });
    const { data } = objectOf(objects, "ConfigMap", "application");
    expect(data).toEqual({ host: `app-cache.${NAMESPACE}.svc`, secret: "app-cache" });
    expect(objectOf<RuleFile>(objects, "PrometheusRule", "app-cache").spec.groups).toHaveLength(1);
  });

  test.skipIf(!isInstalled("promtool"))("the alerts consider only their own release", async () => {
    const objects = await programs.render("orders", EVERYTHING);
    const { spec } = objectOf<RuleFile>(objects, "PrometheusRule", "orders-kvorum");
    const scope = `namespace="${NAMESPACE}",service="orders-kvorum-nodes"`;
    const expressions = (file: RuleFile): string[] => file.groups[0]!.rules.map(({ expr }) => expr);
    const unscoped = expressions(spec).map((expr) => {
      return expr.replaceAll(`{${scope}}`, "").replaceAll(`${scope},`, "");
    });
    expect(unscoped).toEqual(expressions(parseYaml(readFileSync(RULES, "utf8")) as RuleFile));
    const other = `namespace="${NAMESPACE}",service="other-nodes"`;
    const input_series = [
      { series: `kvorum_raft_leader{${scope},shard="1"}`, values: "0x5" },
      { series: `kvorum_raft_leader{${other},shard="1"}`, values: "1x5" },
      { series: `up{${other},job="kvorum"}`, values: "1x5" },
      { series: `up{${other},job="kvorum",instance="b"}`, values: "0x5" },
    ];
    const firing = {
      expr: 'group by (alertname, namespace, service) (ALERTS{alertstate="firing"})',
      eval_time: "3m",
      exp_samples: ["KvorumClusterDown", "KvorumNoLeader"].map((name) => {
        return { labels: `{alertname="${name}",${scope}}`, value: 1 };
      }),
    };
    const tests = [{ interval: "1m", input_series, promql_expr_test: [firing] }];
    const file = programs.file({ rule_files: [programs.file(spec)], tests });
    expect(await promtool("test", "rules", file)).toContain("SUCCESS");
  });

  test("a release without nodes has every alert except the one for a total outage", async () => {
    const objects = await programs.render("orders", { ...EVERYTHING, nodes: 0 });
    const { spec } = objectOf<RuleFile>(objects, "PrometheusRule", "orders-kvorum");
    const names = (file: RuleFile): string[] => file.groups[0]!.rules.map(({ alert }) => alert);
    const all = names(parseYaml(readFileSync(RULES, "utf8")) as RuleFile);
    expect(["KvorumClusterDown", ...names(spec)]).toEqual(all);
  });
});
