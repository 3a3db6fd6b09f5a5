// `kvorum node`: who belongs to a cluster, and who leads it.
import { setTimeout as pause } from "node:timers/promises";
import { type Command, Option } from "commander";
import { DbError } from "../../base/errors.ts";
import { joinCommand } from "../../server/join-command.ts";
import { type ActFlags, addActFlags, confirm, tell } from "../act.ts";
import { askCluster, idByName, readPeers, readPlaces, readRunning } from "./cluster-status.ts";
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
import { drain, type DrainFlags } from "./node-drain.ts";
import { leave } from "./node-leave.ts";
import { Progress } from "../progress.ts";
import { statusJson, statusText } from "./status-text.ts";

const LOOK_MS = 250;
const NODE_ARGUMENT = "its number or HOST:PORT in kvorum node list";
const OR_ASKED = `${NODE_ARGUMENT}; left out: the one that is asked`;

const CERTIFICATE_HINT =
  "\nIts certificate must be signed by the same authority as those of the others.\n";

const ADD_EXAMPLES = `
A node adds itself: it is started with --join, and becomes a voter when it has
the data. This says with which flags, and --wait shows how far it is. On the
new machine, --start runs it at once; flags of kvorum server stand behind --.

Examples:
  kvorum node add
  kvorum node add --wait
  export KVORUM_CLI_AUTH=... KVORUM_CLUSTER_SECRET=...
  kvorum node add --host 10.0.0.1 --start -- --data /var/lib/kvorum`;

const LEAVE_EXAMPLES = `
Empties the node as kvorum node drain does, and then removes it. Several may
leave at once. After an interruption, give the command again.

Examples:
  kvorum node leave --dry-run
  kvorum node leave 4 --yes`;

const DRAIN_EXAMPLES = `
Others lead its shards and take its copies; it goes on serving clients. Then
kvorum node remove takes it out of the cluster, and nothing is missed.

Examples:
  kvorum node drain 4 --dry-run
  kvorum node drain 4
  kvorum node drain 4 --undo`;

/** Adds the subcommands. */
export function addNodeCommand(program: Command): void {
  const node = program.command("node").summary("list, add and remove nodes, move leadership");
  addConnectFlags(node.command("list"))
    .summary("nodes of the cluster, as kvorum status shows them")
    .option("--json", "as JSON", false)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const status = await askCluster(addressOf(flags));
      process.stdout.write(`${flags.json ? statusJson(status) : statusText(status)}\n`);
    });
  addConnectFlags(node.command("add"))
    .summary("start one more node here, or say how; waits for it")
    .argument("[flags...]", "with --start: flags of kvorum server")
    .addOption(new Option("--start", "run it on this machine").conflicts(["wait", "json"]))
    .option("--wait", "until a new node has all data", false)
    .option("--json", "as JSON", false)
    .addHelpText("after", ADD_EXAMPLES)
    .action(add);
  addConnectFlags(addActFlags(node.command("leave")))
    .summary("let a node give its share back, and take it out of the cluster")
    .argument("[node]", OR_ASKED)
    .addHelpText("after", LEAVE_EXAMPLES)
    .action(async (text: string | undefined, flags: ConnectFlags & ActFlags) =>
      leave(await findNode(flags, text), flags),
    );
  addHttpFlags(addActFlags(node.command("remove")))
    .summary("take a node out of the cluster")
    .argument("<node>", NODE_ARGUMENT)
    .addHelpText(
      "after",
      "\nExamples:\n  kvorum node remove 3 --dry-run\n  kvorum node remove 10.0.0.3:6379",
    )
    .action(async (text: string, flags: HttpFlags & ActFlags) =>
      act(flags, "DELETE", `/v1/cluster/nodes/${await findNode(flags, text)}`),
    );
  addConnectFlags(addActFlags(node.command("drain")))
    .summary("empty a node before it is stopped for good, and say when it may go")
    .argument("[node]", OR_ASKED)
    .option("--undo", "let it have copies and lead again", false)
    .option("--no-wait", "return at once; the nodes go on by themselves")
    .addHelpText("after", DRAIN_EXAMPLES)
    .action(async (text: string | undefined, flags: DrainFlags) =>
      drain(await findNode(flags, text), flags),
    );
  addHttpFlags(addActFlags(node.command("transfer")))
    .summary("let another node lead, before the one that does is stopped")
    .argument(
      "[node]",
      "who shall lead, by number or HOST:PORT; left out: the node that is furthest",
    )
    .addHelpText("after", "\nExamples:\n  kvorum node transfer --yes\n  kvorum node transfer 2")
    .action(async (text: string | undefined, flags: HttpFlags & ActFlags) => {
      const id = text === undefined ? 0 : await findNode(flags, text);
      await act(flags, "POST", "/v1/cluster/transfer", { to: String(id) });
    });
}

/** Which node somebody means. @throws DbError `REFUSED` for an address at which there is none. */
async function findNode(flags: ConnectFlags, text: string | undefined): Promise<number> {
  if (text === undefined) return (await withClient(flags, readRunning)).nodeId;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  return withClient(flags, async (client) => {
    const places = await readPlaces(client);
    const name = places.find(({ address }) => address === text)?.name ?? "";
    const id = idByName(await readRunning(client), name);
    if (id !== null) return id;
    const known = places.map(({ address }) => address).join(", ");
    throw new DbError("REFUSED", `there is no node "${text}": give its number, or one of ${known}`);
  });
}

/** Asks the API what would happen, then the user, then the API to do it. */
async function act(
  flags: HttpFlags & ActFlags,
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
  tell(flags, done, `done: ${String(done["effect"])}`);
}

type AddFlags = ConnectFlags & Readonly<{ wait: boolean; json: boolean; start?: boolean }>;

async function add(serverFlags: readonly string[], flags: AddFlags): Promise<void> {
  if (flags.start === true) {
    // The other subcommands need no server.
    const { startNode } = await import("./node-start.ts");
    await startNode(serverFlags, flags);
    return;
  }
  if (serverFlags.length > 0) {
    throw new DbError("BAD_CONFIG", `"${serverFlags.join(" ")}" means something with --start only`);
  }
  const [places, { peerTls }] = await withClient(flags, async (client) => {
    return [await readPeers(client), await readRunning(client)] as const;
  });
  const peers = places.flatMap(({ host, peerPort }) => (host === "" ? [] : `${host}:${peerPort}`));
  // Older nodes do not say it: most often they show each other what clients see.
  const tls = peerTls ?? (addressOf(flags).tls === null ? "none" : "shared");
  const command = joinCommand(peers, tls);
  const text =
    "Start this on the new machine, with the password and the cluster secret of the others in\n" +
    "KVORUM_REQUIREPASS and KVORUM_CLUSTER_SECRET (kvorum server --help explains more):\n\n" +
    `  ${command}\n${tls === "none" ? "" : CERTIFICATE_HINT}`;
  tell(flags, { command, peers }, text);
  if (flags.wait) await waitForNode(flags);
}

/** Follows the first node that was not there before, until it has what the leader has. */
async function waitForNode(flags: AddFlags): Promise<void> {
  const progress = new Progress();
  const known = new Set((await askCluster(addressOf(flags))).map(({ name }) => name));
  for (;;) {
    const nodes = await askCluster(addressOf(flags));
    const last = Math.max(...nodes.map(({ report }) => report?.lastIndex ?? 0));
    const joined = nodes.find(({ name }) => !known.has(name));
    const report = joined?.report ?? null;
    if (joined !== undefined && report !== null && report.appliedIndex >= last) {
      progress.end();
      const { nodeId, role } = report;
      const { address } = joined;
      const place = `node ${nodeId} at ${address}`;
      tell(flags, { nodeId, address, role }, `${place} is a ${role} and has all data`);
      return;
    }
    const applied = report?.appliedIndex ?? 0;
    if (joined === undefined) progress.show("waiting for a new node", null);
    else progress.show(`${joined.address} gets the data`, last === 0 ? 0 : applied / last);
    await pause(LOOK_MS);
  }
}
