// The command tree of `kvorum`: its top-level help and its subcommands.
import { Command } from "commander";
import { hideSecrets } from "../base/hide-secrets.ts";
import { release } from "../base/release.ts";
import { helpLayout } from "../terminal/help-layout.ts";
import { rejectRepeats, requireText } from "./arguments.ts";

const EXAMPLES = `
Examples:
  kvorum server                  run a single node on 127.0.0.1:6379
  kvorum cli SET greeting hello  send it a command (omit it for a prompt)
  kvorum dev                     run a local three-node cluster to try failover
  kvorum server --help           list the settings and show how to run a cluster`;

/** The loader of each subcommand. Imports are lazy, so a subcommand loads only its own modules. */
const subcommands = new Map<string, () => Promise<(program: Command) => void>>([
  ["server", async () => (await import("./server-command.ts")).addServerCommand],
  ["backup", async () => (await import("./data-commands.ts")).dataSubcommands.backup],
  ["restore", async () => (await import("./data-commands.ts")).dataSubcommands.restore],
  ["check", async () => (await import("./data-commands.ts")).dataSubcommands.check],
  ["convert", async () => (await import("./data-commands.ts")).dataSubcommands.convert],
  ["dev", async () => (await import("./dev-command.ts")).addDevCommand],
  ["cli", async () => (await import("./console/cli-command.ts")).addCliCommand],
  ["prefix", async () => (await import("./prefix-command.ts")).addPrefixCommand],
  ["memory", async () => (await import("./memory-command.ts")).addMemoryCommand],
  ["config", async () => (await import("./data-commands.ts")).dataSubcommands.config],
  ["import", async () => (await import("./import-command.ts")).addImportCommand],
  ["export", async () => (await import("./data-commands.ts")).dataSubcommands.export],
  ["node", async () => (await import("./cluster/node-command.ts")).addNodeCommand],
  ["cluster", async () => (await import("./cluster/cluster-command.ts")).addClusterCommand],
  ["shard", async () => (await import("./cluster/shard-command.ts")).addShardCommand],
  ["snapshot", async () => (await import("./snapshot-command.ts")).addSnapshotCommand],
  ["user", async () => (await import("./cluster/user-command.ts")).addUserCommand],
  ["completion", async () => (await import("./shell-completion.ts")).addCompletionCommand],
  ["top", async () => (await import("./cluster/top-command.ts")).addTopCommand],
  ["status", async () => (await import("./cluster/status-command.ts")).addStatusCommand],
]);

/**
 * Builds the tree with only the subcommand `name`, or with all subcommands if `name` is unknown.
 */
export async function createProgram(name: string = ""): Promise<Command> {
  const program = new Command("kvorum")
    .description(
      "Kvorum is a Redis-compatible key-value database, replicated with Raft.\n" +
        "By default, every acknowledged write is on disk on a majority of voting nodes\n" +
        "and visible to every later read.",
    )
    .version(release, "-v, --version")
    .configureHelp(helpLayout)
    .configureOutput({ outputError: (text, write) => write(hideSecrets(text)) })
    .showHelpAfterError("(run with --help for usage)")
    .addHelpText("after", EXAMPLES)
    .hook("preAction", (_program, command) => requireText(command))
    .enablePositionalOptions();
  // Only the container image uses this subcommand, so no list of subcommands has it.
  if (name === "redis-server") {
    (await import("./server-command.ts")).addRedisServerCommand(program);
    return program;
  }
  // The completion scripts list all subcommands.
  const requested = name === "completion" ? undefined : subcommands.get(name);
  // The container image has this command under its own name, so no list of subcommands shows it.
  if (name === "redis-cli") {
    (await import("./console/redis-cli-command.ts")).addRedisCliCommand(program);
    return program;
  }
  for (const load of requested === undefined ? subcommands.values() : [requested]) {
    const addTo = await load();
    addTo(program);
  }
  rejectRepeats(program);
  return program;
}
