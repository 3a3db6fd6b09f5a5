// Runs every curl example in docs/reference/http-api.md as it is written.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import type { RespConnection } from "../support/resp-connection.ts";

const HTTP_PORT_DISTANCE = 2_000;
const page = readFileSync(join(repository, "docs", "reference", "http-api.md"), "utf8");
/** The streaming endpoints, and the expected start of each response. */
const STREAMS = [
  ["-N $URL/v1/events", 'event: state\ndata: {"atMs":'],
  ["-N $URL/v1/channels/", ": listening\n\n"],
  ['-N "$URL/v1/changes', "event: position\nid: "],
] as const;
const lines = [...page.matchAll(/^```sh\n(curl .*)\n```$/gm)].map((match) => match[1]!);

describe("docs/reference/http-api.md", () => {
  const lab = new Lab();
  let url = "";
  let client: RespConnection;
  let clientId = "";
  let second: RespConnection;
  let secondId = "";

  beforeAll(async () => {
    const server = await KvorumServer.start(lab, { fsync: "no", http: true });
    url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
    client = await server.connect();
    await client.call("CONFIG", "SET", "changefeed-retention", "64mb");
    clientId = (await client.call("CLIENT", "ID")).text;
    second = await server.connect();
    secondId = (await second.call("CLIENT", "ID")).text;
  });
  afterAll(() => {
    client.close();
    second.close();
    return lab.close();
  });

  test("has an example for every endpoint", () => {
    expect(lines.length).toBe([...page.matchAll(/^### /gm)].length);
  });

  test.skipIf(!isInstalled("curl")).each(lines)("%s", async (line) => {
    const command = line
      .replace("curl ", String.raw`curl -sS -w '\n%{http_code}' `)
      .replace("/v1/clients/1", `/v1/clients/${clientId}`)
      .replace("/v1/cluster/clients/1", `/v1/cluster/clients/${secondId}`);
    const start = STREAMS.find(([path]) => line.includes(path))?.[1] ?? "";
    const { stdout } = await promisify(execFile)("sh", ["-c", `${command}; true`], {
      env: { ...process.env, URL: url },
    });
    expect(stdout).toMatch(/\n20[014]$/);
    expect(stdout.startsWith(start)).toBe(true);
  });
});
