// `kvorum status`: shows the health of a cluster, through any of its nodes.
import type { Command } from "commander";
import { queryCluster } from "./cluster-status.ts";
import { addConnectFlags, addressOf, type ConnectFlags } from "../connect-flags.ts";
import { COSTLY_SPLIT } from "../../server/report/health/problem.ts";
import { readPrefixes } from "./cross-shard-text.ts";
import { largeKeyLines } from "./large-keys.ts";
import { healthOf } from "./status-health.ts";
import { statusJson, statusText } from "./status-text.ts";
import { unfinishedImportLines } from "./unfinished-imports.ts";
import { terminalColumns, wrapIndented } from "../../terminal/text-table.ts";

const EXAMPLES = `
Examples:
  kvorum status                 show the cluster of the node at 127.0.0.1:6379
  kvorum status -p 7000 --json  print the status as JSON, for scripts

In a sharded cluster, a node's ROLE is leader if it leads at least one shard,
and LEADS shows how many of the shards it leads. KEYS counts the keys in its
replicas, and SYNC is the latency of its write-ahead log. A narrow terminal
shows fewer columns.

The exit code is 1 if the node is unreachable or was removed, if the cluster or
one of its shards has no leader, or if the cluster rejects or cannot commit
writes.`;

/** Adds `kvorum status` to the program. */
export function addStatusCommand(program: Command): void {
  addConnectFlags(program.command("status"))
    .summary("show cluster health, node roles and replication lag")
    .description("Gets the member list from one node, then queries each node for its status.")
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", EXAMPLES)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const status = await queryCluster(addressOf(flags));
      const columns = terminalColumns();
      const { isServing, problems } = healthOf(status);
      const crosses =
        status.some(({ report }) => report?.sharing.crossShard?.remedy) ||
        problems.some(({ code }) => code === COSTLY_SPLIT);
      const prefixes = crosses && isServing ? await readPrefixes(addressOf(flags)) : null;
      const text = flags.json
        ? statusJson(status, prefixes)
        : statusText(status, columns, prefixes);
      process.stdout.write(`${text}\n`);
      const large = flags.json ? [] : await largeKeyLines(addressOf(flags), status);
      // Without a leader, reading a key would block.
      const readsKeys = !flags.json && isServing;
      const imports = readsKeys ? await unfinishedImportLines(addressOf(flags)) : [];
      for (const line of [...large, ...imports])
        process.stdout.write(`${wrapIndented(line, columns)}\n`);
      process.exitCode = isServing ? 0 : 1;
    });
}
