// Tests what a node that keeps running after its removal reports to clients, to health probes and
// in its log.
import { afterAll, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const lab = new Lab();
const REMOVAL_LOG = /"msg":"this node was removed from its cluster: stop it"/;

afterAll(() => lab.close());

test("a removed node reports its removal everywhere, also after a restart", async () => {
  const cluster = await ProcessCluster.start(lab, { fsync: "no", http: true });
  const leader = await cluster.leader();
  const going = (leader + 1) % 3;
  const id = await cluster.field(going, "node_id");
  const error = `CLUSTERDOWN node ${id} was removed from this cluster: connect to another node`;
  const connect = () => cluster.connect(going);
  const [plain, stale, queued] = [await connect(), await connect(), await connect()];
  const [waiter, listener] = [await connect(), await connect()];
  expect(await plain.send("SET", "key", "1")).toBe("+OK");
  expect(await stale.send("KV.CONSISTENCY", "stale")).toBe("+OK");
  await queued.pipeline([["MULTI"], ["SET", "key", "2"]]);
  await listener.call("SUBSCRIBE", "news");
  waiter.write("BLPOP list 0\r\n");
  await expect
    .poll(() => plain.send("INFO", "clients"), { timeout: 60_000 })
    .toContain("blocked_clients:1");

  expect(await cluster.send(leader, "CLUSTER", "FORGET", id)).toBe("+OK");
  await cluster.nodes[going]!.program.waitFor(REMOVAL_LOG);
  const refused = [
    ["GET", "key"],
    ["SET", "key", "3"],
    ["BLPOP", "list", "0"],
    ["EVAL", "return 1", "0"],
    ["WATCH", "key"],
    ["PUBLISH", "news", "lost"],
    ["ACL", "SETUSER", "somebody"],
    ["PING"],
    ["SUBSCRIBE", "news"],
  ];
  for (const words of refused) expect((await plain.call(...words)).text).toBe(error);
  await plain.closed();
  const reads = await stale.pipeline(Array.from({ length: 3 }, () => ["GET", "key"]));
  expect(reads.map(({ text }) => text)).toEqual([error, error, error]);
  expect((await queued.call("EXEC")).text).toContain(error);
  expect((await waiter.read()).text).toBe(error);
  await listener.closed();
  expect(await cluster.field(going, "write_refusal")).toBe(error);
  const ready = await fetch(`${cluster.url(going)}/readyz`);
  expect(ready.status).toBe(503);
  expect(await ready.text()).toContain(`node ${id} was removed`);
  expect(await cluster.send(leader, "GET", "key")).toBe('"1"');

  await cluster.kill(going);
  await cluster.launch(going).waitFor(REMOVAL_LOG);
  expect(await cluster.send(going, "GET", "key")).toContain(error);
});
