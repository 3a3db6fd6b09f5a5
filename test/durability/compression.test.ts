// Tests `--compression` on a real node, and the warning about a cache that is too large.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { backUp, run, runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import { repeats } from "../support/scale.ts";

const KEYS = 4_000;
const SINGLE_NODE = { fsync: "no", shards: 1, nodes: 1, engine: "memory" } as const;

const lab = new Lab();
afterAll(() => lab.close());

/** Returns a JSON document of about 1 KB that describes a purchase order. */
function orderOf(id: number): string {
  const items = Array.from({ length: 11 }, (_, at) => {
    const drawn = Math.imul(id * 11 + at + 1, 2_654_435_761) >>> 0;
    const price = { priceCents: drawn % 20_011, currency: "EUR" };
    return {
      sku: `SKU-${drawn % 999_983}`,
      name: drawn.toString(36),
      quantity: drawn % 7,
      ...price,
    };
  });
  return JSON.stringify({ id, status: "paid", createdAt: new Date(1.7e12 + id * 7_919), items });
}

const numbers = Array.from({ length: KEYS }, (_, at) => at);

async function expectOrders(data: string): Promise<void> {
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, data });
  const replies = await server.with((client) => client.pipeline(numbers.map((at) => ["GET", at])));
  expect(replies.map(({ text }) => text)).toEqual(numbers.map(orderOf));
  await server.stop();
}

test.each([...repeats(["lz4", 0.65]), ["zstd", 0.5]])(
  "%s compresses JSON to under %d of its size, and all tools can read it",
  async (algorithm, part) => {
    const flags = ["--engine", "disk", "--maxmemory", "1mb", "--compression", algorithm];
    const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags });
    const client = await server.connect();
    await client.pipeline(numbers.map((at) => ["SET", at, orderOf(at)]));
    await save(client);
    const directory = lab.freshDirectory("backup");
    await backUp(lab, server, directory);
    const info = (await client.call("INFO", "kvorum")).text;
    const bytes = numbers.reduce((sum, at) => sum + orderOf(at).length, 0);
    const diskBytes = Number(/value_log_live_bytes:(\d+)/.exec(info)![1]);
    expect(diskBytes).toBeGreaterThan(bytes / 5);
    expect(diskBytes).toBeLessThan(bytes * part);
    await server.kill();

    const { data } = server;
    // Releases without compression support reject this format version.
    expect(JSON.parse(readFileSync(join(data, "kvorum.json"), "utf8")).format).toBe(3);
    await expectOrders(data);
    await runOk(lab, "check", data);
    const restored = join(lab.freshDirectory("restored"), "data");
    await runOk(lab, "restore", directory, "--to", restored);
    await expectOrders(restored);
    await runOk(lab, "convert", data, "--engine", "memory");
    await expectOrders(data);
  },
);

test("compression is rejected without the disk engine", async () => {
  const { port, data } = await KvorumServer.prepare(lab);
  const words = ["server", "--port", port, "--data", data, "--compression", "lz4"];
  const { code, output } = await run(lab, ...words);
  expect([code === 0, output]).toEqual([false, expect.stringContaining("--engine disk")]);
});

test.each([
  ["100000gb", true],
  ["1mb", false],
])("a cache of %s logs a warning that it may not fit: %s", async (size, isTooMuch) => {
  const flags = ["--engine", "disk", "--maxmemory", size];
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags });
  await server.stop();
  expect(server.program.output.includes("may not fit into memory")).toBe(isTooMuch);
});
