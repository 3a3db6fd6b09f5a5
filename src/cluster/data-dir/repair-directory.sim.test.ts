// Tests that a repair of a single node discards and lists only the corrupt keys, and that it
// changes nothing if other replicas exist.
import { expect, test } from "vitest";
import { SimCluster } from "../testing/sim-cluster.ts";
import { ColdNode, valueOf } from "../testing/cold-node.ts";
import { type LostKeys, repairDirectory } from "./repair-directory.ts";

const KEYS = 60;

async function repair(cluster: SimCluster): Promise<LostKeys[]> {
  const host = cluster.world.host("n1");
  const { disk, clock, scheduler } = host.start();
  const losses: LostKeys[] = [];
  const told = { onProgress: () => {}, onLoss: (loss: LostKeys) => void losses.push(loss) };
  try {
    const machine = { disk, clock, scheduler, cacheBytes: 1, ...told };
    await cluster.world.settle(repairDirectory(machine, "/data"));
  } finally {
    host.kill();
  }
  return losses;
}

/** Flips a bit in every occurrence of a text in the value log files. */
function corrupt(cluster: SimCluster, text: string): void {
  const { storage } = cluster.world.host("n1");
  for (const path of storage.names.paths().filter((each) => each.endsWith(".values"))) {
    const bytes = storage.contents(path);
    for (let at = bytes.indexOf(text); at !== -1; at = bytes.indexOf(text, at + 1)) {
      storage.flipBit(path, at + text.length - 1);
    }
  }
}

/**
 * Returns a killed node with short values in one slot, half of them with an expiration time, and
 * long values in other slots.
 */
async function filled(): Promise<ColdNode> {
  const node = new ColdNode();
  await node.start();
  await node.fill(5);
  for (let at = 0; at < KEYS; at++) {
    await node.run("set", `{a}${at}.`, "short", ...(at % 2 === 0 ? ["ex", "100000"] : []));
  }
  await node.save();
  await node.run("set", "late", "in the log alone");
  await node.kill();
  return node;
}

test("discards a corrupt value and a corrupt leaf, and lists the readable key names", async () => {
  const node = await filled();
  corrupt(node.cluster, valueOf(3));
  corrupt(node.cluster, "{a}7.");
  expect((await node.check()).findings).toHaveLength(2);
  const losses = await repair(node.cluster);
  const named = losses.flatMap(({ keys }) => keys.map(String));
  const count = losses.reduce((sum, loss) => sum + loss.count, 0);
  expect(named).toContain("key:3");
  expect(count).toBeGreaterThan(3);
  expect(count).toBe(named.length + 1);
  expect((await node.check()).findings).toEqual([]);
  expect(await repair(node.cluster)).toEqual([]);
  await node.start();
  const all = [
    ...Array.from({ length: 5 }, (_, at) => `key:${at}`),
    ...Array.from({ length: KEYS }, (_, at) => `{a}${at}.`),
    "late",
  ];
  const left = all.filter((key) => key !== "{a}7." && !named.includes(key));
  const found = (await node.run("keys", "*")).split("\r\n").filter((line) => /^[^*$]/.test(line));
  expect(found.toSorted()).toEqual(left.toSorted());
  expect(await node.run("dbsize")).toBe(`:${left.length}\r\n`);
  expect(await node.run("set", "{a}7.", "anew")).toBe("+OK\r\n");
});

test("reports the readable contents of discarded strings", async () => {
  const node = await filled();
  await node.start();
  const long = (at: number): string => `${at} `.repeat(200);
  for (let at = 0; at < 3; at++) await node.run("set", `{b}${at}.`, long(at));
  await node.run("set", "{b}short", "brief");
  await node.run("rpush", "{b}list", "x");
  await node.save();
  await node.kill();
  corrupt(node.cluster, "brief");
  corrupt(node.cluster, valueOf(3));
  const told = (await repair(node.cluster)).flatMap(({ keys, values }) =>
    keys.map((key, at) => [String(key), values[at]?.toString("latin1") ?? null] as const),
  );
  const { "key:3": flipped, "{b}short": short, ...others } = Object.fromEntries(told);
  expect([flipped!.length, flipped!.slice(0, -1)]).toEqual([
    valueOf(3).length,
    valueOf(3).slice(0, -1),
  ]);
  expect(short).toMatch(/^brie[^f]$/);
  expect(others).toEqual({ "{b}0.": long(0), "{b}1.": long(1), "{b}2.": long(2), "{b}list": null });
});

test("discards exactly the keys of missing files", async () => {
  const node = await filled();
  const { names } = node.storage;
  for (const path of names.paths()) if (path.endsWith(".values")) names.remove(path);
  const losses = await repair(node.cluster);
  expect(losses.reduce((sum, { count }) => sum + count, 0)).toBe(KEYS + 5);
  await node.start();
  expect(await node.run("keys", "*")).toBe("*1\r\n$4\r\nlate\r\n");
});

test("discards nothing if the shard has other replicas", async () => {
  const cluster = new SimCluster(3);
  await cluster.form(3, 3, { engine: "disk", cacheBytes: 1 });
  await cluster.run(1, "set", "key", valueOf(1));
  await cluster.world.advance(2_000);
  await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
  cluster.kill(1);
  corrupt(cluster, valueOf(1));
  await expect(repair(cluster)).rejects.toMatchObject({
    code: "VALUE_CORRUPT",
    message: expect.stringMatching(/Shard 1 .*`kvorum snapshot`/),
  });
});
