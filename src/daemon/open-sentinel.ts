// Opens the Sentinel port, if one is configured. Other nodes do not load its code.
import type { HostPlatform } from "../bootstrap/node-assembly.ts";
import type { Network } from "../platform/network.ts";
import type { SentinelServer } from "../server/sentinel/sentinel-server.ts";
import type { ServerConfig } from "./config/server-config.ts";

/**
 * Listens on the node's bind addresses. Call it before the data is loaded, so that a port that is
 * in use is reported immediately.
 *
 * @param network The network of the client port, whose TLS settings then apply.
 */
export async function openSentinel(
  { sentinel: options, bind }: ServerConfig,
  { clock, scheduler }: HostPlatform,
  network: Network,
): Promise<SentinelServer | null> {
  if (options === null) return null;
  const { SentinelServer } = await import("../server/sentinel/sentinel-server.ts");
  const sentinel = new SentinelServer({ clock, scheduler, network }, options);
  for (const host of bind) await sentinel.listen(host);
  return sentinel;
}
