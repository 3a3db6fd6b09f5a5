// Runs libraries that use search, unchanged, on three nodes with several shards, and through the
// kill of a leader. `node tools/search-clients.mjs` installs them.
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { fluentLangChain, langChain } from "./search/langchain.ts";
import { langGraphSaver, langGraphStore } from "./search/langgraph.ts";
import { mem0 } from "./search/mem0.ts";
import { nodeRedis } from "./search/node-redis.ts";
import { redisOm } from "./search/redis-om.ts";
import { hasLibraries, type Scenario } from "./search/scenario.ts";

const LIBRARIES: Record<string, (url: string) => Promise<Scenario>> = {
  "Redis OM with hashes": (url) => redisOm(url, "HASH"),
  "Redis OM with JSON": (url) => redisOm(url, "JSON"),
  "LangChain's vector store": langChain,
  "LangChain's fluent vector store": fluentLangChain,
  "LangGraph's saver": langGraphSaver,
  "LangGraph's store": langGraphStore,
  "mem0's store": mem0,
  "node-redis with RESP2": (url) => nodeRedis(url, 2),
  "node-redis with RESP3": (url) => nodeRedis(url, 3),
};
const NAMES = Object.keys(LIBRARIES);

const isSkipped = !hasLibraries && process.env["REQUIRE_PEERS"] !== "1";
if (isSkipped)
  process.stderr.write("Run node tools/search-clients.mjs to test search libraries.\n");

describe.skipIf(isSkipped)("libraries that use search", () => {
  const lab = new Lab();
  const scenarios = new Map<string, Scenario>();
  const rounds = new Map<string, number>();
  let cluster: ProcessCluster;
  let ids: readonly number[];
  /** The server to which the libraries connect. They know only one address, so it is not killed. */
  let gateway: number;

  const leaders = async (): Promise<number[]> =>
    (await cluster.shards(0)).map(({ leader }) => ids.indexOf(leader));

  beforeAll(async () => {
    vi.stubEnv("MEM0_TELEMETRY", "false");
    vi.stubEnv("MEM0_DIR", lab.freshDirectory("mem0"));
    for (const prefix of ["LANGSMITH", "LANGCHAIN"]) {
      for (const name of ["TRACING", "TRACING_V2"]) vi.stubEnv(`${prefix}_${name}`, "false");
    }
    cluster = await ProcessCluster.start(lab, { shards: 3 });
    ids = await cluster.refreshIds();
    gateway = cluster.others((await leaders())[0]!)[0]!;
  });

  afterAll(async () => {
    await Promise.all([...scenarios.values()].map((scenario) => scenario.close()));
    await lab.close();
    vi.unstubAllEnvs();
  });

  test.each(NAMES)("%s stores and finds documents", async (name) => {
    const scenario = await LIBRARIES[name]!(`redis://127.0.0.1:${cluster.ports[gateway]}`);
    scenarios.set(name, scenario);
    await expect(scenario.read()).resolves.toBeUndefined();
  });

  test("all keep working, without an error, while a leader is killed", async () => {
    const victim = await cluster.until("another server leads a shard", async () => {
      return (await leaders()).find((index) => index >= 0 && index !== gateway) ?? null;
    });
    let isKilled = false;
    const work = async (name: string, scenario: Scenario): Promise<void> => {
      for (let round = 0, isLast = false; !isLast; round++) {
        isLast = isKilled;
        await Promise.all([scenario.write(round), scenario.read()]);
        rounds.set(name, round + 1);
      }
    };
    const outcomes = [...scenarios].map(([name, scenario]) =>
      work(name, scenario).then(
        () => [],
        (error: unknown) => [`${name}: ${String(error)}`],
      ),
    );
    await Promise.race([...outcomes, vi.waitUntil(() => rounds.size > 0, { timeout: 60_000 })]);
    await cluster.kill(victim);
    isKilled = true;
    expect((await Promise.all(outcomes)).flat()).toEqual([]);
  });

  test.each(NAMES)("%s has lost nothing, and changes and deletes documents", async (name) => {
    expect(rounds.get(name)).toBeGreaterThan(1);
    await scenarios.get(name)!.finish(rounds.get(name)!);
    cluster.expectNoExits();
  });
});
