// Checks with promtool that a total outage and each critical problem raise a critical alert, and
// that no other problem does.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { nodeRules } from "../../src/server/report/health/node-rules.ts";
import { RULES as PROBLEMS } from "../../src/server/report/health/problems.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import { promtool, RULES } from "./alert-rules.ts";

const lab = new Lab();
afterAll(() => lab.close());

function target(node: number): string {
  return `job="kvorum",instance="node${node}"`;
}

/** Returns a promtool test of whether a critical alert fires after ten minutes. */
function caseOf(name: string, isCritical: boolean, series: Record<string, string>): object {
  const expr = 'group(ALERTS{alertstate="firing",severity="critical"})';
  const exp_samples = isCritical ? [{ labels: "{}", value: 1 }] : [];
  return {
    name,
    interval: "1m",
    input_series: Object.entries(series).map(([each, values]) => ({ series: each, values })),
    promql_expr_test: [{ expr, eval_time: "10m", exp_samples }],
  };
}

function run(tests: readonly object[]): Promise<string> {
  const path = join(lab.freshDirectory("alerts"), "cases.json");
  writeFileSync(path, JSON.stringify({ rule_files: [RULES], tests }));
  return promtool("test", "rules", path);
}

describe.skipIf(!isInstalled("promtool"))("a critical alert", () => {
  test("fires if no node is up", async () => {
    const up = (...values: string[]): Record<string, string> =>
      Object.fromEntries(values.map((each, at) => [`up{${target(at)}}`, `1x4 ${each}`]));
    const cases = [
      caseOf("all nodes are down", true, up("0x9", "0x9", "0x9")),
      caseOf("the only node is down", true, up("0x9")),
      caseOf("there are no targets", true, up("stale", "stale", "stale")),
      caseOf("one node is down", false, up("1x9", "1x9", "0x9")),
      caseOf("the only node restarts", false, up("1x4 0")),
    ];
    expect(await run(cases)).toContain("SUCCESS");
  });

  test("fires for exactly the critical problems", async () => {
    const cases = [...PROBLEMS.values()].map(({ code, severity }) => {
      const hasLeader = code !== "no-leader";
      const role = hasLeader ? "leader" : "follower";
      const view = nodeRules.some((rule) => rule.code === code) ? "own" : role;
      const labels = `code="${code}",severity="${severity}",view="${view}"`;
      return caseOf(code, severity === "critical", {
        [`up{${target(1)}}`]: "1x10",
        [`kvorum_raft_leader{${target(1)},shard="1"}`]: `${Number(hasLeader)}x10`,
        [`kvorum_problems{${target(1)},${labels}}`]: "1x10",
      });
    });
    expect(cases.length).toBeGreaterThan(nodeRules.length);
    expect(await run(cases)).toContain("SUCCESS");
  });
});
