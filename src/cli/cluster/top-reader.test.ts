// Tests `TopReader` while nodes hang or start. Local HTTP servers stand in for the nodes.
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, expect, test } from "vitest";
import { TopReader } from "./top-reader.ts";

type Mode = "works" | "hangs" | "starts";

const servers: Server[] = [];

afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close();
    server.closeAllConnections();
  }
});

/** Starts mock nodes 1, 2 and so on. Each behaves according to its current entry in `modes`. */
async function serve(modes: readonly Mode[]): Promise<number[]> {
  const ports: number[] = [];
  for (const at of modes.keys()) {
    const server = createServer(({ url }, reply) => {
      const cluster = {
        self: at + 1,
        nodes: ports.map((httpPort, index) => ({ id: index + 1, host: "127.0.0.1", httpPort })),
      };
      const pages: Record<string, unknown> = {
        "/v1/cluster": cluster,
        "/v1/state": { cluster },
        "/v1/hotkeys": { keys: [], shards: [] },
        "/v1/cluster/writes?node=self": { buckets: {} },
      };
      if (modes[at] === "starts") {
        reply.statusCode = 503;
        const isProbe = url === "/readyz";
        reply.end(JSON.stringify(isProbe ? { status: "41 %" } : { code: "LOADING", detail: "" }));
      } else if (modes[at] === "works") reply.end(JSON.stringify(pages[url!] ?? ""));
    });
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    ports.push((server.address() as AddressInfo).port);
  }
  return ports;
}

test("a hung node does not block sampling, even if it is the seed node", async () => {
  const modes: Mode[] = ["works", "works", "starts"];
  const [port] = await serve(modes);
  const address = { host: "127.0.0.1", port: port!, user: "", password: "", tls: null };
  const reader = new TopReader(address);
  const usual = await reader.read();
  expect([[...usual.stats.keys()], [...usual.starts]]).toEqual([[1, 2], [[3, "41 %"]]]);

  modes[0] = "hangs";
  const fromMs = performance.now();
  const hanging = await reader.read();
  expect(performance.now() - fromMs).toBeLessThan(5_000);
  expect([hanging.cluster.self, [...hanging.stats.keys()]]).toEqual([2, [2]]);

  modes[1] = "hangs";
  await expect(reader.read()).rejects.toThrow("no node responds");
  modes[0] = "works";
  expect([...(await reader.read()).stats.keys()]).toEqual([1]);
});
