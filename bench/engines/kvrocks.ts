// The `kvrocks` benchmark: compares the disk engine with Kvrocks on loading, overwriting and
// reading more data than fits in memory. CPU time is counted until a server is idle again, because
// both continue with background work after the last reply.
import { fill, preload } from "../load/fill.ts";
import { runGenerator } from "../load/child.ts";
import { KEY_BYTES } from "../load/keys.ts";
import { startKvrocks } from "../servers/kvrocks.ts";
import { median, pairedRatio } from "../stats.ts";
import { cpuUsFor, type EnginesRow, rateOf, type EnginesContext, startEngine } from "./context.ts";
import { formatNumber, type ResultLine } from "./table.ts";

/** The ratio of the data size to the memory limit. */
const DATA_PER_MEMORY = 8;
const OVERWRITTEN_EVERY = 5;
const CLIENTS = 50;

interface Server {
  readonly port: number;
  readonly roots: readonly number[];
  kill(): Promise<void>;
}

/** One server's results in one round: CPU µs per loaded or overwritten key, and GETs per second. */
interface KvrocksRound {
  load: number;
  overwrite: number;
  gets: number;
}

/** Starts fresh servers for each round, and alternates which one runs first. */
export const compareWithKvrocks: EnginesRow = async (setting) => {
  const [short, long] = [await compare(setting, 100), await compare(setting, 1_000)];
  return [
    lineOf("load of 100-byte values", short, "load", 1.5, 1),
    lineOf("load of 1,000-byte values", long, "load", 1.2, 0.9),
    lineOf("overwrites of 100-byte values, 7 of 8 cold", short, "overwrite", 1.5, 1),
    lineOf(`GET of 100 bytes, ${CLIENTS} clients, 7 of 8 cold`, short, "gets", 0.9, 1.2),
    lineOf(`GET of 1,000 bytes, ${CLIENTS} clients, 7 of 8 cold`, long, "gets", 0.9, 1.2),
  ];
};

async function compare(setting: EnginesContext, valueBytes: number): Promise<KvrocksRound[][]> {
  const { rounds, "kvrocks-keys": keys } = setting.sizes;
  const megabytes = Math.ceil((keys * (KEY_BYTES + valueBytes)) / DATA_PER_MEMORY / 2 ** 20);
  const starts = [
    (): Promise<Server> => startEngine(setting, "disk", "no", megabytes),
    (): Promise<Server> => startKvrocks(setting.children, megabytes),
  ];
  const results: KvrocksRound[][] = [[], []];
  for (let round = 0; round < rounds; round++) {
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
      const server = await starts[side]!();
      results[side]!.push(await measure(setting, server, valueBytes, round));
      await server.kill();
    }
  }
  return results;
}

async function measure(
  { sizes }: EnginesContext,
  server: Server,
  valueBytes: number,
  round: number,
): Promise<KvrocksRound> {
  const { seconds, "kvrocks-keys": keys } = sizes;
  const { port, roots } = server;
  const load = (await cpuUsFor(server, () => preload(port, keys, valueBytes))) / keys;
  const times = { warmupMs: seconds * 200, measureMs: seconds * 1000 };
  const shape = { mix: "get", pipeline: 1, wait: false, keys, valueBytes } as const;
  const reads = { ...shape, ...times, clients: CLIENTS, readyCommands: keys, seed: round + 1 };
  const gets = await runGenerator("resp-load.ts", { ...reads, port, roots });
  if (gets.errors > 0) throw new Error(`${gets.errors} errors: ${gets.firstError}`);
  const some = { port, command: "set", keys, every: OVERWRITTEN_EVERY, seed: 2 } as const;
  const usec = await cpuUsFor(server, () =>
    fill({ ...some, valueBytes: [valueBytes, valueBytes] }),
  );
  return { load, overwrite: (usec * OVERWRITTEN_EVERY) / keys, gets: rateOf(gets) };
}

function lineOf(
  what: string,
  sides: readonly KvrocksRound[][],
  name: keyof KvrocksRound,
  must: number,
  aim: number,
): ResultLine {
  const [own, peer] = sides.map((side) => side.map((results) => results[name]));
  const isRate = name === "gets";
  const [first, second] = [own!, peer!].map((each) => formatNumber(median(each)));
  return {
    what: `${what}: ${isRate ? "operations a second" : "processor time"}`,
    peer: "Kvrocks",
    bar: { must, aim },
    better: isRate ? "higher" : "lower",
    unit: " times",
    figure: pairedRatio(own!, peer!),
    details: `${first} to ${second}${isRate ? "" : " µs"}`,
  };
}
