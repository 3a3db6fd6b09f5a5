// Compares `--workers 2` with one process and with Redis. The commands mostly compute, because with
// cheap ones, the load generator would need one of two cores for itself.
import { slotOfKey } from "../../src/base/slot.ts";
import { closedLoop } from "../load/loops.ts";
import { cycle, PipelineConnection, pipelineOf } from "../load/pipelines.ts";
import { type Driver, warm } from "../measure.ts";
import { ONE_PROCESS } from "../report/results.ts";
import type { Scenario, Server } from "../run.ts";
import { slotLeaders } from "../servers/resp-control.ts";
import { CLIENTS, type Context, loadBatches } from "./commands.ts";

const TAGS = Array.from({ length: 100 }, (_, at) => `{${at}}`);
const MEMBERS = 1_000;
const SCRIPT = `local sum = redis.call('SCARD', KEYS[1])
for i = 1, 5000 do sum = (sum * 31 + i) % 65521 end
return 1 + sum`;

type Command = (tag: string) => string[];
const script: Command = (tag) => ["EVAL", SCRIPT, "1", `${tag}a`];
const intersection: Command = (tag) => ["SINTERCARD", "2", `${tag}a`, `${tag}b`];

/** Gives each tag two sets, which share half of their members. */
function loadSets({ port }: Server): Promise<void> {
  const members = (first: number): string[] =>
    Array.from({ length: MEMBERS }, (_, at) => `member:${first + at}`);
  const [a, b] = [members(0), members(MEMBERS / 2)];
  return loadBatches(port, TAGS.length, (numbers) =>
    numbers.flatMap((at) => [
      ["SADD", `${TAGS[at]}a`, ...a],
      ["SADD", `${TAGS[at]}b`, ...b],
    ]),
  );
}

/** Returns the tags that the clients of each port use. */
async function routesOf(server: Server, isCluster: boolean): Promise<[number, string[]][]> {
  if (!isCluster || server.product !== "kvorum") return [[server.port, TAGS]];
  const leaders = await slotLeaders(server.port);
  const ports = TAGS.map((tag) => leaders[slotOfKey(Buffer.from(tag))]!);
  return [...new Set(ports)].map((port) => [port, TAGS.filter((_, at) => ports[at] === port)]);
}

/** A cluster client sends each command to its worker, and a standalone one to the shared port. */
async function open(server: Server, command: Command, isCluster: boolean): Promise<Driver> {
  const routes = await routesOf(server, isCluster);
  const groups = await Promise.all(
    routes.map(([port]) =>
      PipelineConnection.open(port, CLIENTS / routes.length, { integerMin: 1 }),
    ),
  );
  const calls = routes.flatMap(([, tags], at) => {
    const next = cycle(tags.map((tag) => pipelineOf([command(tag)])));
    return groups[at]!.map((each) => () => each.send(next()));
  });
  return {
    run: (ms, latencies) => closedLoop(calls, ms, latencies),
    close: () => groups.flat().forEach((each) => each.close()),
  };
}

const context: Context = {
  fixture: {
    fsync: "always",
    load: loadSets,
    variants: { [ONE_PROCESS]: {}, "": { workers: 2 } },
    // The fixed cost of a round hardly matters beside these commands.
    warmUpRounds: 0,
  },
  peers: ["redis"],
  turnMs: 150,
  warmUpOperations: 3_000,
};

function rows(name: string, title: string, command: Command): Scenario[] {
  return ["cluster", "standalone"].map((client) =>
    warm({
      ...context,
      name: `workers-${name}-${client}`,
      title: `${title}, ${client} client`,
      open: (server) => open(server, command, client === "cluster"),
    }),
  );
}

export const workerScenarios: readonly Scenario[] = [
  ...rows("script", "Lua loop", script),
  ...rows("sets", "`SINTERCARD`", intersection),
];
