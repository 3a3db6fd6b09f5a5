// Tests that each kind of read keeps its place in a pipeline if the leader's answers are lost.
import { beforeAll, expect, test } from "vitest";
import { viewOf } from "../../src/base/bytes.ts";
import { slotOf } from "../../src/base/slot.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import type { Machine } from "./machine.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { type PlainValue, plain } from "./testing/cluster-fixture.ts";

const NAMES = Array.from({ length: 30 }, (_, at) => `k${at}`);

let site: ChangeFeedFixture;
/** A key whose shard has no replica on one node. */
let key: string;

function isRemoteSomewhere(name: string): boolean {
  const slot = slotOf(viewOf(Buffer.from(name)), 0, name.length);
  return site.fleet.serving.some(({ server }) => !server!.resp.backend.hasReplica(slot));
}

beforeAll(async () => {
  await loadScripts();
  site = await ChangeFeedFixture.withRetention(4, 3, "no");
  const { sharding } = site.fleet.leader!.server!.cluster.node;
  await site.run(sharding.change((plan) => ({ ...plan, copies: 3 })));
  await site.advance(10_000);
  await site.poll("a replica is removed", async () => NAMES.some(isRemoteSomewhere));
  key = NAMES.find(isRemoteSomewhere)!;
});

/** Sends a pipeline, and drops the first response to each request that its node forwards. */
async function sendWithLosses(machine: Machine, lines: readonly string[]): Promise<PlainValue[]> {
  const { remoteShards } = machine.server!.cluster.node;
  const onResponse = remoteShards.onResponse.bind(remoteShards);
  const lost = new Set<number>();
  remoteShards.onResponse = (from, request, response) => {
    if (lost.has(request)) return onResponse(from, request, response);
    lost.add(request);
    site.world.schedule(20, () => remoteShards.resendTo(from));
    return 0;
  };
  const client = site.clientAt(machine);
  const replies = await site.run(
    client.callAll(lines.map((line) => line.replace("#", key).split(" "))),
  );
  client.close();
  remoteShards.onResponse = onResponse;
  return replies.map(plain);
}

test.each<[string, PlainValue]>([
  ["LLEN #", "1"],
  ["LRANGE # 0 -1", ["job"]],
  ["SORT_RO # ALPHA", ["job"]],
  ["MULTI; LLEN #; EXEC", ["1"]],
  ["EVAL_RO return(redis.call('LLEN',KEYS[1])) 1 #", "1"],
  ["EXISTS # a b c d e", "1"],
  ["DBSIZE", "1"],
])("%s does not see the following write on any node", async (read, expected) => {
  for (const machine of site.fleet.serving) {
    await site.sendTo(machine, "DEL", key);
    const replies = await sendWithLosses(machine, ["RPUSH # job", ...read.split("; "), "DEL #"]);
    expect(replies.slice(-2)).toEqual([expected, "1"]);
  }
});
