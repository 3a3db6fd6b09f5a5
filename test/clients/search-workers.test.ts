// Tests the search commands with node-redis on worker processes, as one server and as a cluster.
import { createClient, createCluster } from "redis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
let server: KvorumServer;

beforeAll(async () => {
  server = await KvorumServer.start(lab, { workers: 2, nodes: 1, shards: 2 });
});
afterAll(() => lab.close());

test.each([
  { RESP: 2, isCluster: false },
  { RESP: 3, isCluster: false },
  { RESP: 2, isCluster: true },
  { RESP: 3, isCluster: true },
] as const)("an index covers all workers: %j", async ({ RESP, isCluster }) => {
  const socket = { port: server.port };
  const client = isCluster
    ? createCluster({ RESP, rootNodes: [{ socket }] })
    : createClient({ RESP, socket });
  const other = createClient({ socket });
  await Promise.all([client.connect(), other.connect()]);
  try {
    await client.ft.create("items", { n: { type: "NUMERIC", SORTABLE: true } }, { PREFIX: "i:" });
    for (let n = 0; n < 20; n++) await client.hSet(`i:${n}`, { n });
    const LIMIT = { from: 0, size: 1 };
    const found = await client.ft.search("items", "@n:[5 +inf]", { SORTBY: "n", LIMIT });
    expect(found).toMatchObject({ total: 15, documents: [{ id: "i:5", value: { n: "5" } }] });
    expect(await client.ft.info("items")).toMatchObject({
      num_docs: 20,
      percent_indexed: 1,
      attributes: [{ identifier: "n", type: "NUMERIC", flags: ["SORTABLE"] }],
    });
    expect(await other.info("memory")).toContain("search_number_of_indexes:1\r");
    await other.flushAll();
    await expect(client.ft.search("items", "*")).rejects.toThrow("no such index");
  } finally {
    client.destroy();
    other.destroy();
  }
});
