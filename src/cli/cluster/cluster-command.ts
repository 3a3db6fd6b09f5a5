// `kvorum cluster`: sets the replication factor, makes a cluster a standby of a primary cluster,
// and promotes a standby.
import { setTimeout as pause } from "node:timers/promises";
import type { Command } from "commander";
import { DbError } from "../../base/errors.ts";
import { parseTarget } from "../../client/connect.ts";
import { type RespClient, withAddress } from "../../client/resp-client.ts";
import { textOf } from "../../resp/reply-reader.ts";
import type { StandbyReport, Promotion, StatusReport } from "../../server/report/types.ts";
import { type ConfirmFlags, addConfirmFlags, confirm, printResult } from "../confirm.ts";
import { addConnectFlags, addressOf, type ConnectFlags, readPem } from "../connect-flags.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { callOrThrow, readInfo } from "../../client/replies.ts";
import { ageText, standbyText } from "./standby-text.ts";
import { addReplicationFactorCommand } from "./shard-command.ts";

const FOLLOW_EXAMPLES = `
Makes the cluster at --host a standby of the source (primary) cluster. The
standby must be empty. It copies all keys and then replicates every change until
it is promoted. It serves reads after the initial copy, and rejects writes. The
primary must have changefeed-retention set. To change the addresses or the
password, or to resume after a failure, run the command again with the same
source. See docs/operations/standby-cluster.md.

Examples:
  export KVORUM_SOURCE_AUTH=...
  kvorum cluster follow kvorum://follower@10.0.0.1,10.0.0.2 -h 10.9.0.1
  kvorum cluster follow kvorums://db.example.com --source-cacert ca.pem`;

const PROMOTE_EXAMPLES = `
If the primary is reachable, the standby catches up first, so no write is lost
if you have stopped the primary's writers. The primary is not notified and
continues to accept writes.

Examples:
  kvorum cluster promote -h 10.9.0.1`;

const POLL_MS = 100;
/** The interval between progress lines if standard error is not a terminal. */
const PROGRESS_LINE_MS = 10_000;
/** The server may have to wait for unresponsive hosts and for its own shards before it replies. */
const REPLY_MS_MAX = 120_000;

interface FollowFlags extends ConnectFlags {
  readonly wait: boolean;
  readonly json: boolean;
  readonly sourceCacert?: string;
  readonly sourceCert?: string;
  readonly sourceKey?: string;
  readonly sourceInsecure: boolean;
}

type PromoteFlags = ConnectFlags & ConfirmFlags & { readonly force: boolean };

/** Adds `kvorum cluster` with its subcommands. */
export function addClusterCommand(program: Command): void {
  const cluster = program
    .command("cluster")
    .summary("set the replication factor; manage a standby cluster");
  addReplicationFactorCommand(cluster);
  const follow = cluster
    .command("follow")
    .summary("make an empty cluster a standby of another cluster")
    .argument(
      "<source>",
      "URL of the primary: kvorum://USER:PASSWORD@HOST,HOST (kvorums:// for TLS)",
    )
    .option("--no-wait", "do not wait for the initial copy to finish")
    .option("--json", "print the result as JSON", false)
    .optionsGroup("Source:")
    .option(
      "--source-cacert <file>",
      "CA certificate to verify the primary (default: the system's CAs)",
    )
    .option("--source-cert <file>", "client certificate to present to the primary")
    .option("--source-key <file>", "private key for --source-cert")
    .option(
      "--source-insecure",
      "do not verify the primary's certificate (for testing only)",
      false,
    )
    .optionsGroup("");
  addConnectFlags(follow)
    .addHelpText("after", FOLLOW_EXAMPLES)
    .action((url: string, flags: FollowFlags) => {
      const args = primaryArgs(url, flags);
      return withAddress(
        addressOf(flags),
        (client) => startStandby(client, args, flags),
        REPLY_MS_MAX,
      );
    });
  addConnectFlags(addConfirmFlags(cluster.command("promote")))
    .summary("promote a standby cluster so that it accepts writes")
    .option(
      "--force",
      "promote even if the initial copy is incomplete or replication has failed",
      false,
    )
    .addHelpText("after", PROMOTE_EXAMPLES)
    .action((flags: PromoteFlags) =>
      withAddress(addressOf(flags), (client) => promote(client, flags), REPLY_MS_MAX),
    );
}

function primaryArgs(url: string, flags: FollowFlags): string[] {
  const { addresses, user = "", password, database, isEncrypted } = parseTarget(url);
  if (database !== 0)
    throw new DbError(
      "BAD_URL",
      "a standby replicates all databases. Remove the database number from the URL",
    );
  const { sourceCacert, sourceCert, sourceKey, sourceInsecure } = flags;
  if ((sourceCert === undefined) !== (sourceKey === undefined)) {
    throw new DbError("BAD_CONFIG", "--source-cert and --source-key must be used together");
  }
  const hosts = addresses.map(
    ({ host, port }) => `${host.includes(":") ? `[${host}]` : host}:${port}`,
  );
  const secret = password ?? process.env["KVORUM_SOURCE_AUTH"] ?? "";
  const pem = (flag: string, path: string | undefined): string => String(readPem(flag, path));
  const args = [hosts.join(","), "AUTH", user, secret];
  if (isEncrypted) args.push("TLS");
  if (sourceCacert !== undefined) args.push("CACERT", pem("source-cacert", sourceCacert));
  if (sourceCert !== undefined) {
    args.push("CERT", pem("source-cert", sourceCert), pem("source-key", sourceKey));
  }
  return sourceInsecure ? [...args, "INSECURE"] : args;
}

function nameOf({ host, port }: ConnectFlags): string {
  return port === 6379 ? host : `${host}:${port}`;
}

/** Returns the standby status. @throws DbError `REFUSED` if the cluster is not a standby. */
async function readStandbyReport(client: RespClient, flags: ConnectFlags): Promise<StandbyReport> {
  const text = (await readInfo(client, "report")).get("report") ?? "{}";
  const { following } = JSON.parse(text) as Partial<StatusReport>;
  if (following === undefined) {
    throw new DbError("REFUSED", `${nameOf(flags)} is not a standby cluster`);
  }
  return following;
}

async function startStandby(client: RespClient, args: string[], flags: FollowFlags): Promise<void> {
  // Probe with HELP first, because the error for an unknown command would echo the password.
  await callOrThrow(client, "KV.FOLLOW", "HELP");
  await callOrThrow(client, "KV.FOLLOW", "START", ...args);
  const progress = new ProgressLine();
  let report = await readStandbyReport(client, flags);
  const line = (): string => `${nameOf(flags)} ${standbyText(report)}`;
  // The first replicated time may be that of an idle primary's last write, which would show a
  // misleading lag. Wait until the time changes.
  let { timeMs } = report;
  const isBusy = (): boolean =>
    report.state === "copying" ||
    (report.state === "following" && report.problem === null && report.timeMs === timeMs);
  for (let polls = 1; flags.wait && isBusy(); polls++) {
    const text = `${line()} (Ctrl-C does not stop replication)`;
    if (process.stderr.isTTY) progress.show(text.slice(0, process.stderr.columns - 1), null);
    else if (polls % (PROGRESS_LINE_MS / POLL_MS) === 0) process.stderr.write(`${line()}\n`);
    await pause(POLL_MS);
    report = await readStandbyReport(client, flags);
    timeMs ??= report.timeMs;
  }
  progress.end();
  printResult(flags, report, line());
  if (report.state === "stopped") process.exitCode = 1;
}

async function promote(client: RespClient, flags: PromoteFlags): Promise<void> {
  const name = nameOf(flags);
  const report = await readStandbyReport(client, flags);
  const state = `${name} ${standbyText(report)}`;
  const effect = `${state}. It will stop replicating permanently and accept writes`;
  if (!(await confirm(effect, flags))) return;
  const reply = await callOrThrow(
    client,
    "KV.FOLLOW",
    "PROMOTE",
    ...(flags.force ? ["FORCE"] : []),
  );
  const promotion = JSON.parse(textOf(reply)) as Promotion;
  printResult(
    flags,
    promotion,
    `${name} is promoted and accepts writes\n${promotedDataText(promotion)}`,
  );
}

function promotedDataText({ source, timeMs, isCaughtUp, newerKeys }: Promotion): string {
  if (timeMs === null)
    return `its data is incomplete and does not match any point in time of ${source}`;
  const ago = ageText(Math.max(0, Date.now() - timeMs));
  const rest = isCaughtUp
    ? "it includes every write made there before this command"
    : "later writes to the primary are missing";
  const newer = newerKeys === 0 ? "" : `; large values from after that time: ${newerKeys}`;
  return (
    `it has the data of ${source} as of ${new Date(timeMs).toISOString()} (${ago} ago): ` +
    `${rest}${newer}`
  );
}
