// Decides on which addresses a node listens, and which host and ports it announces.
import { isIPv6 } from "node:net";
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { codeOf } from "../../base/errors.ts";
import { type NodeConfig, PORT_MAX } from "../../bootstrap/node-config.ts";
import type { Network } from "../../platform/network.ts";
import { NodeNetwork } from "../../platform/system/node-network.ts";
import { isLoopback } from "../../server/loopback.ts";
import { badConfig, type SettingValue } from "./setting.ts";

/** The errors with which a host without IPv6 refuses to listen on `::`. */
const NO_IPV6: ReadonlySet<unknown> = new Set(["EAFNOSUPPORT", "EPROTONOSUPPORT", "EADDRNOTAVAIL"]);
const WILDCARDS = new Set(["0.0.0.0", "::", "*"]);
const LINK_LOCAL = /^fe[89ab]/i;

type HostAddress = Pick<NetworkInterfaceInfo, "address" | "family" | "internal">;

/** Whether `::` stands for IPv6 only. If it is the only address, it serves both families. */
export function isIpv6Only(bind: readonly string[]): boolean {
  return bind.includes("::") && bind.some((host) => host !== "::");
}

/** Removes `::` from several bind addresses if this host has no IPv6. */
export async function withUsableBind<T extends Pick<NodeConfig, "bind">>(
  config: T,
  network: Pick<Network, "listen"> = new NodeNetwork({ ipv6Only: true }),
): Promise<T> {
  if (!isIpv6Only(config.bind)) return config;
  try {
    await (await network.listen("::", 0, () => null)).close();
    return config;
  } catch (error) {
    if (!NO_IPV6.has(codeOf(error))) throw error;
    return { ...config, bind: config.bind.filter((host) => host !== "::") };
  }
}

/** Splits `HOST`, `HOST:PORT` or `[IPV6]:PORT`. Returns null if the text has another form. */
export function splitAddress(text: string): { host: string; port: number | undefined } | null {
  const [, bracketed, host = bracketed, digits] =
    /^(?:\[([^\]]+)\]|([^:]+))(?::(\d+))?$/.exec(text) ?? [];
  const port = digits === undefined ? undefined : Number(digits);
  return host === undefined || port === 0 || (port ?? 0) > PORT_MAX ? null : { host, port };
}

/** Reads the settings `announce` and `announce-*`. @throws DbError `BAD_CONFIG`. */
export function announcementOf(
  values: ReadonlyMap<string, SettingValue>,
  bind: readonly string[],
  isAlone = false,
): Pick<NodeConfig, "announce" | "mappedPorts"> {
  const text = String(values.get("announce") ?? defaultHost(bind, networkInterfaces, isAlone));
  const address = isIPv6(text) ? { host: text, port: undefined } : splitAddress(text);
  if (address === null) {
    throw badConfig(
      `--announce: "${text}" is not a valid address. Use HOST, HOST:PORT or [IPV6]:PORT`,
    );
  }
  const portOf = (name: string): number => Number(values.get(`announce-${name}`) ?? 0);
  const client = portOf("port") || (address.port ?? 0);
  if (client !== (address.port ?? client)) {
    throw badConfig("--announce and --announce-port have different ports. Remove one of them");
  }
  const [peer, http, cluster] = [portOf("peer-port"), portOf("http-port"), portOf("cluster-port")];
  return { announce: address.host, mappedPorts: { client, peer, http, cluster } };
}

/**
 * Returns the host to announce if none is set: the bind address or, for a wildcard, this host's
 * only address. IPv6 addresses count only if the node listens on no IPv4 address.
 *
 * @param isAlone Whether no other node depends on the address, so that any of them will do.
 */
export function defaultHost(
  bind: readonly string[],
  readInterfaces: () => NodeJS.Dict<HostAddress[]> = networkInterfaces,
  isAlone = false,
): string {
  const open = bind.filter((host) => !isLoopback(host));
  const reachable = open[0] ?? bind[0] ?? "127.0.0.1";
  if (!WILDCARDS.has(reachable)) return reachable;
  const all = Object.values(readInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ internal, address }) => !internal && !LINK_LOCAL.test(address));
  const of = (family: string): string[] =>
    all.filter((each) => each.family === family).map(({ address }) => address);
  const ipv4 = isIpv6Only(bind) && open.length === 1 ? [] : of("IPv4");
  const addresses = ipv4.length === 0 && bind.includes("::") ? of("IPv6") : ipv4;
  if (addresses.length === 1 || isAlone) return addresses[0] ?? "127.0.0.1";
  const found = addresses.length === 0 ? "none" : addresses.join(", ");
  throw badConfig(
    `--bind ${reachable} listens on all addresses of this host (found: ${found}). Use ` +
      "--announce to specify the address at which other nodes and clients can reach this node",
  );
}
