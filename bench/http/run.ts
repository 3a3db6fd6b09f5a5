// `npm run bench -- http`, which compares the server's CPU time for HTTP and Upstash requests with
// that of a bare `node:http` server that exchanges the same bodies.
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { kvorumPath } from "../../test/support/kvorum-server.ts";
import { type Breadth, formatBreadth, timesOf } from "../breadth/report.ts";
import { alternate, type Driver, Round } from "../measure.ts";
import { readOptions } from "../options.ts";
import { CURRENT } from "../report/results.ts";
import { allFinished, Run, type Server } from "../run.ts";
import { kvorumBuild } from "../servers/kvorum.ts";
import { request as command } from "../servers/resp-control.ts";
import type { Exchange } from "./bare-server.ts";
import { DATA, type Row, ROWS } from "./rows.ts";

const BARE = "node:http";
const CONNECTIONS = 8;
const ROUNDS = 7;
const TURN_MS = 60;
const WARM_UP_MS = 400;
/** The requests that V8 needs to optimize the code of a row. Rows of 1 MB do not depend on it. */
const WARM_UP_REQUESTS = 5000;

async function send(url: string, row: Row, agent?: Agent): Promise<IncomingMessage> {
  const { method, headers, path, body, name } = row;
  const sent = request(url + path, { method, headers, agent }).end(body);
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  if (response.statusCode! >= 300) throw new Error(`${name}: status ${response.statusCode}`);
  return response;
}

async function exchangeOf(url: string, row: Row): Promise<Exchange> {
  const response = await send(url, row);
  const body = Buffer.concat(await response.toArray());
  if (/"error"/.test(String(body))) throw new Error(`${row.name}: a command failed`);
  const [status, type] = [response.statusCode!, response.headers["content-type"]];
  return { hasJsonBody: row.hasJsonBody === true, status, type, body };
}

function driverOf(url: string, row: Row): Driver {
  const agent = new Agent({ keepAlive: true });
  const run = async (ms: number): Promise<number> => {
    const endMs = performance.now() + ms;
    let requests = 0;
    const loop = async (): Promise<void> => {
      do {
        await once((await send(url, row, agent)).resume(), "end");
        requests++;
      } while (performance.now() < endMs);
    };
    await Promise.all(Array.from({ length: CONNECTIONS }, loop));
    return requests;
  };
  return { run, close: () => agent.destroy() };
}

/** Returns the CPU time of the bare server and of each build. */
async function measure(
  run: Run,
  bare: ChildProcess,
  servers: readonly Server[],
  row: Row,
): Promise<number[]> {
  const builds = servers.map((server) => ({
    name: server.name,
    pids: server.pids(),
    url: server.cluster!.url(0),
  }));
  bare.send(await exchangeOf(builds.at(-1)!.url, row));
  const [port] = (await once(bare, "message")) as [number];
  const sides = [{ name: BARE, pids: [bare.pid!], url: `http://127.0.0.1:${port}` }, ...builds].map(
    ({ name, pids, url }) => ({ name, pids, driver: driverOf(url, row) }),
  );
  const warmUpRequests = row.name.endsWith("1 MB") ? 0 : WARM_UP_REQUESTS;
  for (const side of sides) {
    const round = new Round();
    do await round.takeTurn(side, run.scaled(WARM_UP_MS));
    while (round.operations < run.scaled(warmUpRequests));
  }
  const samples = await alternate(sides, run.rounds(ROUNDS), async (side) => {
    const round = new Round();
    await round.takeTurn(side, run.scaled(TURN_MS));
    return round.sample;
  });
  for (const { driver } of sides) await driver.close();
  return timesOf(samples);
}

/** Runs the benchmark, and prints its result. */
export async function runHttp(args: readonly string[]): Promise<boolean> {
  const options = readOptions(args);
  const pattern = new RegExp(options.names.join("|"));
  const rows = ROWS.filter(({ name }) => pattern.test(name));
  if (rows.length === 0) throw new RangeError(`no row matches ${options.names.join()}`);
  const builds = options.builds.map(({ name, command: words }) => kvorumBuild(name, words));
  const contenders = [...builds, kvorumBuild(CURRENT, [kvorumPath])];
  const run = new Run(options, contenders);
  const bare = fork(join(import.meta.dirname, "bare-server.ts"), { serialization: "advanced" });
  const results: Breadth["rows"] = {};
  try {
    const servers = await allFinished(contenders.map((each) => run.start(each, { fsync: "no" })));
    for (const { port } of servers) for (const words of DATA) await command(port, ...words);
    for (const row of ROWS.filter(({ name }) => name.endsWith("GET, 100 B")))
      await measure(run, bare, servers, row);
    for (const row of rows) results[row.name] = await measure(run, bare, servers, row);
  } finally {
    bare.kill();
    await run.stopAll();
  }
  process.stdout.write(formatBreadth(results, [BARE, ...contenders.map(({ name }) => name)], BARE));
  return true;
}
