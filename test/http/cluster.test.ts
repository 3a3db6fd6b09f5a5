// Tests the HTTP API on a three-node cluster. Every node accepts every request. The last test
// covers the loss of quorum.
import { afterAll, beforeAll, expect, test } from "vitest";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
let cluster: ProcessCluster;
let leader = 0;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, { fsync: "no", http: true });
  leader = await cluster.leader();
});
afterAll(() => lab.close());

async function fetchText(
  place: number,
  path: string,
  init: RequestInit = {},
): Promise<[number, string]> {
  const response = await fetch(`${cluster.url(place)}${path}`, init);
  return [response.status, await response.text()];
}

async function json<T>(place: number, path: string, init: RequestInit = {}): Promise<T> {
  return JSON.parse((await fetchText(place, path, init))[1]) as T;
}

test("a write that one node acknowledged is visible on all nodes", async () => {
  for (const place of [0, 1, 2]) {
    const path = `/v1/keys/written-at-${place}`;
    expect((await fetchText(place, path, { method: "PUT", body: `by ${place}` }))[0]).toBe(201);
    const seen = await Promise.all([0, 1, 2].map((other) => fetchText(other, path)));
    expect(seen).toEqual([0, 1, 2].map(() => [200, `by ${place}`]));
  }
});

test("a write with an idempotency token runs once, whichever node gets a retry", async () => {
  const headers = { "idempotency-key": "order 17" };
  const init = { method: "PATCH", headers, body: '{"increment": 1}' };
  const answers = await Promise.all(
    [0, 1, 2, 0, 1, 2].map((place) => fetchText(place, "/v1/keys/orders", init)),
  );
  expect(new Set(answers.map(String))).toEqual(new Set(['200,{"results":[1]}']));
});

test("an idempotency token is valid for only one request", async () => {
  const send = (place: number, key: string, body: string): Promise<[number, string]> => {
    const headers = { "idempotency-key": "transfer to a" };
    return fetchText(place, `/v1/keys/${encodeURIComponent(key)}`, {
      method: "PATCH",
      headers,
      body,
    });
  };
  expect(await send(0, "{acct}:a", '{"increment": 100}')).toEqual([200, '{"results":[100]}']);
  const [status, problem] = await send(1, "{acct}:b", '{"increment": 250}');
  expect([status, JSON.parse(problem)]).toMatchObject([422, { code: "TOKENUSED" }]);
  expect((await send(2, "{acct}:a", '{"increment": 101}'))[0]).toBe(422);
  expect((await fetchText(0, "/v1/keys/%7Bacct%7D:b"))[0]).toBe(404);
  expect(await send(0, "{acct}:a", '{"increment": 100}')).toEqual([200, '{"results":[100]}']);
});

test("a retried transaction runs once, even if it changes its own precondition", async () => {
  await fetchText(0, "/v1/keys/account", { method: "PUT", body: "100" });
  const tag = (await fetch(`${cluster.url(1)}/v1/keys/account`)).headers.get("etag")!;
  const commands = [
    ["DECRBY", "account", "30"],
    ["INCRBY", "other account", "30"],
  ];
  const condition = { if: [{ key: "account", version: JSON.parse(tag) as string }], commands };
  const send = (place: number, token: string): Promise<[number, string]> =>
    fetchText(place, "/v1/transaction", {
      method: "POST",
      headers: { "idempotency-key": token },
      body: JSON.stringify(condition),
    });
  const answers = await Promise.all([0, 1, 2, 0, 1, 2].map((place) => send(place, "transfer 1")));
  expect(new Set(answers.map(String)).size).toBe(1);
  expect(JSON.parse(answers[0]![1])).toMatchObject({ results: [{ value: 70 }, { value: 30 }] });
  for (const place of [0, 1]) expect((await send(place, "transfer 2"))[0]).toBe(412);
  expect(await fetchText(0, "/v1/keys/account")).toEqual([200, "70"]);
});

test("exactly one of many conditional writers on different nodes wins", async () => {
  await fetchText(0, "/v1/keys/document", { method: "PUT", body: "first" });
  const { headers } = await fetch(`${cluster.url(1)}/v1/keys/document`);
  const tag = headers.get("etag")!;
  const outcomes = await Promise.all(
    Array.from({ length: 12 }, async (_, writer) => {
      const init = { method: "PUT", headers: { "if-match": tag }, body: `${writer}` };
      return (await fetchText(writer % 3, "/v1/keys/document", init))[0];
    }),
  );
  const winner = outcomes.indexOf(204);
  expect(outcomes.filter((outcome) => outcome === 412).length).toBe(11);
  expect(await fetchText(2, "/v1/keys/document")).toEqual([200, `${winner}`]);
});

interface ClusterResponse {
  readonly nodes: readonly { httpPort: number; isOnline: boolean; leads: readonly string[] }[];
}

test("a session token is valid on all nodes until it is revoked on any", async () => {
  const rules = ["on", ">secret", "~*", "+@all"];
  await fetchText(0, "/v1/users/ada", { method: "PUT", body: JSON.stringify({ rules }) });
  const body = JSON.stringify({ user: "ada", password: "secret" });
  const { token } = await json<{ token: string }>(0, "/v1/login", { method: "POST", body });
  const headers = { authorization: `Bearer ${token}` };
  const statuses = (): Promise<number[]> =>
    Promise.all(
      [0, 1, 2].map(async (place) => (await fetchText(place, "/v1/login", { headers }))[0]),
    );
  await expect.poll(statuses).toEqual([200, 200, 200]);
  const forged = { authorization: `Bearer ${token.replace(/^[^.]+/, "ZGVmYXVsdA")}` };
  expect((await fetchText(0, "/v1/login", { headers: forged }))[0]).toBe(401);
  await fetchText(2, "/v1/login", { method: "DELETE", headers });
  await expect.poll(statuses).toEqual([401, 401, 401]);
});

test("nodes report each other's HTTP ports", async () => {
  const { nodes } = await json<ClusterResponse>(0, "/v1/cluster");
  const ports = [0, 1, 2].map((place) => Number(cluster.url(place).split(":")[2]));
  expect(new Set(nodes.map(({ httpPort }) => httpPort))).toEqual(new Set(ports));
});

test("any node accepts a request to transfer leadership", async () => {
  const act = "/v1/cluster/transfer";
  const asked = (leader + 1) % 3;
  const dryRun = await json<{ done: boolean }>(asked, `${act}?dryRun=true`, { method: "POST" });
  expect(dryRun.done).toBe(false);
  expect(await cluster.leader()).toBe(leader);
  expect(await json(asked, act, { method: "POST" })).toMatchObject({ done: true });
  const next = await cluster.leader(leader);
  expect(next).not.toBe(leader);
  leader = next;
});

test.each(["linearizable", "quorum", "stale"])(
  "serves %s reads on a follower",
  async (consistency) => {
    const write = { method: "PUT", body: consistency };
    await fetchText(leader, "/v1/keys/fresh", write);
    const follower = (leader + 1) % 3;
    // A stale read may lag, so wait until the follower has caught up.
    await cluster.untilCaughtUp(follower);
    const headers = { consistency };
    expect(await fetchText(follower, "/v1/keys/fresh", { headers })).toEqual([200, consistency]);
    expect(await fetchText(follower, `/v1/keys/fresh?consistency=${consistency}`)).toEqual([
      200,
      consistency,
    ]);
  },
);

test("a node without a leader is not ready and serves only stale reads", async () => {
  const left = (leader + 1) % 3;
  await fetchText(left, "/v1/keys/kept", { method: "PUT", body: "still here" });
  await cluster.untilCaughtUp(left);
  await Promise.all(
    [0, 1, 2].filter((place) => place !== left).map((place) => cluster.kill(place)),
  );
  await expect
    .poll(async () => (await fetchText(left, "/readyz"))[0], { timeout: 10_000 })
    .toBe(503);
  expect(await fetchText(left, "/v1/keys/kept?consistency=stale")).toEqual([200, "still here"]);
  const [status, text] = await fetchText(left, "/v1/keys/kept");
  expect([status, (JSON.parse(text) as { code: string }).code]).toEqual([503, "CLUSTERDOWN"]);
});
