// Tests that any node can report the statistics of all nodes: with authentication, with TLS, and
// with nodes that hang or have HTTP disabled.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { callApi } from "../../src/cli/http-client.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { defaultShards } from "../support/sharded-mode.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";

const PATHS = ["writes", "commands", "hotkeys", "slowlog", "clients", "transfers"];
const POLL_OPTIONS = { timeout: 30_000 };

interface StatsResponse {
  readonly status: number;
  readonly nodes: number[];
  readonly missing: { node: number; why: string }[];
  readonly stages: { count: number }[];
  readonly commands: { name: string; calls: number; p50: number | null }[];
  readonly keys: { key: string; nodes: number[] }[];
  readonly entries: { node: number; command: string[] }[];
  readonly clients: { node: number; fields: Record<string, string> }[];
}

async function fetchStats(
  url: string,
  path: string,
  login = "",
  method = "GET",
): Promise<StatsResponse> {
  const authorization = `Basic ${Buffer.from(login).toString("base64")}`;
  const headers = login === "" ? {} : { authorization };
  const answer = await fetch(`${url}/v1/cluster/${path}`, { method, headers });
  const body = (answer.status === 204 ? {} : await answer.json()) as StatsResponse;
  return { ...body, status: answer.status };
}

async function callsOf(url: string, name: string, query = ""): Promise<number | undefined> {
  return (await fetchStats(url, `commands${query}`)).commands.find((each) => each.name === name)
    ?.calls;
}

async function idOf(url: string): Promise<number> {
  return ((await (await fetch(`${url}/v1/cluster`)).json()) as { self: number }).self;
}

describe("three nodes", () => {
  const lab = new Lab();
  let cluster: ProcessCluster;
  let ids: number[];
  let url: string;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(lab, { http: true });
    url = cluster.url(0);
    ids = await Promise.all([0, 1, 2].map((place) => idOf(cluster.url(place))));
    await vi.waitUntil(
      async () => (await fetchStats(url, "slowlog")).missing.length === 0,
      POLL_OPTIONS,
    );
  });
  afterAll(() => lab.close());

  test("sums calls over all nodes, or reports one selected node", async () => {
    for (const place of [0, 1, 1, 2, 2, 2, 2]) await cluster.send(place, "ECHO", "x");
    expect(await callsOf(url, "echo")).toBe(7);
    expect(await callsOf(url, "echo", "?node=self")).toBe(1);
    expect(await callsOf(url, "echo", `?node=${ids[1]}`)).toBe(2);
    expect(await callsOf(url, "echo", `?node=127.0.0.1:${cluster.nodes[2]!.port}`)).toBe(4);
    expect((await fetchStats(url, "commands?node=127.0.0.1:1")).status).toBe(404);
  });

  test("a follower reports the latency of the leader's writes", async () => {
    await cluster.send(0, "SET", "written", "x");
    const follower = ((await cluster.leader()) + 1) % 3;
    const { stages } = await fetchStats(cluster.url(follower), "writes");
    expect(stages.at(-1)!.count).toBeGreaterThan(0);
  });

  test.skipIf(defaultShards > 1)("slow commands and hot keys identify their nodes", async () => {
    // Connect to the leader, because a forwarded command is not timed on any node.
    const leader = await cluster.leader();
    const follower = cluster.url((leader + 1) % 3);
    const client = await cluster.connect(leader);
    await client.send("CONFIG", "SET", "slowlog-log-slower-than", "0");
    await client.send("KEYS", "slow*");
    await client.send("CONFIG", "SET", "slowlog-log-slower-than", "10000");
    for (let round = 0; round < 500; round++) await client.send("GET", "hot");
    client.close();
    const { entries } = await fetchStats(follower, "slowlog");
    expect(entries.find(({ command }) => command[1] === "slow*")?.node).toBe(ids[leader]);
    const { keys } = await fetchStats(follower, "hotkeys");
    expect(keys[0]).toMatchObject({ key: "hot", nodes: [ids[leader]] });
  });

  test("the same permissions apply as on a single node", async () => {
    await cluster.send(0, "ACL", "SETUSER", "ann", "on", ">pw", "+slowlog|get");
    await Promise.all([0, 1, 2].map((place) => cluster.untilCaughtUp(place)));
    expect(await fetchStats(url, "slowlog", "ann:pw")).toMatchObject({ status: 200, missing: [] });
    for (const path of PATHS.filter((each) => each !== "slowlog")) {
      expect((await fetchStats(url, `${path}?node=${ids[1]}`, "ann:pw")).status, `of ${path}`).toBe(
        403,
      );
    }
    expect((await fetchStats(url, `clients/1?node=${ids[1]}`, "ann:pw", "DELETE")).status).toBe(
      403,
    );
  });

  test("lists and disconnects a client of another node", async () => {
    const client = await cluster.connect(1);
    await client.send("CLIENT", "SETNAME", "far");
    const found = (await fetchStats(url, "clients")).clients.find(
      ({ fields }) => fields["name"] === "far",
    );
    expect(found?.node).toBe(ids[1]);
    const close = async (id: string): Promise<number> =>
      (await fetchStats(url, `clients/${id}?node=${ids[1]}`, "", "DELETE")).status;
    expect(await close(found!.fields["id"]!)).toBe(204);
    expect(await close(found!.fields["id"]!)).toBe(404);
    expect(await close("1%20x")).toBe(400);
    client.close();
  });

  test("flags a hung node and still reports the others", async () => {
    const leader = await cluster.leader();
    const place = (leader + 1) % 3;
    const { program } = cluster.nodes[place]!;
    program.signal("SIGSTOP");
    const answers = await Promise.all(PATHS.map((path) => fetchStats(cluster.url(leader), path)));
    program.signal("SIGCONT");
    for (const { nodes, missing } of answers) {
      expect(nodes.length).toBe(2);
      expect(missing).toEqual([{ node: ids[place], why: expect.stringMatching(/silent|offline/) }]);
    }
  });
});

describe("nodes with different settings", () => {
  let lab: Lab;
  afterEach(() => lab.close());

  test("works with a password, mutual TLS, I/O threads and a node without HTTP", async () => {
    lab = new Lab();
    const file = (name: string): string => join(repository, "test/support/certificates", name);
    const places = [0, 1, 2];
    const first = await freePort(places.flatMap((at) => [at, 2_000 + at, 10_000 + at]));
    const peers = places.map((at) => `127.0.0.1:${first + 10_000 + at}`).join(",");
    const nodes = places.map((at) =>
      lab.start(process.execPath, [
        ...[kvorumPath, "server", "--port", `${first + at}`, "--data", lab.freshDirectory("node")],
        ...["--join", peers, "--bootstrap-expect", "3", "--http", at === 2 ? "no" : "yes"],
        ...["--tls-cert-file", file("node.pem"), "--tls-key-file", file("node.key")],
        ...["--tls-ca-cert-file", file("authority.pem"), "--tls-auth-clients", "yes"],
        ...["--requirepass", "opensesame", "--cluster-secret", "of these three nodes alone"],
        ...["--io-threads", "1"],
      ]),
    );
    await Promise.all(nodes.map((node) => node.waitFor(/^kvorum\b.*\bready\b/m)));
    const [ca, cert, key] = ["authority.pem", "node.pem", "node.key"].map((name) =>
      readFileSync(file(name)),
    );
    const tls = { ca: ca!, cert: cert!, key: key!, rejectUnauthorized: true };
    const address = { host: "localhost", port: first + 2_000, user: "", password: "opensesame" };
    await expect
      .poll(() => callApi({ ...address, tls }, "GET", "/v1/cluster/commands"), POLL_OPTIONS)
      .toMatchObject({ nodes: { length: 2 }, missing: [{ why: "noHttp" }] });
  });
});
