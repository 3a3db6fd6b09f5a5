// Tests operations near the size limit of the Raft log. Through any node, they either succeed or
// fail with an error that names the limit, and no node crashes.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const NODES = [1, 2, 3];
const KIB = 1024;
/** Allows for the operation's header and the key. */
const HEAD_BYTES = 100;

let cluster: SimCluster;

beforeEach(async () => {
  changeLimits({ messageBytesMax: 1024 * KIB });
  cluster = new SimCluster(1);
  await cluster.form(3, 3);
});
afterEach(() => changeLimits({}));

describe("a large value", () => {
  test("of the maximum size is accepted by every node", async () => {
    const value = "v".repeat(limits.operationBytesMax - HEAD_BYTES);
    for (const node of NODES) {
      expect(await cluster.run(node, "set", `key:${node}`, value)).toBe("+OK\r\n");
      expect(await cluster.run(node, "strlen", `key:${node}`)).toBe(`:${value.length}\r\n`);
    }
    await cluster.untilConverged();
  });

  test("over the limit is rejected by every node, and changes nothing", async () => {
    const value = "v".repeat(limits.operationBytesMax);
    for (const node of NODES) {
      const refusal = await cluster.run(node, "set", "key", value);
      expect(refusal).toMatch(
        /^-ERR .* too large: it has \d+ bytes, but the Raft log accepts at most \d+/,
      );
      expect(refusal).toContain(` ${limits.operationBytesMax}\r\n`);
      expect(await cluster.run(node, "exists", "key")).toBe(":0\r\n");
    }
    for (const node of NODES) expect(cluster.machine(node).fatal).toBeNull();
  });

  test("is accepted even if it arrives together with other large values", async () => {
    const half = "v".repeat(limits.batchBytesMax - HEAD_BYTES);
    const most = "v".repeat(limits.operationBytesMax - HEAD_BYTES);
    const clients = NODES.flatMap((node) => [cluster.client(node), cluster.client(node)]);
    const replies = clients.map((client, place) =>
      client.run("set", `key:${place}`, place % 2 === 0 ? half : most),
    );
    const all = await cluster.world.settle(Promise.all(replies), 60_000);
    expect(all).toEqual(clients.map(() => "+OK\r\n"));
    await cluster.untilConverged();
  });
});
