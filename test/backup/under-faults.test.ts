// Takes backups of three real nodes with three shards during transactions, node kills and slot
// migrations. Each backup is restored and compared with the writes that clients saw acknowledged.
import { rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { connect, open } from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";
import { reshard } from "../support/shards.ts";
import { runOk } from "./helpers.ts";
import { counts } from "../support/scale.ts";

const ROUNDS = counts.backupsUnderFaults;
const WRITERS = [0, 1, 2, 3];
const FILLER_KEYS = Array.from({ length: 2_000 }, (_, at) => `ballast:${at}`);
const lab = new Lab();

afterAll(() => lab.close());

/** The keys that one writer increments together in a single transaction. */
function keysOf(writer: number): string[] {
  return ["a", "b", "c", "d"].map((letter) => `${letter}:${writer}`);
}

test("each backup is a consistent past state", { timeout: (ROUNDS + 8) * 60_000 }, async () => {
  const cluster = await ProcessCluster.start(lab);
  const ports = cluster.nodes.map(({ port }) => port);
  await using db = await connect(`kvorum://${ports.map((port) => `127.0.0.1:${port}`).join()}`);
  await Promise.all(FILLER_KEYS.map((key) => db.set(key, key.repeat(100))));
  await reshard(ports[0]!, 3);
  const [answered, sent] = [WRITERS.map(() => 0), WRITERS.map(() => 0)];
  const writing = { isWanted: true };
  const writers = WRITERS.map(async (writer) => {
    while (writing.isWanted) {
      sent[writer]!++;
      const raises = keysOf(writer).map((key) => ["INCR", key]);
      const [end] = await Promise.allSettled([db.batch(raises, { atomic: true })]);
      if (end.status === "fulfilled") answered[writer]!++;
      await pause(10);
    }
  });
  const directory = lab.freshDirectory("backup");
  for (let round = 0; round < ROUNDS; round++) {
    const [asked, killed] = [round % 3, (round + 1 + (round % 2)) % 3];
    const from = (round * 3571) % 12_000;
    await cluster.send(asked, "KV.SHARD", "MOVE", `${(round % 3) + 1}`, `${from}-${from + 4000}`);
    if (round % 4 === 1) await cluster.send(killed, "BGSAVE");
    const least = [...answered];
    const taking = runOk(lab, "backup", directory, "-p", ports[asked]!);
    await pause((round * 173) % 600);
    await cluster.kill(killed);
    await taking;
    const most = [...sent];
    await cluster.restart(killed);
    const data = lab.freshDirectory("restored");
    await runOk(lab, "restore", directory, "--to", data);
    const copy = await open(data);
    for (const writer of WRITERS) {
      const values = (await copy.mget(keysOf(writer))).map(Number);
      expect(new Set(values).size).toBe(1);
      expect(values[0]).toBeGreaterThanOrEqual(least[writer]!);
      expect(values[0]).toBeLessThanOrEqual(most[writer]!);
    }
    expect(await copy.mget(FILLER_KEYS)).toEqual(FILLER_KEYS.map((key) => key.repeat(100)));
    await copy.close();
    rmSync(data, { recursive: true });
  }
  writing.isWanted = false;
  await Promise.all(writers);
  expect(Math.min(...answered)).toBeGreaterThan(ROUNDS);
  expect(await runOk(lab, "backup", directory, "--check")).toContain("the backup is intact");
});
