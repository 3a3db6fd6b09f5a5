// All commands that concern the connection or the server, for the server's command table.
import type { SessionCommand } from "../core/command-entry.ts";
import { aclCommands } from "../features/users/feature.ts";
import { authCommands } from "../features/users/auth.ts";
import { channelCommands } from "../features/channels/feature.ts";
import { clientCommands } from "./client.ts";
import { clusterCommands } from "./cluster.ts";
import { failoverCommands } from "./cluster-acts.ts";
import { commandCommands } from "./command.ts";
import { configCommands } from "./config.ts";
import { connectionCommands } from "./connection.ts";
import { debugCommands } from "./debug.ts";
import { explainCommands } from "../features/explain/feature.ts";
import { hotKeysCommands } from "../features/hot-keys/feature.ts";
import { latencyCommands } from "../features/latency/feature.ts";
import { memoryCommands } from "./memory.ts";
import { monitorCommands } from "../features/monitor/feature.ts";
import { objectContainer } from "./object.ts";
import { persistenceCommands } from "./persistence.ts";
import { scriptingCommands } from "../features/scripts/feature.ts";
import { shardCommands } from "./shard.ts";
import { slowLogCommands } from "../features/slow-log/feature.ts";
import { statusCommands } from "./status.ts";
import { streamContainers } from "./streams.ts";
import { traceCommands } from "../features/tracing/feature.ts";
import { consistencyCommands } from "./consistency.ts";
import { waitCommands } from "../features/wait/feature.ts";

/** Commands of sessions, subcommands as rows of their own; transactions come beside them. */
export const sessionCommands: readonly SessionCommand[] = [
  ...connectionCommands,
  ...authCommands,
  ...aclCommands,
  ...clientCommands,
  ...channelCommands,
  ...commandCommands,
  ...configCommands,
  ...statusCommands,
  ...waitCommands,
  ...scriptingCommands,
  ...slowLogCommands,
  ...latencyCommands,
  ...monitorCommands,
  ...hotKeysCommands,
  ...explainCommands,
  ...traceCommands,
  ...consistencyCommands,
  ...debugCommands,
  ...memoryCommands,
  ...objectContainer,
  ...persistenceCommands,
  ...clusterCommands,
  ...failoverCommands,
  ...shardCommands,
  ...streamContainers,
];
