// `npm run bench:scale-out`: grows a cluster from three nodes to six under a paced write load,
// optionally shrinks it again, and reports the cost.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Lab } from "../../test/support/lab.ts";
import { diskDirectory } from "../servers/children.ts";
import { findLeaderPort, request } from "../servers/resp-control.ts";
import { ALL_NODES, OLD_NODES, ScaleOutCluster } from "./cluster.ts";
import { helpText, readOptions, type ScaleOutOptions } from "./options.ts";
import { type Change, runPhase } from "./phase.ts";
import { formatReport } from "./report.ts";
import { CoreWaits } from "./usage.ts";
import { Workload } from "./workload.ts";

/** The longest wait for the cluster to become calm after loading. */
const SETTLE_MS_MAX = 180_000;

function log(line: string): void {
  process.stderr.write(`${(performance.now() / 1000).toFixed(0).padStart(5)} s  ${line}\n`);
}

function keepFile({ logDirectory }: ScaleOutOptions, name: string, text: string): void {
  if (logDirectory === undefined) return;
  mkdirSync(logDirectory, { recursive: true });
  writeFileSync(join(logDirectory, name), text);
}

async function loadData(cluster: ScaleOutCluster, workload: Workload): Promise<void> {
  const leader = await findLeaderPort(cluster.oldPorts);
  // Loading saturates the leader. The balancer must not react, so that each run starts alike.
  await request(leader, "CONFIG", "SET", "balance", "off");
  await workload.load(leader, (fraction) => log(`loaded ${(100 * fraction).toFixed(0)} %`));
}

/** Runs all phases. Returns whether they finished in time without losing a write. */
async function measure(cluster: ScaleOutCluster, options: ScaleOutOptions): Promise<boolean> {
  const context = { cluster, options, log };
  const workload = new Workload(options);
  await cluster.bootstrap();
  await loadData(cluster, workload);
  const [ports, oldIds] = [cluster.oldPorts, await cluster.oldIds()];
  const changes: Change[] = [{ name: "grow", nodes: ALL_NODES, start: () => cluster.grow() }];
  if (options.shouldShrink) {
    changes.push({ name: "shrink", nodes: OLD_NODES, start: () => cluster.shrink() });
  }
  const waits = new CoreWaits(() => cluster.servers.pids);
  try {
    workload.start(ports);
    let previous = await runPhase(
      { ...context, options: { ...options, timeoutMs: SETTLE_MS_MAX } },
      { name: "settle", nodes: OLD_NODES, start: () => Promise.resolve() },
    );
    await request(ports[0]!, "CONFIG", "SET", "balance", "on");
    for (const change of changes) {
      log(`${change.name} to ${change.nodes} nodes`);
      const phase = await runPhase(context, change);
      await workload.stop();
      const writes = workload.writes.splice(0);
      const lost = await workload.countLost(ports[0]!);
      const { dataBytes, valueBytes, engine, writesPerSecond } = options;
      const title =
        `${change.name} to ${change.nodes} nodes: ${(dataBytes / 1e6).toFixed(0)} MB, ` +
        `${valueBytes}-byte values, ${engine} engine, ${writesPerSecond} writes per second`;
      const measured = { options, phase, previous, writes, waits, oldIds, lost };
      process.stdout.write(formatReport(title, measured));
      const trace = { timeOrigin: performance.timeOrigin, ...phase, writes };
      keepFile(options, `${change.name}.json`, JSON.stringify(trace));
      if (lost > 0 || phase.calm === null) return false;
      previous = phase;
      workload.start(ports);
    }
    return true;
  } finally {
    waits.stop();
    await workload.stop();
  }
}

async function run(options: ScaleOutOptions): Promise<boolean> {
  const lab = new Lab("disk", diskDirectory(options.directory));
  const cluster = new ScaleOutCluster(lab, options);
  const keepLogs = (): void => {
    for (const { index, program } of cluster.servers.processes) {
      keepFile(options, `node-${index}.log`, program.output);
    }
  };
  for (const signal of ["SIGINT", "SIGTERM"]) {
    process.once(signal, () => {
      keepLogs();
      // The reaper kills the nodes and removes their data.
      process.exit(1);
    });
  }
  try {
    return await measure(cluster, options);
  } finally {
    keepLogs();
    await lab.close();
  }
}

/** Runs the scenario with its own command line, and returns whether it succeeded. */
export async function runScaleOut(args: readonly string[]): Promise<boolean> {
  const options = readOptions(args);
  if (options.isHelp) process.stdout.write(helpText);
  return options.isHelp || run(options);
}
