// Five machines that fill share their data out by themselves, by what each can hold, and as their
// operator says afterwards.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { shardsIn, shardsWanted } from "../support/divided.ts";
import { Lab } from "../support/lab.ts";
import { tool } from "../support/shards.ts";
import { ProcessCluster } from "./trio.ts";

const KEYS = 3_000;
const VALUE = "v".repeat(1_000);
const IDS = [1, 2, 3, 4, 5];

const lab = new Lab();
let cluster: ProcessCluster;
let port: number;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, 5, (at) => ["--capacity", at === 4 ? "4mb" : "8mb"]);
  port = cluster.nodes[0]!.port;
});
afterAll(() => lab.close());

/** Waits until nothing is on its way, and for the parts of all slots that nodes vote for. */
async function untilShared(isSo: (parts: readonly number[]) => boolean): Promise<void> {
  const connection = await cluster.connect(0);
  for (;;) {
    const shards = shardsIn(await connection.call("KV.SHARD", "LIST"));
    const parts = IDS.map((id) => {
      const held = shards.filter(({ voters }) => voters.includes(id));
      return held.reduce((sum, { slotCount }) => sum + slotCount, 0) / SLOT_COUNT;
    });
    if (shards.every(({ isThere }) => isThere) && isSo(parts)) {
      connection.close();
      return;
    }
    await pause(200);
  }
}

test.skipIf(shardsWanted > 1)(
  "a node that fills hands over, and an operator takes that back",
  async () => {
    expect(await cluster.ask(3, "CONFIG", "GET", "copies")).toContain('"3"');
    const connection = await cluster.connect(1);
    const keys = Array.from({ length: KEYS }, (_, at) => `key:${at}`);
    await connection.pipeline(keys.map((key) => ["SET", key, VALUE]));
    // Three copies over four machines and a half: two thirds for each, and one third.
    const small = Number(await cluster.info(4, "node_id")) - 1;
    await untilShared((parts) =>
      parts.every((part, at) => Math.abs(part - (at === small ? 1 / 3 : 2 / 3)) < 0.05),
    );
    const { items } = await connection.call("MGET", ...keys);
    expect(items.filter(({ text }) => text === VALUE)).toHaveLength(KEYS);
    connection.close();
    expect(await tool(port, "status")).toContain("3 copies of each key on 5 machines");

    expect(await tool(port, "cluster copies all --dry-run")).toContain("each machine has all data");
    expect(await cluster.ask(0, "CONFIG", "GET", "copies")).toContain('"3"');
    await tool(port, "cluster copies all --yes");
    await untilShared((parts) => parts.every((part) => part === 1));
    expect(await cluster.ask(0, "CONFIG", "GET", "copies")).toContain('"all"');
  },
);
