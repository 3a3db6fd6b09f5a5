// Five machines that fill share their data out by themselves, by what each can hold, and as their
// operator says afterwards.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { SharingReport } from "../../src/server/report/types.ts";
import { shardsWanted } from "../support/divided.ts";
import { Lab } from "../support/lab.ts";
import { SteadyLoad, tool } from "../support/shards.ts";
import { ProcessCluster } from "./trio.ts";

const KEYS = 3_000;
const VALUE = "v".repeat(1_000);
const PLACES = [0, 1, 2, 3, 4];

const lab = new Lab();
let cluster: ProcessCluster;
let port: number;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, 5, (at) => ["--capacity", at === 4 ? "4mb" : "8mb"]);
  port = cluster.nodes[0]!.port;
});
afterAll(() => lab.close());

/** Waits until nothing is on its way, and nodes have told of their shares. */
async function until(isSo: (sharing: SharingReport) => boolean): Promise<SharingReport> {
  const connection = await cluster.connect(0);
  for (;;) {
    const { text } = await connection.call("INFO", "report");
    const { sharing } = JSON.parse(text.slice(text.indexOf("{"))) as { sharing: SharingReport };
    const isCalm = sharing.comingSlots + sharing.comingCopies === 0;
    if (isCalm && sharing.capacities.length === PLACES.length && isSo(sharing)) {
      connection.close();
      return sharing;
    }
    await pause(200);
  }
}

function heldOf({ capacities }: SharingReport): number[] {
  return capacities.map(({ heldBytes }) => heldBytes / (KEYS * VALUE.length));
}

test.skipIf(shardsWanted > 1)(
  "a node that fills hands over, and clients notice nothing",
  async () => {
    expect(await cluster.ask(3, "CONFIG", "GET", "copies")).toContain('"3"');
    const load = new SteadyLoad([port]);
    const connection = await cluster.connect(1);
    const keys = Array.from({ length: KEYS }, (_, at) => `key:${at}`);
    await connection.pipeline(keys.map((key) => ["SET", key, VALUE]));
    // Three copies over four machines and a half: two thirds, and one third.
    const shared = await until((now) => heldOf(now).every((part) => part > 0.2 && part < 0.95));
    await load.stop();
    expect(load.surprises).toEqual([]);
    const small = shared.capacities.findIndex(({ bytes }) => bytes === 4 * 1024 * 1024);
    expect(heldOf(shared)[small]).toBe(Math.min(...heldOf(shared)));
    expect(shared.voterSets.every((ids) => ids.length === 3)).toBe(true);
    const { items } = await connection.call("MGET", ...keys);
    expect(items.filter(({ text }) => text === VALUE)).toHaveLength(KEYS);
    connection.close();
    expect(await tool(port, "status")).toContain("3 copies of each key on 5 machines");

    const effect = await tool(port, "cluster copies all --dry-run");
    expect(effect).toContain("each machine has all data");
    expect(await cluster.ask(3, "CONFIG", "GET", "copies")).toContain('"3"');
    await tool(port, "cluster copies all --yes");
    await until((now) => now.copies === 0 && heldOf(now).every((part) => part > 1));
    expect(await cluster.ask(3, "CONFIG", "GET", "copies")).toContain('"all"');
  },
);
