// `kvorum server`: runs a node, with settings from flags, the environment and a configuration file.
import cluster from "node:cluster";
import { rmSync, writeFileSync } from "node:fs";
import type { Command } from "commander";
import { removePidFileAtExit, startInBackground } from "../daemon/background.ts";
import { runServer } from "../daemon/run-server.ts";
import { resolveServerConfig, type ServerConfig } from "../daemon/config/server-config.ts";
import { sourcesByParameter } from "./settings-report.ts";
import {
  addServerFlags,
  BACKGROUND_VARIABLE,
  gatherSettings,
  type GivenSettings,
  HEALTH_VARIABLE,
  plainValues,
} from "../daemon/config/setting-sources.ts";
import { requestWorkerConfig, WorkerSupervisor } from "../daemon/workers/worker-supervisor.ts";
import { withUsableBind } from "../daemon/config/addresses.ts";
import { workerConfigs } from "../daemon/workers/worker-configs.ts";
import { prepareDataDirectory } from "../daemon/data-directory.ts";
import { openLog, reportTo } from "../daemon/node-log.ts";
import { reportRedisConfig } from "../daemon/startup-messages.ts";
import { release } from "../base/release.ts";
import { REDIS_VERSION } from "../base/redis-version.ts";

const EXAMPLES = `
Settings:
  Every flag can also be set as an environment variable (KVORUM_PEER_PORT for
  --peer-port) or in the TOML file given with --config (peer-port = 17000).
  Flags override the environment, which overrides the file. Run
  kvorum config print to see each effective value and where it was set.
  A redis.conf and the flags of redis-server also work, as described in
  docs/reference/redis-conf.md.

Examples:
  Run a single node that accepts only local connections:
    kvorum server --port 6379 --data ./data
  Start from the configuration of Redis:
    kvorum server /etc/redis/redis.conf --data ./data
  Add a node to its cluster (three nodes tolerate one failure):
    kvorum server --port 6380 --data ./data2 --join 127.0.0.1:16379
  Bootstrap a cluster on three hosts, each with its own --announce address:
    export KVORUM_CLUSTER_SECRET=... KVORUM_REQUIREPASS=...
    kvorum server --bind 0.0.0.0 --announce 10.0.0.1 --bootstrap-expect 3 \\
      --join 10.0.0.1:16379,10.0.0.2:16379,10.0.0.3:16379
  Use four CPU cores, as one service on one port:
    kvorum server --workers 4
  Open a port on which Redis Cluster clients are redirected to the leader:
    kvorum server --cluster-port 7379`;

const REDIS_USAGE = `Usage: redis-server [/path/to/redis.conf] [options] [-]
       redis-server -v or --version
       redis-server -h or --help

Runs Kvorum with the configuration of Redis. With -, it reads directives from
standard input. The options are those of Redis and of kvorum server --help.
`;

/** The flags whose values can contain a password. */
const SECRET_FLAG = /^--([\w-]*(pass|password|secret)|masterauth|primaryauth|user)($|[= ])/i;

/** Adds `kvorum server` to the program. */
export function addServerCommand(program: Command): void {
  const command = program
    .command("server")
    .summary("run a node")
    .description(
      "Runs a node. Without --join, a new node forms a single-node cluster. With --join, it " +
        "joins the cluster of the listed nodes, and forms a new cluster only if " +
        "--bootstrap-expect is set. Prints a line that contains `ready` when it is serving.",
    )
    .addHelpText("after", EXAMPLES)
    .action((flags: Record<string, unknown>) => serve(flags));
  addServerFlags(command);
}

/** Adds `kvorum redis-server`, which the container image runs under the names of Redis's server. */
export function addRedisServerCommand(program: Command): void {
  const command = program
    .command("redis-server")
    .helpOption(false)
    .action((flags: Record<string, unknown>) => serve(flags, undefined, true));
  addServerFlags(command);
  const build = `sha=00000000:0 malloc=libc bits=64 build=kvorum-${release}`;
  command.version(`Redis server v=${REDIS_VERSION} ${build}`, "-v, --version");
  // As in Redis, the usage goes to standard error, and the exit code is 1.
  command.option("-h, --help").on("option:help", () => {
    process.stderr.write(REDIS_USAGE);
    process.exit(1);
  });
}

/**
 * Runs a node in this process or, with `--workers`, supervises the worker processes.
 *
 * @param complete Fills in settings that were not given. Workers do not call it, because they
 *   receive the final configuration from their parent.
 */
export async function serve(
  flags: Readonly<Record<string, unknown>>,
  complete?: (given: GivenSettings["values"]) => Promise<GivenSettings["values"]>,
  isRedisServer = false,
): Promise<void> {
  if (cluster.isWorker) {
    const { config, sources } = await requestWorkerConfig();
    await runServer(config, sources);
    return;
  }
  if (process.env[BACKGROUND_VARIABLE] !== undefined) {
    const { config, sources } = await requestWorkerConfig();
    removePidFileAtExit(config.redis!.background!);
    removeTemporaryDataAtExit(config);
    return run(workerConfigs(config), sources);
  }
  // Setting the title overwrites the arguments in the process list.
  if (process.argv.some((word) => SECRET_FLAG.test(word))) process.title = "kvorum server";
  const gathered = await gatherSettings(flags, process.env, isRedisServer);
  const { values: given, configFile, redis, warnings } = gathered;
  const values = (await complete?.(given)) ?? given;
  const sources = sourcesByParameter(values);
  const config = { ...resolveServerConfig(plainValues(values), configFile), redis, isRedisServer };
  const report = reportTo(openLog(config));
  for (const detail of [...warnings, ...writeHealthFile(config.data)]) {
    report("warn", "check the configuration", { detail });
  }
  reportRedisConfig(redis, report);
  const usable = await withUsableBind(config);
  const configs = workerConfigs(usable);
  await prepareDataDirectory(usable, report);
  if (redis?.background)
    process.exit(await startInBackground({ config: usable, sources }, redis.background, report));
  removeTemporaryDataAtExit(usable);
  return run(configs, sources);
}

function removeTemporaryDataAtExit({ data, redis }: ServerConfig): void {
  if (redis?.isTemporary) process.on("exit", () => rmSync(data, { recursive: true, force: true }));
}

async function run(configs: ServerConfig[], sources: ReadonlyMap<string, string>): Promise<void> {
  if (configs.length === 1) await runServer(configs[0]!, sources);
  else process.exit(await new WorkerSupervisor(configs, sources).run());
}

/** Tells the health check of a container where the data directory is. Returns any warning. */
function writeHealthFile(data: string): string[] {
  const path = process.env[HEALTH_VARIABLE] ?? "";
  try {
    if (path !== "") writeFileSync(path, data);
    return [];
  } catch (error) {
    return [
      `the health check may fail, because ${HEALTH_VARIABLE} cannot be written: ${String(error)}`,
    ];
  }
}
