// Compares embedded text search with MiniSearch and Orama. Each engine has its own process.
import { fork } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { textOf, twoWordsOf } from "../load/documents.ts";
import { interleave, type Target } from "../measure.ts";
import { allFinished, type Run, type Scenario } from "../run.ts";

const PROGRAM = new URL("text-store.mjs", import.meta.url);
const TEXTS = 100_000;
/** Every turn runs all queries, because their costs differ widely. */
const QUERIES = 16;
const WARM_UP_MS = 1_500;

type Reply = Record<"searches" | "matches" | "firstMs" | "bytes", number>;

async function startEngine(
  { children }: Run,
  file: string,
  name: string,
  library = name,
): Promise<Target & Reply> {
  const args = [library, children.lab.freshDirectory("texts"), file];
  const child = fork(PROGRAM, args, { execArgv: ["--expose-gc"] });
  const close = (): void => void child.kill("SIGKILL");
  children.lab.onClose(close);
  const exited = once(child, "exit").then(() => Promise.reject(new Error(`${name} has exited`)));
  const reply = async (): Promise<Reply> =>
    (await Promise.race([once(child, "message"), exited]))[0] as Reply;
  const run = async (ms: number): Promise<number> => {
    child.send(ms);
    return (await reply()).searches;
  };
  const loaded = await reply();
  return { ...loaded, name, pids: [child.pid!], warmUpMs: WARM_UP_MS, driver: { run, close } };
}

export const textSearch: Scenario = {
  name: "search-text",
  title: "Two words in 100,000 documents, embedded",
  async measure(run) {
    await run.stopAll();
    const file = join(run.children.directory, "texts.json");
    const texts = Array.from({ length: run.scaled(TEXTS) }, (_, number) => textOf(number));
    const queries = Array.from({ length: QUERIES }, (_, number) => twoWordsOf(number));
    writeFileSync(file, JSON.stringify({ texts, queries }));
    const peers = ["MiniSearch", "Orama"].map((peer) => startEngine(run, file, peer));
    const builds = run.contenders().map(({ name, program }) => {
      return startEngine(run, file, name, new URL("../dist/index.js", pathToFileURL(program)).href);
    });
    const engines = await allFinished([...peers, ...builds]);
    const counts = engines.map(({ matches }) => matches);
    if (new Set(counts).size > 1) throw new Error(`the engines found ${counts.join(", ")} matches`);
    // Orama needs up to a minute for one turn, so only its first run of the queries is measured.
    const samples = await interleave(
      run,
      engines.filter(({ name }) => name !== "Orama"),
    );
    for (const { name, firstMs, bytes, driver } of engines) {
      const figures = { "CPU ms per first query": [firstMs], "MB with documents": [bytes / 1e6] };
      samples[name] = { ...samples[name], ...figures };
      await driver.close();
    }
    return samples;
  },
};
