// Tests a node during startup: its ports respond immediately, and report that it is not ready.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";

let lab: Lab;
beforeAll(() => {
  lab = new Lab();
});
afterAll(async () => lab.close());

async function probe(server: KvorumServer, path: string): Promise<[number, unknown]> {
  const answer = await fetch(`http://127.0.0.1:${server.port + 2_000}${path}`);
  return [answer.status, await answer.json()];
}

test("a node responds while it waits for its cluster, and keeps those connections", async () => {
  const seed = await KvorumServer.prepare(lab);
  const flags = ["--join", `127.0.0.1:${seed.peerPort}`];
  const server = await KvorumServer.prepare(lab, { http: true, flags });
  server.launch();
  await expect
    .poll(() => probe(server, "/livez").catch(String), { timeout: 20_000 })
    .toEqual([200, { status: "ok" }]);
  const status = "waiting to become a member of a cluster";
  expect(await probe(server, "/readyz")).toEqual([503, { status }]);
  expect(await probe(server, "/v1/cluster")).toMatchObject([503, { code: "LOADING" }]);
  const early = await RespConnection.open(server.port);
  expect(await early.send("PING")).toContain("LOADING");
  expect(
    await early.pipeline([
      ["SET", "k", "v"],
      ["GET", "k"],
    ]),
  ).toMatchObject([{ kind: "error" }, { kind: "error" }]);
  expect(await early.send("INFO")).toMatch(/loading:1.*loading_eta_seconds:\d+/s);
  // HELLO, and every command pipelined after it, gets its reply once the server is ready.
  const introduced = await RespConnection.open(server.port);
  const greeting = introduced.pipeline([["HELLO", 3], ["PING"]]);
  // Send half a command. The rest follows when the node is ready.
  early.write("*2\r\n$4\r\nECHO\r\n$5\r\nhe");
  await seed.restart();
  await server.program.waitFor(/ready on/);
  early.write("llo\r\n");
  expect(await early.read()).toMatchObject({ kind: "bulk" });
  expect(await greeting).toMatchObject([{ kind: "map" }, {}]);
  introduced.close();
  const [, cluster] = await server.program.waitFor(/of cluster (\w{8}),/);
  expect(await early.send("INFO", "kvorum")).toContain(`cluster_id:${cluster}`);
  expect(await early.send("PING")).toBe("+PONG");
  expect(await early.send("SET", "k", "v")).toBe("+OK");
  expect(await probe(server, "/readyz")).toEqual([200, { status: "ok" }]);
  early.close();
});

test("a port that is in use is reported immediately", async () => {
  const first = await KvorumServer.start(lab);
  const second = await KvorumServer.prepare(lab, { flags: ["--port", String(first.port)] });
  const program = second.launch();
  expect((await program.waitForExit()).code).toBe(1);
  expect(program.output).toMatch(new RegExp(`EADDRINUSE.*${first.port}.* --port 7000`));
});
