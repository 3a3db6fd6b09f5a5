// Finds free TCP ports, including sets at fixed offsets for servers that need several ports.
import { once } from "node:events";
import { createServer } from "node:net";

// Peer ports are 10,000 higher, and must stay below Linux's ephemeral port range. Concurrent test
// files each use a separate range, because the ports of a stopped node are free but will be needed
// again. HTTP, cluster and Sentinel ports are 2,000, 5,000 and 7,000 higher, so the three ranges
// together must be narrower than 2,000.
const RANGE_SIZE = 660;
const worker = Number(process.env["VITEST_POOL_ID"] ?? 0);
const PORT_MIN = worker === 0 ? 20_000 : 20_700 + ((worker - 1) % 3) * RANGE_SIZE;
const PORT_MAX = worker === 0 ? 22_700 : PORT_MIN + RANGE_SIZE;
let nextPort = PORT_MIN + ((process.pid * 64) % (PORT_MAX - PORT_MIN));

/**
 * Returns a port `p` such that `p + offset` is free on the loopback address for every offset. No
 * port is returned twice until the range wraps around.
 *
 * @param offsets Distances from `p`, from 0 to 30,000.
 */
export async function freePort(offsets: readonly number[] = [0]): Promise<number> {
  const span = Math.max(...offsets.filter((offset) => offset < 100)) + 1;
  for (let tries = 0; tries < PORT_MAX - PORT_MIN; tries += span) {
    const port = nextPort + span > PORT_MAX ? PORT_MIN : nextPort;
    nextPort = port + span;
    const free = await Promise.all(offsets.map((offset) => isFree(port + offset)));
    if (free.every(Boolean)) return port;
  }
  throw new Error("no free ports");
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  server.listen(port, "127.0.0.1");
  try {
    await once(server, "listening");
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Windows denies access to the ports that it has reserved.
    if (code === "EADDRINUSE" || code === "EACCES") return false;
    throw error;
  }
  server.close();
  await once(server, "close");
  return true;
}
