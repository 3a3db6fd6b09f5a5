// Tests real servers under load at their memory limit. No write may fail, memory use must stay near
// the limit, and all nodes must evict the same keys.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { repeats } from "../support/scale.ts";

const LIMIT_BYTES = 4 * 1024 * 1024;
const VALUE = "x".repeat(500);
const BATCHES = 60;
const BATCH_KEYS = 250;
/** The number of keys from each client's first batch that it keeps reading. */
const USED_KEYS = 100;

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(async () => {
  await lab.close();
});

function flags(policy: string): string[] {
  return ["--maxmemory", "4mb", "--maxmemory-policy", policy];
}

async function infoOf(connection: RespConnection, field: string): Promise<number> {
  const text = await connection.send("INFO");
  return Number(new RegExp(`n${field}:(\\d+)`).exec(text)?.[1]);
}

/** The keys that a client keeps reading. */
function usedBy(client: string): string[] {
  return Array.from({ length: USED_KEYS }, (_, key) => `${client}:0:${key}`);
}

/**
 * Pipelines writes of new keys, interleaved with reads of the first keys, and returns any error
 * replies. The clients run in lockstep, because the keys of a lagging client would look unused.
 */
async function load(
  connections: readonly RespConnection[],
  clients: readonly string[],
  expires = false,
): Promise<unknown[]> {
  const errors: unknown[] = [];
  for (let batch = 0; batch < BATCHES; batch++) {
    // The keys that stay in use also get the longest TTL.
    const expiry = expires ? ["EX", batch === 0 ? "2000" : "1000"] : [];
    const batches = connections.map((connection, at) => {
      const client = clients[at]!;
      const writes = Array.from({ length: BATCH_KEYS }, (_, key) => {
        return ["SET", `${client}:${batch}:${key}`, VALUE, ...expiry];
      });
      const uses = usedBy(client).map((key) => ["GET", key]);
      return connection.pipeline([...writes, ...uses]);
    });
    const replies = (await Promise.all(batches)).flat();
    errors.push(...replies.filter(({ kind }) => kind === "error"));
  }
  return errors;
}

// Random eviction would leave about 1 in 100 of the keys in use, because the key space turns over
// several times.
test.each([...repeats("allkeys-lru"), "volatile-lfu"])(
  "%s: a node under load keeps the keys that are in use",
  async (policy) => {
    const server = await KvorumServer.start(lab, { flags: flags(policy) });
    const clients = ["a", "b", "c"];
    const connections = await Promise.all(clients.map(() => RespConnection.open(server.port)));
    expect(await load(connections, clients, policy !== "allkeys-lru")).toEqual([]);
    const [first] = connections;
    // Read both numbers in one pipeline, because more keys may be evicted at any time.
    const [size, info] = await first!.pipeline([["DBSIZE"], ["INFO", "stats"]]);
    const evicted = Number(/evicted_keys:(\d+)/.exec(info!.text)?.[1]);
    expect(await infoOf(first!, "used_memory_dataset")).toBeLessThan(LIMIT_BYTES * 1.1);
    expect(await infoOf(first!, "used_memory_dataset")).toBeGreaterThan(LIMIT_BYTES * 0.9);
    expect(evicted).toBe(3 * BATCHES * BATCH_KEYS - Number(size!.text));
    const kept = Number((await first!.call("EXISTS", ...clients.flatMap(usedBy))).text);
    expect(kept / (clients.length * USED_KEYS)).toBeGreaterThan(0.8);
    for (const each of connections) each.close();
    await server.stop();
  },
);

test("three nodes that all receive writes evict the same number of keys", async () => {
  const cluster = await ProcessCluster.start(lab, { flags: flags("allkeys-lru") });
  const places = [0, 1, 2];
  const connections = await Promise.all(places.map(async (place) => cluster.connect(place)));
  expect(await load(connections, ["c0", "c1", "c2"])).toEqual([]);
  for (const place of places) await cluster.untilCaughtUp(place);
  const facts = connections.map(async (each) => {
    expect(await infoOf(each, "used_memory_dataset")).toBeLessThan(LIMIT_BYTES * 1.1);
    return [await infoOf(each, "evicted_keys"), /keys=\d+/.exec(await each.send("INFO"))?.[0]];
  });
  const [first, second, third] = await Promise.all(facts);
  expect(first![0]).toBeGreaterThan(10_000);
  expect([second, third]).toEqual([first, first]);
  for (const each of connections) each.close();
});
