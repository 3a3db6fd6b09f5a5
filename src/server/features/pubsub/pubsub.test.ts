// Tests Pub/Sub on one node from the perspective of its clients.
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import { ChannelScope } from "../../../cluster/pubsub/channel-relay.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { PubSub } from "./pubsub.ts";

describe("very many channels", () => {
  const NAMES = ["a", "b", "c", "a", "d", "e", "f"];
  const said = (word: string, names: readonly string[], counts: readonly number[]): string =>
    names.map((name, at) => `*3 $${word.length} ${word} $1 ${name} :${counts[at]}`).join(" ");

  async function start(): Promise<ServerTester> {
    changeLimits({ channelsPerIteration: 2 });
    onTestFinished(() => changeLimits({}));
    return ServerTester.start();
  }

  /** Collects the number of channels in each of the next event loop iterations. */
  function watchCounts({ server }: ServerTester): Set<number> {
    const counts = new Set<number>();
    const look = (left: number): void => {
      counts.add(server.get(PubSub).count(ChannelScope.channel));
      if (left > 0) server.scheduler.soon(() => look(left - 1));
    };
    look(20);
    return counts;
  }

  test("are subscribed and unsubscribed in chunks, with the usual replies", async () => {
    const tester = await start();
    const listener = tester.connect();
    expect(listener.ask(`SUBSCRIBE ${NAMES.join(" ")}\r\nPING`)).toBe(
      `${said("subscribe", NAMES, [1, 2, 3, 3, 4, 5, 6])} *2 $4 pong $0`,
    );
    expect(listener.ask("UNSUBSCRIBE f x e")).toBe(said("unsubscribe", ["f", "x", "e"], [5, 5, 4]));
    expect(listener.ask("UNSUBSCRIBE\r\nPING")).toBe(
      `${said("unsubscribe", ["a", "b", "c", "d"], [3, 2, 1, 0])} +PONG`,
    );
  });

  test("are unsubscribed in chunks after their client disconnects", async () => {
    const tester = await start();
    const listener = tester.connect();
    listener.ask(`SUBSCRIBE ${NAMES.join(" ")}`);
    for (const session of tester.server.sessions.values()) session.destroy();
    const counts = watchCounts(tester);
    tester.settle();
    expect([...counts]).toEqual([4, 2, 0]);
    expect(tester.server.get(PubSub).subscriberCount).toBe(0);
  });

  test.each([
    ["is killed", "CLIENT KILL USER ann"],
    ["is deleted", "ACL DELUSER ann"],
    ["loses access to later channels", "ACL SETUSER ann resetchannels &a &b &c"],
  ])("leave no subscription if their client %s midway", async (_, line) => {
    const tester = await start();
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const [listener, operator] = [tester.connect(), tester.connect()];
    await tester.replyOf(operator, "ACL SETUSER ann on nopass +@all allchannels");
    listener.ask("AUTH ann any");
    const { relay } = tester.server.get(PubSub);
    const waiting: ((isKnown: boolean) => void)[] = [];
    vi.spyOn(relay, "isAcknowledged", "get").mockReturnValue(false);
    vi.spyOn(relay, "whenAcknowledged").mockImplementation((run) => void waiting.push(run));
    listener.ask(`SUBSCRIBE ${NAMES.join(" ")}`);
    waiting.shift()!(true);
    tester.settle();
    await tester.replyOf(operator, line);
    for (const run of waiting) {
      run(true);
      tester.settle();
    }
    expect(listener.closed).toBe(true);
    expect(listener.replies()).not.toContain("$1 d");
    expect(operator.ask("PUBSUB CHANNELS")).toBe("*0");
  });

  test("wait only once for an unresponsive node, not for each chunk", async () => {
    const tester = await start();
    const { relay } = tester.server.get(PubSub);
    vi.spyOn(relay, "isAcknowledged", "get").mockReturnValue(false);
    const waited = vi.spyOn(relay, "whenAcknowledged").mockImplementation((run) => run(false));
    expect(tester.connect().ask(`SUBSCRIBE ${NAMES.join(" ")}`)).toContain("$1 f :6");
    expect(waited).toHaveBeenCalledOnce();
  });
});

test("a reply after a confirmation under REPLY SKIP goes to the right client", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const [asker, other] = [tester.connect(), tester.connect()];
  await tester.replyOf(asker, "SET key secret");
  const replies = asker.ask("CLIENT REPLY SKIP\r\nUNSUBSCRIBE x\r\nGET key");
  expect([replies, other.ask("PING")]).toEqual(["*3 $11 unsubscribe $1 x :0 $6 secret", "+PONG"]);
});

describe("a channel", () => {
  test("delivers messages to subscribers of its name or of a pattern", async () => {
    const tester = await ServerTester.start();
    const [listener, both, sender] = [tester.connect(), tester.connect(), tester.connect()];
    expect(listener.ask("SUBSCRIBE news sport")).toBe(
      "*3 $9 subscribe $4 news :1 *3 $9 subscribe $5 sport :2",
    );
    expect(both.ask("SUBSCRIBE news")).toBe("*3 $9 subscribe $4 news :1");
    expect(both.ask("PSUBSCRIBE n?ws")).toBe("*3 $10 psubscribe $4 n?ws :2");
    expect(sender.ask("PUBLISH news hello")).toBe(":3");
    expect(listener.replies()).toBe("*3 $7 message $4 news $5 hello");
    expect(both.replies()).toBe(
      "*3 $7 message $4 news $5 hello *4 $8 pmessage $4 n?ws $4 news $5 hello",
    );
    expect(sender.ask("PUBLISH other hello")).toBe(":0");
    expect(sender.ask("PUBSUB CHANNELS")).toBe("*2 $4 news $5 sport");
    expect(sender.ask("PUBSUB CHANNELS s*")).toBe("*1 $5 sport");
    expect(sender.ask("PUBSUB NUMSUB news other")).toBe("*4 $4 news :2 $5 other :0");
    expect(sender.ask("PUBSUB NUMPAT")).toBe(":1");
  });

  test("is rejected beyond the subscription limit, without affecting others", async () => {
    changeLimits({ channelsPerClientMax: 3 });
    onTestFinished(() => changeLimits({}));
    const tester = await ServerTester.start();
    const [listener, sender] = [tester.connect(), tester.connect()];
    listener.ask("SUBSCRIBE a b");
    expect(listener.ask("SUBSCRIBE c d")).toMatch(/^-ERR .* 3 channels$/);
    expect([sender.ask("PUBLISH a 1"), sender.ask("PUBLISH c 1")]).toEqual([":1", ":0"]);
    expect(listener.ask("SUBSCRIBE c")).toBe("*3 $9 subscribe $1 c :3");
    listener.ask("UNSUBSCRIBE a");
    expect(listener.ask("SUBSCRIBE d")).toBe("*3 $9 subscribe $1 d :3");
  });

  test("delivers pipelined messages to the subscribers of each channel", async () => {
    const tester = await ServerTester.start();
    const listeners = ["a b", "a b", "a c", "b a"].map((names) => {
      const client = tester.connect();
      client.ask(`SUBSCRIBE ${names}`);
      return client;
    });
    tester.connect().ask("PUBLISH a 1\r\nPUBLISH b 2\r\nPUBLISH c 3");
    const [one, two, three] = ["a $1 1", "b $1 2", "c $1 3"].map(
      (end) => `*3 $7 message $1 ${end}`,
    );
    expect(listeners.map((client) => client.replies())).toEqual([
      `${one} ${two}`,
      `${one} ${two}`,
      `${one} ${three}`,
      `${one} ${two}`,
    ]);
  });

  test("is unsubscribed by name, with all others, or on disconnection", async () => {
    const tester = await ServerTester.start();
    const [listener, sender] = [tester.connect(), tester.connect()];
    listener.ask("SUBSCRIBE a b c");
    expect(listener.ask("UNSUBSCRIBE b x")).toBe(
      "*3 $11 unsubscribe $1 b :2 *3 $11 unsubscribe $1 x :2",
    );
    expect(listener.ask("UNSUBSCRIBE")).toBe(
      "*3 $11 unsubscribe $1 a :1 *3 $11 unsubscribe $1 c :0",
    );
    expect(listener.ask("UNSUBSCRIBE")).toBe("*3 $11 unsubscribe $-1 :0");
    expect(listener.ask("PING")).toBe("+PONG");
    listener.ask("SUBSCRIBE a");
    listener.ask("PSUBSCRIBE a*");
    listener.ask("QUIT");
    expect(sender.ask("PUBLISH a x")).toBe(":0");
    expect(sender.ask("PUBSUB NUMPAT")).toBe(":0");
  });

  test("is distinct from the shard channel of the same name", async () => {
    const tester = await ServerTester.start();
    const [listener, sender] = [tester.connect(), tester.connect()];
    expect(listener.ask("SSUBSCRIBE news")).toBe("*3 $10 ssubscribe $4 news :1");
    expect(listener.ask("SUBSCRIBE news")).toBe("*3 $9 subscribe $4 news :1");
    expect(sender.ask("SPUBLISH news s")).toBe(":1");
    expect(listener.replies()).toBe("*3 $8 smessage $4 news $1 s");
    expect(sender.ask("PUBSUB SHARDCHANNELS")).toBe("*1 $4 news");
    expect(sender.ask("PUBSUB SHARDNUMSUB news")).toBe("*2 $4 news :1");
    expect(listener.ask("SUNSUBSCRIBE")).toBe("*3 $12 sunsubscribe $4 news :0");
    expect(sender.ask("PUBLISH news p")).toBe(":1");
  });
});

describe("a subscriber", () => {
  test("can run few commands in RESP2, and all commands in RESP3", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.ask("SUBSCRIBE a");
    expect(client.ask("GET x")).toBe(
      "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET " +
        "are allowed in this context",
    );
    expect(client.ask("PING")).toBe("*2 $4 pong $0");
    expect(client.ask("PING hi")).toBe("*2 $4 pong $2 hi");
    expect(client.ask("RESET")).toBe("+RESET");
    expect(client.ask("ECHO x")).toBe("$1 x");
    client.ask("HELLO 3");
    expect(client.ask("SUBSCRIBE a")).toBe(">3 $9 subscribe $1 a :1");
    expect(client.ask("ECHO x")).toBe("$1 x");
    expect(client.ask("PUBLISH a m")).toBe(">3 $7 message $1 a $1 m :1");
  });

  test("appears in CLIENT LIST and INFO, and matches the type pubsub", async () => {
    const tester = await ServerTester.start();
    const [listener, other] = [tester.connect(), tester.connect()];
    listener.ask("SUBSCRIBE a b");
    listener.ask("PSUBSCRIBE c*");
    const listed = other.ask("CLIENT LIST TYPE pubsub");
    expect(listed).toContain("flags=P");
    expect(listed).toContain("sub=2 psub=1 ssub=0");
    expect(other.ask("CLIENT LIST TYPE normal")).not.toContain("flags=P");
    expect(other.ask("INFO stats")).toContain("pubsub_channels:2 pubsub_patterns:1");
    expect(other.ask("CLIENT KILL TYPE pubsub")).toBe(":1");
    expect(listener.closed).toBe(true);
  });

  test("receives confirmations even if replies are turned off", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    expect(client.ask("CLIENT REPLY OFF")).toBe("");
    expect(client.ask("SUBSCRIBE news")).toBe("*3 $9 subscribe $4 news :1");
    expect(client.ask("UNSUBSCRIBE")).toBe("*3 $11 unsubscribe $4 news :0");
    expect(client.ask("PING")).toBe("");
    client.ask("CLIENT REPLY ON");
    expect(client.ask("CLIENT REPLY SKIP")).toBe("");
    expect(client.ask("PSUBSCRIBE n*")).toBe("*3 $10 psubscribe $2 n* :1");
    expect(client.ask("PING")).toBe("*2 $4 pong $0");
  });

  test("receives messages with replies turned off, and never times out", async () => {
    const tester = await ServerTester.start({ idleMsMax: 10_000 });
    const [listener, sender] = [tester.connect(), tester.connect()];
    listener.ask("HELLO 3");
    listener.ask("SUBSCRIBE a");
    listener.ask("CLIENT REPLY OFF");
    tester.advance(60_000);
    expect(sender.closed).toBe(true);
    expect(tester.connect().ask("PUBLISH a m")).toBe(":1");
    expect(listener.replies()).toBe(">3 $7 message $1 a $1 m");
  });

  test("is closed at a hard limit below the replies that any client may leave unread", async () => {
    const subscriberBuffer = { hardBytes: 300_000, softBytes: 0, softMs: 0 };
    const tester = await ServerTester.start({ subscriberBuffer });
    const [stuck, sender] = [tester.connect(), tester.connect()];
    stuck.ask("SUBSCRIBE stuck");
    stuck.connection.readsReplies = false;
    for (let count = 0; count < 4; count++) {
      expect(stuck.closed).toBe(false);
      sender.call("PUBLISH", "stuck", "x".repeat(90_000));
    }
    expect(stuck.closed).toBe(true);
  });

  test("is closed if it does not read its messages", async () => {
    const subscriberBuffer = { hardBytes: 3_000_000, softBytes: 1_500_000, softMs: 5_000 };
    const tester = await ServerTester.start({ subscriberBuffer });
    const [slow, stuck, sender] = [tester.connect(), tester.connect(), tester.connect()];
    slow.ask("SUBSCRIBE slow");
    stuck.ask("SUBSCRIBE stuck");
    slow.connection.readsReplies = false;
    stuck.connection.readsReplies = false;
    const message = "x".repeat(1_000_000);
    for (let count = 0; count < 4; count++) sender.call("PUBLISH", "stuck", message);
    expect(stuck.closed).toBe(true);
    for (let count = 0; count < 2; count++) sender.call("PUBLISH", "slow", message);
    tester.advance(4_900);
    expect(slow.closed).toBe(false);
    // The period has started with the message that crossed the limit.
    tester.advance(100);
    sender.call("PUBLISH", "slow", "m");
    expect(slow.closed).toBe(true);
  });
});

describe("permissions", () => {
  test("apply to channels, and patterns must match exactly", async () => {
    const tester = await ServerTester.start();
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const admin = tester.connect();
    const rules = "on >p resetchannels &news:* +@all ~*";
    expect(await tester.replyOf(admin, `ACL SETUSER ann ${rules}`)).toBe("+OK");
    const ann = tester.connect();
    expect(ann.ask("AUTH ann p")).toBe("+OK");
    expect(ann.ask("SUBSCRIBE news:1")).toBe("*3 $9 subscribe $6 news:1 :1");
    expect(ann.ask("SUBSCRIBE news:2 other")).toBe("-NOPERM No permissions to access a channel");
    expect(ann.ask("PSUBSCRIBE news:1*")).toBe("-NOPERM No permissions to access a channel");
    expect(ann.ask("PSUBSCRIBE news:*")).toBe("*3 $10 psubscribe $6 news:* :2");
    expect(admin.ask("ACL LOG 1")).toContain("$7 channel");
    expect(await tester.replyOf(admin, "ACL SETUSER ann resetchannels &other")).toBe("+OK");
    expect(ann.closed).toBe(true);
  });
});

describe("a transaction", () => {
  test("publishes only after it has committed", async () => {
    const tester = await ServerTester.start();
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const [listener, sender] = [tester.connect(), tester.connect()];
    listener.ask("SUBSCRIBE a");
    sender.ask("MULTI");
    expect(sender.ask("SUBSCRIBE a")).toBe("-ERR Command not allowed inside a transaction");
    sender.ask("DISCARD");
    sender.ask("MULTI");
    expect(sender.ask("SET k v")).toBe("+QUEUED");
    expect(sender.ask("PUBLISH a done")).toBe("+QUEUED");
    sender.send("EXEC\r\n");
    expect(listener.replies()).toBe("");
    while (tester.backend.open.length > 0) tester.answer();
    expect(listener.replies()).toBe("*3 $7 message $1 a $4 done");
    expect(sender.replies()).toBe("*2 +OK :1");
  });
});

test("rejects a message that is too large", async () => {
  changeLimits({ channelMessageBytesMax: 100 });
  onTestFinished(() => changeLimits({}));
  const tester = await ServerTester.start();
  const [listener, sender] = [tester.connect(), tester.connect()];
  listener.ask("SUBSCRIBE news");
  const refusal = "-ERR the message is 101 bytes, which exceeds the limit of 100 bytes";
  expect(sender.call("PUBLISH", "news", "m".repeat(101))).toBe(refusal);
  expect(sender.call("SPUBLISH", "news", "m".repeat(101))).toBe(refusal);
  expect(listener.replies()).toBe("");
  expect(sender.call("PUBLISH", "news", "m".repeat(100))).toBe(":1");
});
