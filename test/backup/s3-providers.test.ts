// Tests the commands against a bucket in memory that behaves like particular providers. Each
// environment has a proxy variable, which must not apply to the loopback endpoint.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { nodeClock } from "../../src/platform/system/node-clock.ts";
import { immutable, MemoryS3, rejection } from "../../src/s3/testing/memory-s3.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { s3Environment } from "../support/s3-servers.ts";
import { save } from "../support/save.ts";
import { allTypes, contentsOf, runCommands } from "./helpers.ts";

const lab = new Lab();
afterAll(() => lab.close());

class Provider extends MemoryS3 {
  readonly #server = createServer((incoming, outgoing) => {
    void buffer(incoming).then((body) => {
      const { method = "", url = "" } = incoming;
      const headers = incoming.headers as Record<string, string>;
      const reply = url.startsWith("/")
        ? this.answer({ method, url: new URL(url, "http://localhost"), headers, body })
        : rejection(400, "NotAProxy");
      return outgoing.writeHead(reply.status, reply.headers).end(reply.body);
    });
  });
  #environment = {};

  async listen(variables: Record<string, string>): Promise<this> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    const endpoint = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    const proxy = { http_proxy: endpoint, no_proxy: "", NO_PROXY: "" };
    this.#environment = { ...s3Environment(endpoint), ...proxy, ...variables };
    return this;
  }

  launch(command: string, ...args: (string | number)[]): Program {
    const all = [kvorumPath, command, "s3://bucket", ...args.map(String)];
    return lab.start(process.execPath, all, this.#environment);
  }

  async restored(): Promise<Record<string, string>> {
    const data = lab.freshDirectory("restored");
    const end = await endOf(this.launch("restore", "--to", data));
    if (!end.startsWith("0 ")) throw new Error(`the restore failed: ${end}`);
    const server = await KvorumServer.start(lab, { data, shards: 1, nodes: 1 });
    return contentsOf(await server.connect());
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}

/** Returns the exit code and the output. */
async function endOf(program: Program): Promise<string> {
  return `${(await program.waitForExit()).code} ${program.output}`;
}

test.concurrent("an immutable bucket takes backups after an interrupted one", async () => {
  using s3 = await new Provider(nodeClock).listen({ KVORUM_S3_WRITE_ONCE: "true" });
  const server = await KvorumServer.start(lab);
  const connection = await server.connect();
  await runCommands(connection, ...allTypes("k:"));
  await save(connection);
  s3.quirk = (request, exists) =>
    request.url.pathname.includes("moments/") ? rejection(400) : immutable(403)(request, exists);
  expect(await endOf(s3.launch("backup", "-p", server.port))).toMatch(/^1 .*moments.*S3_REFUSED/s);
  s3.quirk = immutable(403);
  await runCommands(connection, "SET second attempt");
  const follower = s3.launch("backup", "-p", server.port, "--follow");
  await follower.waitFor(/continuous backup is running/);
  await runCommands(connection, "SET last write");
  expect(await endOf(s3.launch("backup", "-p", server.port))).toMatch(/^0 /);
  await runCommands(connection, "SET after rival");
  follower.signal("SIGTERM");
  expect(await endOf(follower)).toMatch(/^0 /);
  expect(await s3.restored()).toEqual(await contentsOf(connection));
}, 120_000);

test.concurrent("--follow survives a denial on Ceph with mandatory encryption", async () => {
  using s3 = await new Provider(nodeClock).listen({ KVORUM_S3_SSE: "AES256" });
  let isDenied = false;
  s3.quirk = ({ method, url, headers }) => {
    if (method !== "PUT" || url.search !== "") return null;
    if (isDenied || headers["x-amz-server-side-encryption"] !== "AES256") return rejection(403);
    return headers["if-match"]?.startsWith('"') === true ? rejection(412) : null;
  };
  const server = await KvorumServer.start(lab);
  const connection = await server.connect();
  const follower = s3.launch("backup", "-p", server.port, "--follow");
  await follower.waitFor(/continuous backup is running/);
  isDenied = true;
  await runCommands(connection, "SET during denial");
  await expect.poll(() => follower.output, { timeout: 90_000 }).toMatch(/retrying: .*HTTP 403/);
  isDenied = false;
  await follower.waitFor(/continuous backup resumed/);
  follower.signal("SIGTERM");
  expect(await endOf(follower)).toMatch(/^0 /);
  expect(await s3.restored()).toEqual(await contentsOf(connection));
}, 120_000);

test.concurrent("--follow --keep warns and continues without permission to delete", async () => {
  using s3 = await new Provider(nodeClock).listen({});
  const server = await KvorumServer.start(lab);
  const connection = await server.connect();
  const backUp = (...flags: string[]): Program => s3.launch("backup", "-p", server.port, ...flags);
  // A short retention period makes each backup fetch a base snapshot, and so replace the last one.
  await runCommands(connection, "SET first write");
  expect(await endOf(backUp())).toMatch(/^0 /);
  // This attempt fails before its commit, and leaves files that it may not delete.
  await runCommands(connection, "SET second write");
  const isDelete = ({ method, url }): boolean =>
    method === "DELETE" && !url.pathname.includes("writer");
  s3.quirk = (request) =>
    isDelete(request) || (request.method === "PUT" && request.url.pathname.includes("moments/"))
      ? rejection(403)
      : null;
  expect(await endOf(backUp())).toMatch(/^1 /);
  s3.quirk = (request) => (isDelete(request) ? rejection(403) : null);
  await sleep(1_000);
  expect(await endOf(backUp("--keep", "1s"))).toMatch(/^0 .*interrupted backup were not deleted/s);
  await sleep(1_000);
  await runCommands(connection, "SET third write");
  s3.quirk = ({ method }) => (method === "DELETE" ? rejection(403) : null);
  const follower = backUp("--follow", "--keep", "1s");
  await follower.waitFor(/old recovery points were not deleted: .*HTTP 403/);
  await follower.waitFor(/continuous backup is running/);
  await runCommands(connection, "SET last write");
  follower.signal("SIGTERM");
  expect(await endOf(follower)).toMatch(/^0 /);
  expect(await s3.restored()).toEqual(await contentsOf(connection));
}, 120_000);
