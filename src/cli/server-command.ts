// `kvorum server`: one node in this process. Settings come from flags, the environment and a file.
import cluster from "node:cluster";
import type { Command } from "commander";
import { runServer } from "./run-server.ts";
import { resolveServerConfig } from "./settings/server-config.ts";
import { sourcesByParameter } from "./settings/settings-report.ts";
import {
  addServerFlags,
  gatherSettings,
  type GivenSettings,
  plainValues,
} from "./settings/setting-sources.ts";
import { workerOrder, Workers } from "./workers/run-workers.ts";
import { workerConfigs } from "./workers/worker-configs.ts";

const EXAMPLES = `
Settings:
  Every flag is also read from the environment (--peer-port from
  KVORUM_PEER_PORT) and from the file given with --config, in TOML:
  peer-port = 17000. A flag goes before the environment, and that before the
  file. kvorum config print shows what counts, and who said so.

Examples:
  One node, for this machine alone:
    kvorum server --port 6379 --data ./data
  One more node for its cluster; with three, any one may fail:
    kvorum server --port 6380 --data ./data2 --join 127.0.0.1:16379
  Three machines that start a cluster together, each with its own --announce:
    export KVORUM_CLUSTER_SECRET=... KVORUM_REQUIREPASS=...
    kvorum server --bind 0.0.0.0 --announce 10.0.0.1 --bootstrap-expect 3 \\
      --join 10.0.0.1:16379,10.0.0.2:16379,10.0.0.3:16379
  All of four cores, as one service on one port:
    kvorum server --workers 4
  Redis Cluster clients that find the leader by themselves:
    kvorum server --cluster-port 7379`;

/** Adds the subcommand. */
export function addServerCommand(program: Command): void {
  const command = program
    .command("server")
    .summary("run one node")
    .description(
      "Runs one node. Without --join it is a cluster of one; with it, it joins the nodes named " +
        "there and never starts a cluster by itself. Prints one line with `ready` when it serves.",
    )
    .addHelpText("after", EXAMPLES)
    .action((flags: Record<string, unknown>) => serve(flags));
  addServerFlags(command);
}

/**
 * Runs a node, or its workers.
 *
 * @param complete Adds to the settings that were given; workers get the outcome from their parent.
 */
export async function serve(
  flags: Readonly<Record<string, unknown>>,
  complete?: (given: GivenSettings["values"]) => Promise<GivenSettings["values"]>,
): Promise<void> {
  if (cluster.isWorker) {
    const { config, sources } = await workerOrder();
    await runServer(config, sources);
    return;
  }
  const { values: given, configFile } = await gatherSettings(flags, process.env);
  const values = (await complete?.(given)) ?? given;
  const sources = sourcesByParameter(values);
  const configs = workerConfigs(resolveServerConfig(plainValues(values), configFile));
  if (configs.length === 1) await runServer(configs[0]!, sources);
  else process.exit(await new Workers(configs, sources).run());
}
