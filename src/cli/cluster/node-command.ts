// `kvorum node`: lists, adds, drains and removes nodes, and transfers leadership.
import { setTimeout as pause } from "node:timers/promises";
import { type Command, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import { joinCommand } from "../../server/join-command.ts";
import { type ConfirmFlags, addConfirmFlags, confirm, printResult } from "../confirm.ts";
import {
  queryCluster,
  idByName,
  readPeers,
  listNodes,
  readRunningStatus,
} from "./cluster-status.ts";
import {
  addConnectFlags,
  addressOf,
  type ConnectFlags,
  addHttpFlags,
  httpAddressOf,
  type HttpFlags,
  withClient,
} from "../connect-flags.ts";
import { callApi } from "../http-client.ts";
import { memberSettingsOf } from "./member-settings.ts";
import { drain, type DrainFlags } from "./node-drain.ts";
import { decommission } from "./node-decommission.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { statusJson, statusText } from "./status-text.ts";
import { terminalColumns } from "../../terminal/text-table.ts";

const POLL_MS = 250;
const NODE_ARGUMENT = "node ID or HOST:PORT, as shown by kvorum node list";
const OPTIONAL_NODE_ARGUMENT = `${NODE_ARGUMENT} (default: the node that you connect to)`;

const CERTIFICATE_HINT =
  "\nIts certificate must be signed by the same certificate authority (CA) as the other nodes'.\n";

const ADD_EXAMPLES = `
A node joins a cluster when it is started with --join. It can become a voter
once it has caught up. This command prints the command line for the new node,
and --wait shows its progress. On the new host, --start starts the node
directly. Put flags for kvorum server after "--".

Examples:
  kvorum node add
  kvorum node add --wait
  export KVORUM_CLI_AUTH=... KVORUM_CLUSTER_SECRET=...
  kvorum node add --host 10.0.0.1 --start -- --data /var/lib/kvorum`;

const DECOMMISSION_EXAMPLES = `
Drains the node, as kvorum node drain does, and then removes it from the
cluster. You can decommission several nodes at the same time. If the command is
interrupted, run it again.

Examples:
  kvorum node decommission --dry-run
  kvorum node decommission 4 --yes`;

const DRAIN_EXAMPLES = `
Moves the node's replicas and shard leaderships to other nodes. The node
continues to serve clients, and keeps its replica of the system shard.
Afterward, you can safely remove it with kvorum node remove.

Examples:
  kvorum node drain 4 --dry-run
  kvorum node drain 4
  kvorum node drain 4 --undo`;

/** Adds `kvorum node` with its subcommands. */
export function addNodeCommand(program: Command): void {
  const node = program.command("node").summary("list, add and remove nodes; transfer leadership");
  addConnectFlags(node.command("list"))
    .summary("list the nodes of the cluster, as kvorum status does")
    .option("--json", "print the result as JSON", false)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const status = await queryCluster(addressOf(flags));
      process.stdout.write(
        `${flags.json ? statusJson(status) : statusText(status, terminalColumns())}\n`,
      );
    });
  addConnectFlags(node.command("add"))
    .summary("print the command that adds a node, or start one on this host")
    .argument("[flags...]", "flags for kvorum server (requires --start)")
    .addOption(new Option("--start", "start the new node on this host").conflicts(["wait", "json"]))
    .option("--wait", "wait until a new node has joined and caught up", false)
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", ADD_EXAMPLES)
    .action(add);
  addConnectFlags(addConfirmFlags(node.command("decommission")))
    .summary("drain a node and remove it from the cluster")
    .argument("[node]", OPTIONAL_NODE_ARGUMENT)
    .addHelpText("after", DECOMMISSION_EXAMPLES)
    .action(async (text: string | undefined, flags: ConnectFlags & ConfirmFlags) =>
      decommission(await findNode(flags, text), flags),
    );
  addHttpFlags(addConfirmFlags(node.command("remove")))
    .summary("remove a node from the cluster without draining it")
    .argument("<node>", NODE_ARGUMENT)
    .addHelpText(
      "after",
      "\nExamples:\n  kvorum node remove 3 --dry-run\n  kvorum node remove 10.0.0.3:6379",
    )
    .action(async (text: string, flags: HttpFlags & ConfirmFlags) =>
      confirmAndCall(flags, "DELETE", `/v1/cluster/nodes/${await findNode(flags, text)}`),
    );
  addConnectFlags(addConfirmFlags(node.command("drain")))
    .summary("move replicas and leaderships off a node")
    .argument("[node]", OPTIONAL_NODE_ARGUMENT)
    .option("--undo", "allow the node to store replicas and lead shards again", false)
    .option("--no-wait", "return immediately; the drain continues in the background")
    .addHelpText("after", DRAIN_EXAMPLES)
    .action(async (text: string | undefined, flags: DrainFlags) =>
      drain(await findNode(flags, text), flags),
    );
  addHttpFlags(addConfirmFlags(node.command("transfer")))
    .summary("transfer leadership, for example before you stop the leader")
    .argument("[node]", "ID or HOST:PORT of the new leader (default: the most up-to-date voter)")
    .addHelpText("after", "\nExamples:\n  kvorum node transfer --yes\n  kvorum node transfer 2")
    .action(async (text: string | undefined, flags: HttpFlags & ConfirmFlags) => {
      const id = text === undefined ? 0 : await findNode(flags, text);
      await confirmAndCall(flags, "POST", "/v1/cluster/transfer", { to: String(id) });
    });
}

/**
 * Resolves a node argument (an ID or `HOST:PORT`) to a node ID. The default is the connected node.
 *
 * @throws DbError `REFUSED` if no node has that address.
 */
async function findNode(flags: ConnectFlags, text: string | undefined): Promise<number> {
  if (text === undefined) return (await withClient(flags, readRunningStatus)).nodeId;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  return withClient(flags, async (client) => {
    const members = await listNodes(client);
    const name = members.find(({ address }) => address === text)?.name ?? "";
    const id = idByName(await readRunningStatus(client), name);
    if (id !== null) return id;
    const known = members.map(({ address }) => address).join(", ");
    throw new DbError(
      "REFUSED",
      `there is no node "${text}". Specify a node ID or one of these addresses: ${known}`,
    );
  });
}

/** Sends an API request as a dry run, prompts for confirmation, and then sends it for real. */
async function confirmAndCall(
  flags: HttpFlags & ConfirmFlags,
  method: string,
  path: string,
  query: Readonly<Record<string, string>> = {},
): Promise<void> {
  const at = await httpAddressOf(flags);
  const send = (dryRun: string): ReturnType<typeof callApi> =>
    callApi(at, method, `${path}?${new URLSearchParams({ ...query, dryRun }).toString()}`);
  const { effect, isPossible } = await send("true");
  if (isPossible !== true) throw new DbError("REFUSED", String(effect));
  if (!(await confirm(String(effect), flags))) return;
  const done = await send("false");
  printResult(flags, done, `done: ${String(done["effect"])}`);
}

type AddFlags = ConnectFlags & Readonly<{ wait: boolean; json: boolean; start?: boolean }>;

async function add(serverFlags: readonly string[], flags: AddFlags): Promise<void> {
  if (flags.start === true) {
    // Imported lazily, because the other subcommands do not need the server code.
    const { startNode } = await import("./node-start.ts");
    await startNode(serverFlags, flags);
    return;
  }
  if (serverFlags.length > 0) {
    throw new DbError("BAD_CONFIG", `the server flags "${serverFlags.join(" ")}" require --start`);
  }
  const [members, { peerTls, diskBytes }, settings] = await withClient(flags, async (client) => {
    const [peers, status] = [await readPeers(client), await readRunningStatus(client)];
    return [peers, status, memberSettingsOf(status)] as const;
  });
  const peers = members.flatMap(({ host, peerPort }) => (host === "" ? [] : `${host}:${peerPort}`));
  const command = joinCommand(peers, peerTls, diskBytes !== null, settings);
  const text =
    "Run this on the new host. Set KVORUM_REQUIREPASS and KVORUM_CLUSTER_SECRET to the\n" +
    "cluster's password and secret first (see kvorum server --help):\n\n" +
    `  ${command}\n${peerTls === "none" ? "" : CERTIFICATE_HINT}`;
  printResult(flags, { command, peers }, text);
  if (flags.wait) await waitForNode(flags);
}

/** Waits until a new node appears and has caught up with the leader, and shows its progress. */
async function waitForNode(flags: AddFlags): Promise<void> {
  const progress = new ProgressLine();
  const known = new Set((await queryCluster(addressOf(flags))).map(({ name }) => name));
  for (;;) {
    const nodes = await queryCluster(addressOf(flags));
    const last = Math.max(...nodes.map(({ report }) => report?.lastIndex ?? 0));
    const joined = nodes.find(({ name }) => !known.has(name));
    const report = joined?.report ?? null;
    if (joined !== undefined && report !== null && report.appliedIndex >= last) {
      progress.end();
      const { nodeId, role } = report;
      const { address } = joined;
      const label = `node ${nodeId} at ${address}`;
      printResult(flags, { nodeId, address, role }, `${label} is a ${role} and has caught up`);
      return;
    }
    const applied = report?.appliedIndex ?? 0;
    if (joined === undefined) progress.show("waiting for a new node", null);
    else if (applied === 0) progress.show(`${joined.address} is waiting for its data`, null);
    else progress.show(`${joined.address} is catching up`, last === 0 ? 0 : applied / last);
    await pause(POLL_MS);
  }
}
