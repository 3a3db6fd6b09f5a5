// Search on a server: nearest vectors, the delay of other clients, growth, and restarts.
import { RespConnection, withConnection } from "../../test/support/resp-connection.ts";
import { DIMENSIONS, plainScan, textOf, twoWordsOf, vectorOf } from "../load/documents.ts";
import { cycle } from "../load/pipelines.ts";
import { alternate, interleave, repeated, type Sample, type Target } from "../measure.ts";
import { residentBytes, threadCpuSeconds } from "../proc.ts";
import { allFinished, type Fixture, type Run, type Scenario, type Server } from "../run.ts";
import { pause, until } from "../servers/children.ts";
import { infoFields, request, save } from "../servers/resp-control.ts";
import { loadBatches } from "./commands.ts";
import { textSearch } from "./text-search.ts";

const DOCUMENTS = 100_000;
const K = 10;
const QUERIES = 20;
const WARM_UP_MS = 1_000;
/** Most functions run once for each query, and V8 optimizes them only after many calls. */
const WARM_UP_QUERIES = 1_000;
const BUILD_TIMEOUT_MS = 600_000;
const VECTOR = `VECTOR HNSW 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`.split(" ");
/** Embedding services send about this many decimal places. */
const JSON_SCALE = 1e9;

function bytesOf(vector: Float32Array): Buffer {
  return Buffer.from(vector.buffer);
}

function queryVectors(): Float32Array[] {
  return Array.from({ length: QUERIES }, (_, at) => vectorOf(DOCUMENTS + at));
}

function loadHashes({ port, product }: Server, count: number): Promise<void> {
  return loadBatches(port, count, (numbers) =>
    numbers.map((number) => {
      const bytes = bytesOf(vectorOf(number)).toString("latin1");
      return product === "redis"
        ? ["VADD", "vectors", "FP32", bytes, `${number}`]
        : ["HSET", `${number}`, "body", textOf(number), "vector", bytes];
    }),
  );
}

/** Waits until an index is complete. A query fails with `TRYAGAIN` if that takes long. */
function untilIndexed(port: number, index: string, count: number): Promise<void> {
  const isComplete = async (): Promise<boolean> =>
    ((await request(port, "FT.SEARCH", index, "*", "LIMIT", "0", "0")) as number[])[0] === count;
  return until(`${index} is built`, [], isComplete, { timeoutMs: BUILD_TIMEOUT_MS });
}

/** Builds an index of the hashes. Its stop word keeps the server from reusing an earlier one. */
async function build(port: number, index: string, count: number): Promise<void> {
  const schema = ["SCHEMA", "body", "TEXT", "vector", ...VECTOR];
  await request(port, "FT.CREATE", index, "STOPWORDS", "1", index, ...schema);
  await untilIndexed(port, index, count);
}

async function nearest(client: RespConnection, index: string, to: Float32Array): Promise<number[]> {
  const options = ["NOCONTENT", "DIALECT", "2", "PARAMS", "2", "to", bytesOf(to)];
  const reply = await client.request("FT.SEARCH", index, `*=>[KNN ${K} @vector $to]`, ...options);
  return (reply as unknown[]).slice(1).map(Number);
}

async function runQueries(port: number, index: string, kind: "text" | "vector"): Promise<void> {
  await withConnection(port, async (client) => {
    for (const [at, vector] of queryVectors().entries()) {
      if (kind === "vector") await nearest(client, index, vector);
      else await client.request("FT.SEARCH", index, twoWordsOf(at));
    }
  });
}

/** Builds an index of the loaded hashes, and queries it until the server is warm. */
async function warmUp({ port }: Server, run: Run, count: number): Promise<void> {
  // Otherwise, the snapshot that the load makes due would be part of the first round.
  await save(port);
  await build(port, "vectors", count);
  for (let done = 0; done < run.scaled(WARM_UP_QUERIES); done += QUERIES) {
    await runQueries(port, "vectors", "text");
    await runQueries(port, "vectors", "vector");
  }
}

interface Finder extends Pick<Target, "name" | "pids"> {
  readonly find: (query: Float32Array) => Promise<number[]> | number[];
  readonly close: () => void;
}

async function openFinder(server: Server, run: Run, count: number): Promise<Finder> {
  await loadHashes(server, count);
  if (server.product === "kvorum") await warmUp(server, run, count);
  const client = await RespConnection.open(server.port);
  const similar = async (to: Float32Array): Promise<number[]> => {
    const reply = await client.request("VSIM", "vectors", "FP32", bytesOf(to), "COUNT", K);
    return (reply as unknown[]).map(Number);
  };
  return {
    name: server.name,
    pids: server.pids(),
    find: server.product === "redis" ? similar : (to) => nearest(client, "vectors", to),
    close: () => client.close(),
  };
}

function targetOf({ name, pids, find, close }: Finder): Target {
  const next = cycle(queryVectors());
  const run = async (ms: number): Promise<number> => {
    let count = 0;
    for (const endMs = performance.now() + ms; count === 0 || performance.now() < endMs; count++) {
      if ((await find(next())).length !== K) throw new Error(`${name} found too few vectors`);
    }
    return count;
  };
  return { name, pids, warmUpMs: WARM_UP_MS, driver: { run, close } };
}

const nearestVectors: Scenario = {
  name: "search-vectors",
  title: "The 10 nearest of 100,000 vectors with 384 dimensions; Redis 8 uses `VSIM`",
  async measure(run) {
    await run.stopAll();
    const count = run.scaled(DOCUMENTS);
    const vectors = new Float32Array(count * DIMENSIONS);
    for (let number = 0; number < count; number++)
      vectors.set(vectorOf(number), number * DIMENSIONS);
    const find = (query: Float32Array): number[] => plainScan(vectors, query, K);
    const finders: Finder[] = [{ name: "JavaScript", pids: [process.pid], find, close: () => {} }];
    for (const server of await run.servers({ fsync: "no" }, ["redis"])) {
      const version = (await infoFields(server.port, "server")).get("redis_version")!;
      if (server.product === "redis" && Number.parseInt(version, 10) < 8) continue;
      finders.push(await openFinder(server, run, count));
    }
    const hits = finders.map(() => 0);
    for (const query of queryVectors()) {
      const exact = find(query);
      for (const [at, finder] of finders.entries()) {
        hits[at]! += (await finder.find(query)).filter((number) => exact.includes(number)).length;
      }
    }
    const samples = await interleave(run, finders.map(targetOf));
    for (const [at, { name }] of finders.entries()) {
      samples[name]!["recall"] = [hits[at]! / QUERIES / K];
    }
    return samples;
  },
};

/** Returns the longest time that another client waits for a `GET` while `work` runs. */
function longestDelayMs(port: number, work: () => Promise<unknown>): Promise<number> {
  return withConnection(port, async (client) => {
    const state = { isDone: false, longestMs: 0 };
    const probe = async (): Promise<void> => {
      while (!state.isDone) {
        const startMs = performance.now();
        await client.request("GET", "none");
        state.longestMs = Math.max(state.longestMs, performance.now() - startMs);
      }
    };
    await allFinished([probe(), work().finally(() => (state.isDone = true))]);
    return state.longestMs;
  });
}

async function delays({ port }: Server, run: Run, round: number): Promise<Sample> {
  const [index, count] = [`round${round}`, run.scaled(DOCUMENTS)];
  return {
    "idle ms": await longestDelayMs(port, () => pause(run.scaled(WARM_UP_MS))),
    "build ms": await longestDelayMs(port, () => build(port, index, count)),
    "text ms": await longestDelayMs(port, () => runQueries(port, index, "text")),
    "vector ms": await longestDelayMs(port, () => runQueries(port, index, "vector")),
  };
}

function hashes(count: number): Fixture {
  return {
    fsync: "no",
    async load(server, run) {
      await loadHashes(server, run.scaled(count));
      await warmUp(server, run, run.scaled(count));
    },
  };
}

async function costs(server: Server, count: number, round: number): Promise<Sample> {
  const [port, index] = [server.port, `round${round}`];
  const cpuMs = async (work: () => Promise<void>): Promise<number> => {
    const before = threadCpuSeconds(server.pids());
    await work();
    return (threadCpuSeconds(server.pids()) - before) * 1000;
  };
  const buildMs = await cpuMs(() => build(port, index, count));
  const info = (await request(port, "FT.INFO", index)) as unknown[];
  return {
    "build CPU ms": buildMs,
    "text CPU ms": (await cpuMs(() => runQueries(port, index, "text"))) / QUERIES,
    "vector CPU ms": (await cpuMs(() => runQueries(port, index, "vector"))) / QUERIES,
    "index MB": Number(info[info.indexOf("total_index_memory_sz_mb") + 1]),
  };
}

const growth: Scenario = {
  name: "search-growth",
  title: "Time and memory at ten times the documents",
  async measure(run) {
    await run.stopAll();
    const sizes = [DOCUMENTS / 10, DOCUMENTS].map(async (size) => {
      const [server, count] = [
        await run.start(run.contenders().at(-1)!, hashes(size)),
        run.scaled(size),
      ];
      return { name: `${count.toLocaleString("en")} documents`, server, count };
    });
    return alternate(await allFinished(sizes), run.rounds(3), ({ server, count }, round) =>
      costs(server, count, round),
    );
  },
};

async function loadJson({ port }: Server, run: Run): Promise<void> {
  await loadBatches(port, run.scaled(DOCUMENTS), (numbers) =>
    numbers.map((number) => {
      const vector = Array.from(vectorOf(number), (x) => Math.round(x * JSON_SCALE) / JSON_SCALE);
      return ["JSON.SET", `${number}`, "$", JSON.stringify({ vector })];
    }),
  );
  await save(port);
  const schema = ["SCHEMA", "$.vector", "AS", "vector", ...VECTOR];
  await request(port, "FT.CREATE", "vectors", "ON", "JSON", ...schema);
}

async function restart(server: Server, run: Run): Promise<Sample> {
  await server.kill(0);
  const startMs = performance.now();
  server.launch(0);
  const port = await server.leaderPort();
  const readyMs = performance.now();
  await untilIndexed(port, "vectors", run.scaled(DOCUMENTS));
  return {
    "seconds until reads": (readyMs - startMs) / 1000,
    "seconds until search": (performance.now() - startMs) / 1000,
    "CPU seconds": threadCpuSeconds(server.pids()),
    "resident MB": residentBytes(server.pids()) / 1e6,
  };
}

export const searchScenarios: readonly Scenario[] = [
  nearestVectors,
  textSearch,
  repeated({
    name: "search-delay",
    title: "The longest delay of another client during a build and during queries",
    fixture: hashes(DOCUMENTS),
    rounds: 3,
    sample: delays,
  }),
  growth,
  repeated({
    name: "search-restart",
    title: "A restart with 100,000 JSON vectors of 384 dimensions",
    fixture: { fsync: "no", load: loadJson },
    rounds: 1,
    sample: restart,
  }),
];
