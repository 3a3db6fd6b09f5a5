// Tests what servers report to `kvorum status` about removed nodes and about voters.
import { expect, test } from "vitest";
import { statusReport } from "../../src/server/report/state-report.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

test("a node reports that it was removed", async () => {
  const site = await MonitoredFixture.of(3, { onDisk: "none" });
  const { resp } = site.fleet.serving.find((machine) => machine !== site.leader)!.server!;
  expect(statusReport(resp).isRemoved).toBeUndefined();
  await site.command(`CLUSTER FORGET ${resp.node.identity.name}`);
  await site.world.advance(5_000);
  expect(statusReport(resp).isRemoved).toBe(true);
  expect(statusReport(site.leader.server!.resp).isRemoved).toBeUndefined();
});

test("each set of voters is reported with its shards", async () => {
  const site = await MonitoredFixture.of(3, { onDisk: "none" });
  await site.command("CONFIG SET balance off");
  await site.reshard(4, 1);
  await site.world.advance(5_000);
  const { voterSets, voterSetShards } = statusReport(site.leader.server!.resp).sharing;
  const reported = voterSetShards.flatMap((ids, at) => ids.map((id) => [id, voterSets[at]]));
  const listed = site.shardingReport.shards.map(({ id, voterIds }) => [id, voterIds]);
  expect(Object.fromEntries(reported)).toEqual(Object.fromEntries(listed));
});
