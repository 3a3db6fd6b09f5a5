// Runs Sentinel clients concurrently against one cluster, while the node that the Sentinels name is
// paused, killed, stopped and drained. Prints how long each client's writes were interrupted.
import { loadavg } from "node:os";
import { Redis } from "ioredis";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";
import { newerPeer } from "../support/redis-server.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";
import {
  type Application,
  SENTINEL_PASSWORD,
  startBullMq,
  startIoredis,
  startNodeRedis,
  startPython,
} from "./applications.ts";

const RESUME_MS_MAX = 3_000;
const NODES = [0, 1, 2];

let lab: Lab;
let cluster: ProcessCluster;
let sentinelPorts: number[];
const applications: Application[] = [];

/** Returns the index of the node that a Sentinel names, or -1 if it names none. */
async function namedBy(index: number): Promise<number> {
  const connection = await RespConnection.open(sentinelPorts[index]!);
  await connection.call("AUTH", SENTINEL_PASSWORD);
  const { items } = await connection.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster");
  connection.close();
  return cluster.nodes.findIndex(({ port }) => `${port}` === items[1]?.text);
}

/** Waits until the Sentinels of all nodes but `except` name one of these nodes, and returns it. */
async function agreedMaster(except = -1): Promise<number> {
  const live = NODES.filter((index) => index !== except);
  let named: number[] = [];
  // A Sentinel without a leader closes the connection, so errors are retried too.
  const check = async (): Promise<void> => {
    named = await Promise.all(live.map(namedBy));
    if (new Set(named).size > 1 || !live.includes(named[0]!))
      throw new Error(`the Sentinels name the nodes ${named.join()}`);
  };
  await vi.waitFor(check, { timeout: 60_000, interval: 100 });
  return named[0]!;
}

/** Waits until each application has completed a write or job that was sent from now on. */
async function untilAllProgress(awaited: readonly Application[]): Promise<void> {
  const nowMs = Date.now();
  const isStalled = (each: Application): boolean =>
    !each.acknowledgments().some(({ sentMs }) => sentMs > nowMs);
  const stalled = (): string[] => awaited.filter(isStalled).map(({ name }) => name);
  await expect.poll(stalled, { interval: 200 }).toEqual([]);
}

/** Returns the longest time without an acknowledgment since `fromMs`. */
function longestGapMs(application: Application, fromMs: number): number {
  const times = application.acknowledgments().map(({ atMs }) => atMs);
  const later = times.filter((atMs) => atMs > fromMs);
  return Math.max(...later.map((atMs, at) => atMs - (later[at - 1] ?? fromMs)));
}

/** Applies a fault to the master, and waits until the applications work without that node. */
async function failOver(
  title: string,
  fault: (master: number) => unknown,
  awaited: readonly Application[] = applications,
): Promise<{ former: number; gapsMs: Map<Application, number> }> {
  await untilAllProgress(applications);
  const former = await agreedMaster();
  const startMs = Date.now();
  await fault(former);
  await agreedMaster(former);
  await untilAllProgress(awaited);
  const gapsMs = new Map(awaited.map((each) => [each, longestGapMs(each, startMs)]));
  const shown = [...gapsMs].map(([{ name }, ms]) => `${name} ${ms} ms`);
  process.stdout.write(`${title} (load ${loadavg()[0]!.toFixed(1)}): ${shown.join(", ")}\n`);
  return { former, gapsMs };
}

beforeAll(async () => {
  lab = new Lab();
  const first = await freePort(NODES);
  sentinelPorts = NODES.map((index) => first + index);
  cluster = await ProcessCluster.start(lab, {
    nodes: NODES.length,
    flags: (index) => [
      ...["--sentinel-port", `${sentinelPorts[index]}`, "--sentinel-password", SENTINEL_PASSWORD],
    ],
  });
  // In the worst case, a client first asks the Sentinel on the node that has failed.
  const master = await agreedMaster();
  const ports = NODES.map((at) => sentinelPorts[(master + at) % NODES.length]!);
  const python = newerPeer("python");
  if (python !== null) applications.push(...startPython(lab, python, ports));
  for (const protocol of [2, 3] as const) {
    // ioredis is given only one Sentinel in one case, and must discover the others.
    applications.push(startIoredis(protocol === 2 ? ports : ports.slice(0, 1), protocol));
    applications.push(await startNodeRedis(ports, protocol));
  }
  applications.push(...startBullMq(ports));
});

afterAll(async () => {
  await lab.close();
});

test("clients follow the master through faults, and no acknowledged write is lost", async () => {
  // A Celery worker waits for BRPOP without a timeout, and may notice a pause only after 100 s. It
  // must work again before the next fault.
  const withTimeouts = applications.filter(({ name }) => name !== "Celery worker");
  const suspend = (at: number): void => cluster.nodes[at]!.program.signal("SIGSTOP");
  const paused = await failOver("pause", suspend, withTimeouts);
  cluster.nodes[paused.former]!.program.signal("SIGCONT");

  const killed = await failOver("kill", (at) => cluster.kill(at));
  await cluster.restart(killed.former);

  const stopped = await failOver("stop", async (at) => {
    const { program } = cluster.nodes[at]!;
    program.signal("SIGTERM");
    await program.exited;
  });
  await cluster.restart(stopped.former);

  await failOver("drain", async (at) => {
    const id = await cluster.field(at, "node_id");
    expect(await cluster.send(at, "KV.SHARD", "DRAIN", id)).not.toMatch(/^-/);
  });

  await Promise.all(applications.map((each) => each.stop()));
  const reader = new Redis(cluster.nodes[await agreedMaster()]!.port, "127.0.0.1");
  onTestFinished(() => reader.disconnect());
  for (const application of applications) {
    const { name, stored } = application;
    if (stored === undefined) continue;
    const found = new Set(await stored(reader));
    const lost = application.acknowledgments().filter(({ number }) => !found.has(number));
    expect(lost, `writes that ${name} lost`).toEqual([]);
    const gapMs = killed.gapsMs.get(application);
    expect(gapMs, `${name} after the kill`).toBeLessThan(timeLimit(RESUME_MS_MAX));
  }
});
