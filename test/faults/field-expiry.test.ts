// Tests hash field expiration right after the leader is killed. All nodes must remove the same
// fields, including the old leader after its restart.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { expectSameData } from "../support/same-data.ts";

const HASHES = 20;
const FIELDS = 200;
const LIFE_MS = 2000;
/** More than the memory use of a hash with one field, and less than that of a full hash. */
const SMALL_BYTES = 1000;

let lab: Lab;
let cluster: ProcessCluster;

beforeAll(async () => {
  lab = new Lab("disk");
  cluster = await ProcessCluster.start(lab, { formation: "join" });
});

afterAll(async () => {
  await lab.close();
});

test("three nodes agree on what has expired", async () => {
  const old = await cluster.leaseholder();
  const writer = await cluster.nodes[old]!.connect();
  const fields = Array.from({ length: FIELDS }, (_, at) => [`field:${at}`, "v"]).flat();
  for (let at = 0; at < HASHES; at++) {
    await writer.send("HSETEX", `h${at}`, "PX", LIFE_MS, "FIELDS", FIELDS, ...fields);
    if (at > 0) await writer.send("HSET", `h${at}`, "stays", "v");
  }
  writer.close();
  await cluster.kill(old);
  const leader = await cluster.leaseholder(old);
  const reader = await cluster.nodes[leader]!.connect();
  const sizes = Array.from({ length: HASHES - 1 }, (_, at) => ["MEMORY", "USAGE", `h${at + 1}`]);
  await cluster.until("all fields are removed", async () => {
    const replies = await reader.pipeline(sizes);
    return replies.every(({ text }) => Number(text) < SMALL_BYTES);
  });
  expect(await reader.send("EXISTS", "h0", "h1")).toBe(":1");
  expect(await reader.send("HKEYS", "h1")).toBe('*["stays"]');
  reader.close();
  await cluster.restart(old);
  await cluster.untilHealthy();
  await expectSameData(cluster);
});
