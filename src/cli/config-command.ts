// `kvorum config`: prints the settings that a node would start with, and gets or sets those of a
// running node.
import type { Command } from "commander";
import { textOf } from "../resp/reply-reader.ts";
import { serverSettings } from "../daemon/config/settings.ts";
import { DbError } from "../base/errors.ts";
import { queryCluster } from "./cluster/cluster-status.ts";
import { addConnectFlags, addressOf, type ConnectFlags, withClient } from "./connect-flags.ts";
import { type ClientAddress, type RespClient, withAddress } from "../client/resp-client.ts";
import { resolveServerConfig } from "../daemon/config/server-config.ts";
import { addServerFlags, gatherSettings, plainValues } from "../daemon/config/setting-sources.ts";
import { explainSettings, settingsText } from "./settings-report.ts";
import { callOrThrow, fieldsOf } from "../client/replies.ts";
import { printResult } from "./confirm.ts";
import { reportRedisConfig } from "../daemon/startup-messages.ts";

const PRINT_EXAMPLES = `
Accepts the flags of kvorum server, and reads the same environment variables
and configuration file. Exits with code 1 if the settings are invalid or
conflict with each other.

Examples:
  kvorum config print --config /etc/kvorum/kvorum.toml
  KVORUM_PORT=7000 kvorum config print --json`;

const SET_EXAMPLES = `
Cluster-wide settings, such as maxmemory and replication-factor, apply to all
nodes and persist across restarts. Other settings apply only until the node
stops, so also add them to its configuration file or environment.
docs/reference/configuration.md lists the scope of each setting.

Examples:
  kvorum config set maxmemory 2gb
  kvorum config set slowlog-log-slower-than 1000 --all   on every node`;

interface JsonFlag {
  readonly json: boolean;
}

/** Adds `kvorum config` with its subcommands `print`, `get` and `set`. */
export function addConfigCommand(program: Command): void {
  const config = program.command("config").summary("show and change settings");
  const print = config.command("print").summary("show every setting and where its value was set");
  addServerFlags(print);
  print
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", PRINT_EXAMPLES)
    .action(async (flags: JsonFlag & Record<string, unknown>) => {
      const { values, configFile, redis, warnings } = await gatherSettings(flags, process.env);
      const lines = explainSettings(values);
      printResult(flags, lines, settingsText(lines));
      reportRedisConfig(redis, (_level, message, fields) => {
        process.stderr.write(`${message}: ${Object.values(fields).join(" ")}\n`);
      });
      for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`);
      resolveServerConfig(plainValues(values), configFile);
    });
  addConnectFlags(config.command("get"))
    .summary("show the settings of a running node")
    .argument("[pattern...]", "setting names; * matches any characters", ["*"])
    .option("--json", "print the result as JSON", false)
    .addHelpText(
      "after",
      "\nExamples:\n  kvorum config get 'maxmemory*'\n  kvorum config get --json",
    )
    .action(async (patterns: readonly string[], flags: ConnectFlags & JsonFlag) => {
      const found = await withClient(flags, (client) => readParameters(client, patterns));
      const lines = found.map(([name, value]) => `${name} = ${JSON.stringify(value)}`);
      printResult(flags, Object.fromEntries(found), lines.join("\n"));
      if (found.length === 0) process.exitCode = 1;
    });
  addConnectFlags(config.command("set"))
    .summary("change a setting on a running node")
    .argument("<name>")
    .argument("<value>")
    .option("--all", "change the setting on every node in the cluster", false)
    .option("--dry-run", "show what would change without changing it", false)
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", SET_EXAMPLES)
    .action(setParameter);
}

async function setParameter(
  name: string,
  value: string,
  flags: ConnectFlags & JsonFlag & { readonly all: boolean; readonly dryRun: boolean },
): Promise<void> {
  const changes: unknown[] = [];
  for (const address of flags.all ? await allNodes(flags) : [addressOf(flags)]) {
    await withAddress(address, async (client) => {
      const before = (await readParameters(client, [name]))[0];
      if (before === undefined)
        throw new DbError(
          "BAD_CONFIG",
          `unknown setting "${name}". Run \`kvorum config get\` to list the settings`,
        );
      if (flags.dryRun) checkValue(name, value);
      else await callOrThrow(client, "CONFIG", "SET", name, value);
      const after = flags.dryRun ? value : (await readParameters(client, [name]))[0]![1];
      const change = isSecret(name) ? "changed" : `${before[1] || '""'} -> ${after || '""'}`;
      const verb = flags.dryRun ? "would be set" : "set";
      const node = `${address.host}:${address.port}`;
      changes.push({ node, name, change, done: !flags.dryRun });
      if (!flags.json) process.stdout.write(`${node} ${name} ${verb}: ${change}\n`);
    });
  }
  if (flags.json) process.stdout.write(`${JSON.stringify(changes, null, 2)}\n`);
}

/**
 * Validates a value as the server does at startup. A name that is not a startup setting is not
 * checked.
 *
 * @throws DbError `BAD_CONFIG`.
 */
function checkValue(name: string, value: string): void {
  const setting = serverSettings.find(({ parameter }) => parameter === name);
  try {
    setting?.parse(value);
  } catch (error) {
    throw new DbError("BAD_CONFIG", `${name}: ${error instanceof Error ? error.message : ""}`);
  }
}

async function allNodes(flags: ConnectFlags): Promise<ClientAddress[]> {
  const first = addressOf(flags);
  const nodes = await queryCluster(first);
  const down = nodes.find(({ report }) => report === null);
  if (down !== undefined) {
    throw new DbError(
      "NO_STATUS",
      `${down.address} is not responding, so nothing was changed. Retry when all nodes are up, ` +
        "or omit --all to change a single node",
    );
  }
  return nodes.map(({ host, port }) => Object.assign({}, first, { host, port }));
}

/** Returns the result of CONFIG GET as name-value pairs, sorted by name, with secrets masked. */
async function readParameters(
  client: RespClient,
  patterns: readonly string[],
): Promise<[string, string][]> {
  const found = fieldsOf(await callOrThrow(client, "CONFIG", "GET", ...patterns));
  const pairs = [...found].map(([name, reply]): [string, string] => {
    const value = textOf(reply);
    return [name, isSecret(name) && value !== "" ? "(secret)" : value];
  });
  return pairs.toSorted(([left], [right]) => (left < right ? -1 : 1));
}

function isSecret(name: string): boolean {
  return /pass|secret|auth$/.test(name);
}
