// `kvorum node add --start`: runs a node on this host. Settings that the user has not given are
// derived from an existing member of the cluster.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { Command } from "commander";
import { shellQuote } from "../../base/shell-quote.ts";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { DEFAULT_DATA_DIRECTORY } from "../../daemon/config/settings.ts";
import { CLUSTER_SETTINGS, joinFlags } from "../../server/join-command.ts";
import type { JoinSettings } from "../../server/report/types.ts";
import { isLoopback } from "../../server/loopback.ts";
import { type ConnectFlags, withClient } from "../connect-flags.ts";
import { serve } from "../server-command.ts";
import type { GivenValue, SettingValue } from "../../daemon/config/setting.ts";
import { addServerFlags, type GivenSettings } from "../../daemon/config/setting-sources.ts";
import { readPeers, readRunningStatus } from "./cluster-status.ts";
import { memberSettingsOf } from "./member-settings.ts";

const SOURCE = "kvorum node add";

type GivenSettingValues = GivenSettings["values"];

/** Starts a node that joins the cluster. @param args The flags for `kvorum server`. */
export async function startNode(args: readonly string[], flags: ConnectFlags): Promise<void> {
  const command = new Command("kvorum server");
  addServerFlags(command);
  await serve(command.parse(args, { from: "user" }).opts(), (given) =>
    fillInSettings(given, flags),
  );
}

async function fillInSettings(
  given: GivenSettingValues,
  flags: ConnectFlags,
): Promise<GivenSettingValues> {
  const [peers, { diskBytes }, localHost, settings] = await withClient(flags, async (client) => {
    const [members, status] = [await readPeers(client), await readRunningStatus(client)];
    const shared = memberSettingsOf(status);
    return [members, status, client.localHost, shared] as const;
  });
  const join = peers.map(({ host, peerPort }) => {
    // The queried node may not know its own host name.
    const name = host || flags.host;
    return `${name.includes(":") ? `[${name}]` : name}:${peerPort}`;
  });
  const found = new Map<string, SettingValue>([
    ["join", join],
    ...inheritSettings(given, settings),
  ]);
  // The data may not fit in memory. An existing directory keeps its own engine.
  const data = String(given.get("data")?.value ?? DEFAULT_DATA_DIRECTORY);
  if (diskBytes !== null && !existsSync(resolve(data, IDENTITY_FILE))) found.set("engine", "disk");
  // Also bind to 127.0.0.1, which local tools connect to by default.
  if (!isLoopback(localHost)) found.set("bind", [localHost, "127.0.0.1"]);
  if (!isLoopback(localHost) && given.has("bind")) found.set("announce", localHost);
  const missing = [...found].filter(([name]) => !given.has(name));
  const flagsText = missing
    .map(([name, value]) => `--${name} ${shellQuote(String(value))}`)
    .join(" ");
  if (flagsText !== "")
    process.stderr.write(
      `to run this node as a service, also pass these flags to kvorum server: ${flagsText}\n`,
    );
  if (flags.user === "" && flags.pass !== "") missing.push(["requirepass", flags.pass]);
  return new Map<string, GivenValue>([
    ...missing.map(([name, value]) => [name, { value, source: SOURCE }] as const),
    ...given,
  ]);
}

/**
 * Returns the member's cluster-wide settings and those for client certificates, and warns about the
 * others.
 */
function inheritSettings(given: GivenSettingValues, settings: JoinSettings): [string, string][] {
  const mayVerify = given.has("tls-ca-cert-file") && given.get("tls-auth-clients")?.value !== "no";
  const missing = Object.entries(settings).filter(([name]) => !given.has(name));
  const inherited = missing.filter(
    ([name]) =>
      CLUSTER_SETTINGS.includes(name) || (mayVerify && name.startsWith("tls-auth-clients")),
  );
  const left = joinFlags(Object.fromEntries(missing.filter((each) => !inherited.includes(each))));
  if (left.length > 0) {
    process.stderr.write(`warning: unlike the member, this node runs without ${left.join(" ")}\n`);
  }
  return inherited;
}
