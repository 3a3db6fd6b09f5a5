// A process that indexes texts with one embedded engine, and searches when its parent asks.
// Its arguments are "MiniSearch", "Orama" or the URL of Kvorum's library, a directory, and a JSON
// file with the texts and queries. Each engine ranks the texts with all words, and returns ten.
import { readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

const [library, directory, file] = process.argv.slice(2);
const BATCH = 1_000;
const TRIES_MAX = 30;

async function openEngine() {
  if (library === "MiniSearch") {
    const { default: MiniSearch } = await import("minisearch");
    const index = new MiniSearch({ fields: ["body"] });
    return {
      add: (id, body) => index.add({ id, body }),
      search: (words) => index.search(words, { combineWith: "AND" }).length,
    };
  }
  if (library === "Orama") {
    const { create, insert, search } = await import("@orama/orama");
    const db = create({ schema: { body: "string" }, sort: { enabled: false } });
    return {
      add: (id, body) => insert(db, { id, body }),
      search: (term) => search(db, { term, threshold: 0, limit: 10 }).count,
    };
  }
  const db = await (await import(library)).open(directory);
  await db.command("FT.CREATE", "texts", "SCHEMA", "body", "TEXT", "NOSTEM");
  return {
    add: (id, body) => db.command("HSET", id, "body", body),
    search: async (words) => (await db.command("FT.SEARCH", "texts", words))[0],
  };
}

/** Counts the heap, and the buffers and WebAssembly memory outside it. */
async function usedBytes() {
  globalThis.gc();
  await setTimeout(200);
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

async function load(engine) {
  const { texts, queries } = JSON.parse(readFileSync(file, "utf8"));
  for (let start = 0; start < texts.length; start += BATCH) {
    const batch = texts.slice(start, start + BATCH);
    await Promise.all(batch.map(async (text, at) => engine.add(`${start + at}`, text)));
  }
  return queries;
}

const engine = await openEngine();
const emptyBytes = await usedBytes();
const queries = await load(engine);

// Kvorum indexes after the writes, which can take longer than one query may wait.
for (let tries = 1; ; tries++) {
  try {
    await engine.search(queries[0]);
    break;
  } catch (error) {
    if (error.code !== "TRYAGAIN" || tries === TRIES_MAX) throw error;
  }
}

/** Runs every query, and repeats that until the time is over. */
async function takeTurn(ms) {
  const endMs = performance.now() + ms;
  let [searches, matches] = [0, 0];
  do {
    for (const words of queries) matches += await engine.search(words);
    searches += queries.length;
  } while (performance.now() < endMs);
  return { searches, matches };
}

const before = process.cpuUsage();
const { searches, matches } = await takeTurn(0);
const { user, system } = process.cpuUsage(before);
const firstMs = (user + system) / 1000 / searches;
process.on("message", (ms) => void takeTurn(ms).then((turn) => process.send(turn)));
process.on("disconnect", () => process.exit());
process.send({ matches, firstMs, bytes: (await usedBytes()) - emptyBytes });
