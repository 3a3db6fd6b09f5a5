// Tests `db.backup`, which copies an embedded database to a directory that opens as an independent
// database.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { open } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";
import { reshard } from "../support/shards.ts";

const lab = new Lab();

afterAll(() => lab.close());

function clusterIdOf(directory: string): string {
  const file = JSON.parse(readFileSync(join(directory, "kvorum.json"), "utf8")) as {
    identity: { clusterId: string };
  };
  return file.identity.clusterId;
}

test.each(["memory", "disk"] as const)(
  "a backup opens alongside its original: %s",
  async (engine) => {
    const [data, to] = [
      lab.freshDirectory("data"),
      join(lab.freshDirectory("copy"), "of", "today"),
    ];
    await using db = await open(data, { engine, maxMemory: engine === "disk" ? "1mb" : 0 });
    const keys = Array.from({ length: 3000 }, (_, at) => `key:${at}`);
    await Promise.all(keys.map((key) => db.set(key, key.repeat(200))));
    await db.backup(to);
    await db.set("later", "1");
    await using copy = await open(to);
    expect(await copy.mget(keys)).toEqual(keys.map((key) => key.repeat(200)));
    expect(await copy.get("later")).toBeNull();
    expect(await copy.incr("own")).toBe(1);
    expect(clusterIdOf(to)).not.toBe(clusterIdOf(data));
  },
);

test("backs up an in-memory database, even with a virtual clock while closing", async () => {
  const [first, second] = [lab.freshDirectory("copy"), lab.freshDirectory("copy")];
  const db = await open(":memory:", { clock: "virtual" });
  await db.set("a", "1");
  await Promise.all([db.backup(first), db.backup(second), db.close()]);
  await expect(db.backup(lab.freshDirectory("copy"))).rejects.toMatchObject({ code: "CLOSED" });
  for (const directory of [first, second]) {
    await using copy = await open(directory);
    expect(await copy.get("a")).toBe("1");
  }
});

test("a backup never contains part of a cross-shard transaction", async () => {
  await using db = await open(lab.freshDirectory("data"), { listen: { port: 0 } });
  await reshard(db.port!, 3);
  const keys = ["a", "b", "c"];
  const writing = { isWanted: true, count: 0 };
  const write = async (): Promise<void> => {
    for (; writing.isWanted; writing.count++) {
      await db.batch(
        keys.map((key) => ["INCR", key]),
        { atomic: true },
      );
    }
  };
  const writers = [write(), write()];
  const copies: [string, number][] = [];
  for (let count = 0; count < 4; count++) {
    copies.push([lab.freshDirectory("copy"), writing.count]);
    await db.backup(copies.at(-1)![0]);
  }
  writing.isWanted = false;
  await Promise.all(writers);
  for (const [directory, least] of copies) {
    await using copy = await open(directory);
    const values = (await copy.mget(keys)).map(Number);
    expect(new Set(values).size).toBe(1);
    expect(values[0]).toBeGreaterThanOrEqual(least);
  }
});

test("rejects a non-empty directory and leaves it unchanged", async () => {
  const to = lab.freshDirectory("copy");
  writeFileSync(join(to, "notes.txt"), "mine");
  await using db = await open(":memory:");
  await expect(db.backup(to)).rejects.toMatchObject({ code: "NOT_EMPTY" });
  expect(readdirSync(to)).toEqual(["notes.txt"]);
});
