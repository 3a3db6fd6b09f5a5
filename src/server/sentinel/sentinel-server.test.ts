// Tests the Sentinel port with a topology that the test controls: elections, events and limits.
// test/sentinel/replies.test.ts compares the replies with those of Redis.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { ReplyReader, show } from "../../../test/support/reply.ts";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { type FakeConnection, FakeNetwork } from "../testing/fake-network.ts";
import { SentinelServer } from "./sentinel-server.ts";
import type { Instance, Topology } from "./topology.ts";

const QUERY = "SENTINEL GET-MASTER-ADDR-BY-NAME shop";

let world: SimWorld;
let network: FakeNetwork;
let server: SentinelServer;
let nodes: Instance[];
let leaderId: number;

function instance(nodeId: number, host = `n${nodeId}`, isUp = true): Instance {
  return { nodeId, host, port: 6379, isUp, silentMs: 0 };
}

function topology(): Topology {
  const leader = nodes.find(({ nodeId }) => nodeId === leaderId) ?? null;
  const sentinels = nodes.slice(1).map((node) => Object.assign({}, node, { port: 26_379 }));
  return { clusterId: "id", self: nodes[0]!, leader, term: 7, quorum: 2, nodes, sentinels };
}

async function open(password = ""): Promise<void> {
  const { clock, scheduler } = world.host("n1").start();
  const options = { port: 26_379, name: "shop", password };
  server = new SentinelServer({ clock, scheduler, network }, options);
  await server.listen("n1");
}

function repliesOf(client: FakeConnection): string[] {
  const reader = new ReplyReader(client.takeOutput());
  const replies: string[] = [];
  for (let reply = reader.next(); reply !== null; reply = reader.next()) replies.push(show(reply));
  return replies;
}

function send(client: FakeConnection, ...lines: string[]): string[] {
  client.receive(lines.map((line) => `${line}\r\n`).join(""));
  return repliesOf(client);
}

/** Subscribes to all events. The result advances time, and returns the new events. */
function subscribe(): () => Promise<string[]> {
  const client = network.dial();
  send(client, "PSUBSCRIBE *");
  return async () => {
    await world.advance(100);
    return repliesOf(client).map((text) => text.replace(/^.*"\*" "(.*)" "(.*)"]$/, "$1 $2"));
  };
}

beforeEach(() => {
  world = new SimWorld(1);
  network = new FakeNetwork();
  nodes = [1, 2, 3].map((id) => instance(id));
  leaderId = 2;
});

afterEach(() => changeLimits({}));

describe("without a password", () => {
  beforeEach(async () => {
    await open();
    server.start(topology);
  });

  test("a query waits for an election, and later commands keep their order", async () => {
    const client = network.dial();
    expect(send(client, QUERY)).toEqual(['*["n2" "6379"]']);
    leaderId = 0;
    expect(send(client, "PING a", QUERY, "PING b")).toEqual(['"a"']);
    await world.advance(900);
    expect(send(client, "PING c")).toEqual([]);
    leaderId = 3;
    await world.advance(100);
    expect(repliesOf(client)).toEqual(['*["n3" "6379"]', '"b"', '"c"']);
  });

  test("without a new leader, it closes lookups and new connections until it has one", async () => {
    const client = network.dial();
    leaderId = 0;
    expect(send(client, QUERY, "PING")).toEqual([]);
    await world.advance(limits.sentinelElectionWaitMs + 100);
    expect([repliesOf(client), client.ended]).toEqual([[], true]);
    expect(network.dial().handler).toBeNull();
    leaderId = 3;
    expect(send(network.dial(), QUERY)).toEqual(['*["n3" "6379"]']);
  });

  test.each([
    ["GET-PRIMARY-ADDR-BY-NAME shop", "GET-MASTER-ADDR-BY-NAME shop"],
    ["PRIMARY shop", "MASTER shop"],
    ["PRIMARIES", "MASTERS"],
  ])("Valkey's %s equals %s", (valkey, redis) => {
    const client = network.dial();
    expect(send(client, `SENTINEL ${valkey}`)).toEqual(send(client, `SENTINEL ${redis}`));
  });

  test("without a new leader, an open connection sees the master as down", async () => {
    const client = network.dial();
    leaderId = 0;
    await world.advance(limits.sentinelElectionWaitMs + 200);
    const [masters, quorum, info] = send(
      client,
      "SENTINEL MASTERS",
      "SENTINEL CKQUORUM shop",
      "INFO",
    );
    expect(masters).toContain('"flags" "s_down,master,disconnected"');
    expect(quorum).toMatch(/^-NOQUORUM 3 usable/);
    expect(info).toContain("name=shop,status=sdown,address=n2:6379,slaves=2,sentinels=3");
  });

  test("publishes each change once", async () => {
    const events = subscribe();
    leaderId = 0;
    expect(await events()).toEqual(["+sdown master shop n2 6379"]);
    leaderId = 2;
    expect(await events()).toEqual(["-sdown master shop n2 6379"]);
    leaderId = 3;
    expect(await events()).toEqual([
      "+switch-master shop n2 6379 n3 6379",
      "+slave slave n2:6379 n2 6379 @ shop n3 6379",
    ]);
    nodes = [instance(1), instance(2, "n2", false), instance(3), instance(4)];
    expect(await events()).toEqual([
      "+sdown slave n2:6379 n2 6379 @ shop n3 6379",
      "+slave slave n4:6379 n4 6379 @ shop n3 6379",
    ]);
    expect(await events()).toEqual([]);
  });

  test("after a crash, the switch is published late, and only to earlier subscribers", async () => {
    const earlier = subscribe();
    nodes[1] = instance(2, "n2", false);
    leaderId = 3;
    expect(await earlier()).toEqual(["+slave slave n2:6379 n2 6379 @ shop n3 6379"]);
    const later = subscribe();
    await world.advance(limits.sentinelSwitchDelayMs);
    expect(await earlier()).toEqual(["+switch-master shop n2 6379 n3 6379"]);
    expect(await later()).toEqual([]);
  });

  test("a delayed switch is published before the next one", async () => {
    const events = subscribe();
    nodes[1] = instance(2, "n2", false);
    leaderId = 3;
    await events();
    leaderId = 1;
    await world.advance(2 * limits.sentinelSwitchDelayMs);
    expect((await events()).filter((text) => text.startsWith("+switch"))).toEqual([
      "+switch-master shop n2 6379 n3 6379",
      "+switch-master shop n3 6379 n1 6379",
    ]);
  });

  test("workers that share an address count as one instance", async () => {
    nodes = [instance(1), instance(2), instance(3, "n2"), instance(4, "n1", false)];
    const events = subscribe();
    leaderId = 3;
    expect(await events()).toEqual([]);
    const [replicas] = send(network.dial(), "SENTINEL REPLICAS shop");
    expect(replicas!.match(/"(name|flags)" "[^"]*"/g)).toEqual([
      '"name" "n1:6379"',
      '"flags" "slave"',
    ]);
  });

  test("publishes a last switch before it closes", async () => {
    const client = network.dial();
    send(client, "HELLO 3", "SUBSCRIBE +switch-master");
    leaderId = 1;
    await server.close();
    expect(repliesOf(client)).toEqual(['>["message" "+switch-master" "shop n2 6379 n1 6379"]']);
    expect(client.ended).toBe(true);
  });

  test("accepts a command that arrives one byte at a time", () => {
    const client = network.dial();
    for (const byte of "*2\r\n$4\r\nPING\r\n$2\r\nhi\r\n") client.receive(byte);
    expect(repliesOf(client)).toEqual(['"hi"']);
  });

  test("rejects subcommands that would change something", () => {
    expect(send(network.dial(), "SENTINEL failover shop", "SENTINEL SET shop quorum 1")).toEqual([
      expect.stringMatching(/^-ERR SENTINEL FAILOVER is not supported: .*kvorum node transfer/),
      expect.stringMatching(/^-ERR SENTINEL SET is not supported/),
    ]);
  });

  test.each([
    { name: "a long argument", input: "*1\r\n$20000\r\n", error: /at most 16 KiB/ },
    { name: "a long pipeline", input: "PING\r\n".repeat(3_000), error: /at most 16 KiB/ },
    { name: "too many arguments", input: "*99999999999\r\n", error: /Protocol error/ },
    { name: "invalid RESP", input: "*1\r\n:1\r\n", error: /Protocol error/ },
  ])("closes the connection after $name", ({ input, error }) => {
    const client = network.dial();
    client.receive(input);
    expect(repliesOf(client)).toEqual([expect.stringMatching(error)]);
    expect(client.ended).toBe(true);
    expect(send(network.dial(), "PING")).toEqual(["+PONG"]);
  });

  test("disconnects a client that does not read", () => {
    const client = network.dial();
    client.readsReplies = false;
    client.receive("SENTINEL MASTERS\r\n".repeat(500));
    expect(client.destroyed).toBe(true);
    expect(client.bufferedBytes).toBeLessThan(limits.sentinelOutputBytesMax + 1_024);
  });

  test("limits subscriptions", () => {
    changeLimits({ sentinelSubscriptionsMax: 2 });
    const long = `PSUBSCRIBE ${"x".repeat(limits.sentinelChannelBytesMax + 1)}`;
    expect(send(network.dial(), "SUBSCRIBE a b c", long, "SUBSCRIBE a")).toEqual([
      expect.stringMatching(/^-ERR .* 2 subscriptions$/),
      expect.stringMatching(/^-ERR .* 64 bytes$/),
      '*["subscribe" "a" :1]',
    ]);
  });

  test("limits connections", () => {
    changeLimits({ sentinelClientsMax: 1 });
    const first = network.dial();
    expect(repliesOf(network.dial())).toEqual(["-ERR max number of clients reached"]);
    first.hangUp();
    expect(send(network.dial(), "PING")).toEqual(["+PONG"]);
  });
});

test("disconnects a client that does not authenticate in time", async () => {
  await open("secret");
  server.start(topology);
  const [known, stranger] = [network.dial(), network.dial()];
  expect(send(known, "AUTH secret")).toEqual(["+OK"]);
  expect(send(stranger, "AUTH wrong", QUERY).join()).toMatch(/^-WRONGPASS.*,-NOAUTH/);
  await world.advance(limits.sentinelHandshakeMsMax + 1);
  expect([known.open, stranger.open]).toEqual([true, false]);
});

test("refuses connections at startup, and the first leader is not a switch", async () => {
  await open();
  expect(network.dial().handler).toBeNull();
  leaderId = 0;
  server.start(topology);
  const events = subscribe();
  leaderId = 2;
  expect(await events()).toEqual(["-sdown master shop n2 6379"]);
});
