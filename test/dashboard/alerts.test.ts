// Tests how the dashboard presents the problems that a node reports.
import { expect, test } from "vitest";
import { alertsOf } from "../../dashboard/src/alerts.ts";
import { formatTime } from "../../dashboard/src/format.ts";
import type { StateReport } from "../../src/server/report/types.ts";

test("banners have a level and an address, and combine nodes with the same problem", () => {
  const problems = [
    ["log-full", "critical", [1], "the disk of node 1 is full"],
    ["log-full", "critical", [2], "the disk of node 2 is full"],
    ["node-down", "degraded", [3], "node 3 is down"],
    ["no-failover", "degraded", [], "no failover"],
  ].map(([code, severity, nodes, summary]) => ({ code, severity, nodes, summary, remedy: "Act" }));
  const nodes = [1, 2, 3].map((id) => ({ id, host: "db", port: 7000 + id }));
  const alerts = alertsOf(
    { problems, tolerance: "1 down", cluster: { nodes }, backups: [] } as unknown as StateReport,
    null,
  );
  expect(alerts.map(({ tolerance }) => tolerance)).toEqual(["1 down", null, null]);
  expect(alerts.map(({ level, title, advice }) => `${level}: ${title}. ${advice}`)).toEqual([
    "bad: The disk of node 1 (db:7001) is full (also reported for node 2). Act.",
    "warning: Node 3 (db:7003) is down. Act.",
    "hint: No failover. Act.",
  ]);
});

test("a banner has the time of a backup as its table does, and leaves its location", () => {
  const timeMs = Date.UTC(2027, 0, 2);
  const utc = new Date(timeMs).toISOString();
  const summary = `the latest backup is stale: up to ${utc} (2 d ago) in /backups/${utc}`;
  const problems = [{ code: "backup-old", severity: "warning", nodes: [], summary, remedy: "Act" }];
  const state = { problems, cluster: { nodes: [] }, backups: [{ timeMs }] };
  expect(alertsOf(state as unknown as StateReport, null)[0]!.title).toBe(
    `The latest backup is stale: up to ${formatTime(timeMs)} (2 d ago) in /backups/${utc}`,
  );
});
