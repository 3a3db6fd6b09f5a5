// Checks that a node's metrics and CLUSTER NODES agree with its reports.
import { expect, test } from "vitest";
import { infoFieldsOf } from "../../client/replies.ts";
import { FAMILIES } from "../../commands/description/families.ts";
import { mergedBuckets } from "../../http/merged-stats.ts";
import { LatencyHistogram } from "../../telemetry/latency-histogram.ts";
import { STAGES } from "../../replica/operations/stage-histograms.ts";
import { LocalClient } from "../local-client.ts";
import { serverMetricsText } from "../metrics/metrics.ts";
import { fakeMember, fakeValues } from "../testing/fake-node.ts";
import { ServerTester } from "../testing/server-tester.ts";
import { bucketsOfMetrics } from "./metric-buckets.ts";
import { stageBuckets } from "./state-report.ts";
import type { ClusterReport } from "./types.ts";
import { type ReplyValue, textOf } from "../../resp/reply-reader.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";

async function infoOf(tester: ServerTester, ...sections: string[]): Promise<Map<string, string>> {
  const client = new LocalClient(tester.server, { remote: "127.0.0.1:1", user: null });
  const reply = client.call("INFO", ...sections);
  tester.advance(1);
  return infoFieldsOf(await reply);
}

test("INFO report describes the node, and is not part of INFO everything", async () => {
  const tester = await ServerTester.start();
  const { node } = tester;
  const [shard] = node.shardList;
  node.memberList = [
    fakeMember(1, { zone: "room 1, left", hostLabel: "a" }),
    fakeMember(2, { lagBytes: 900, lagMs: 3_000, isBehind: true, isVoter: false }),
    fakeMember(3, { lagBytes: null, lagMs: null, isBehind: null, isOnline: false, zone: "b" }),
  ];
  node.shardList = [shard!, { ...shard!, number: 2, slots: [], leader: null }];
  const sizes = { bytes: 5, totalBytes: 9, bytesPerSecond: -1, leftMs: -1 };
  node.transferList = [{ shard: 2, from: 1, to: 2, phase: "sends", ...sizes, attempt: 1 }];
  node.keyCounts.set(0, 3).set(15, 4);
  node.valuesNow = fakeValues;
  const report: unknown = JSON.parse((await infoOf(tester, "report")).get("report")!);
  expect(report).toMatchObject({ keys: 7, voters: 2, diskBytes: fakeValues.diskBytes });
  expect((await infoOf(tester, "everything")).has("report")).toBe(false);
});

test("INFO cluster-report matches CLUSTER NODES and requires the same permission", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  tester.node.memberList = [fakeMember(1), fakeMember(2, { host: "fd00::2", peerPort: 9 })];
  const client = new LocalClient(tester.server, { remote: "127.0.0.1:1", user: null });
  const ask = (line: string): Promise<ReplyValue> => {
    const reply = client.send(line.split(" "));
    tester.advance(1);
    return reply;
  };
  const { nodes } = JSON.parse(
    infoFieldsOf(await ask("INFO cluster-report")).get("report")!,
  ) as ClusterReport;
  expect(nodes[1]).toMatchObject({ host: "fd00::2", peerPort: 9 });
  expect(textOf(await ask("CLUSTER NODES"))).toContain(`fd00::2:${nodes[1]!.port}@9`);
  const ann = tester.connect();
  expect(await tester.replyOf(ann, "ACL SETUSER ann on nopass +info")).toBe("+OK");
  ann.ask("AUTH ann any");
  expect(ann.ask("INFO cluster-report")).toMatch(/^-NOPERM .*'cluster\|nodes'/);
});

test("the stage metrics have the same buckets as the report", async () => {
  const { server, node } = await ServerTester.start();
  const stages = STAGES.map(() => new LatencyHistogram());
  for (const [at, histogram] of stages.entries()) histogram.record(100 * 10 ** at, 3);
  node.stages = FAMILIES.map((name) => (name === "string" || name === "hash" ? stages : null));
  const buckets = stageBuckets(node);
  expect(buckets["total"]!.at(-1)).toEqual([null, 6]);
  expect(mergedBuckets([bucketsOfMetrics(serverMetricsText(server))])).toEqual(buckets);
});
