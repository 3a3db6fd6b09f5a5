// Tests client-side caching from the perspective of one server's clients.
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import type { FakeBackend } from "../../testing/fake-backend.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";

interface Fixture {
  readonly tester: ServerTester;
  readonly backend: FakeBackend;
  /** The tracking client, which uses RESP3. */
  readonly reader: TestClient;
  /** Runs writes on another connection. */
  readonly write: (...lines: readonly string[]) => Promise<void>;
}

async function start(options = ""): Promise<Fixture> {
  const tester = await ServerTester.start();
  const { backend } = tester;
  backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const [reader, writer] = [tester.connect(), tester.connect()];
  reader.ask("HELLO 3");
  expect(reader.ask(`CLIENT TRACKING ON ${options}`)).toBe("+OK");
  const write = async (...lines: readonly string[]): Promise<void> => {
    for (const line of lines) {
      expect(await tester.replyOf(writer, line)).not.toMatch(/^-/);
      tester.server.onApplied();
    }
    tester.settle();
  };
  return { tester, backend, reader, write };
}

/** Returns the RESP3 invalidation message for these keys. */
function invalidation(...keys: readonly string[]): string {
  const words = keys.map((key) => ` $${key.length} ${key}`);
  return `>2 $10 invalidate *${keys.length}${words.join("")}`;
}
const ALL = ">2 $10 invalidate _";

describe("a client receives an invalidation", () => {
  test("once for each read of a key that then changes", async () => {
    const { reader, write } = await start();
    await write("SET a 1", "SET b 1");
    expect(reader.ask("GET a")).toBe("$1 1");
    await write("SET b 2", "SET a 2", "SET a 3");
    expect(reader.replies()).toBe(invalidation("a"));
    reader.ask("GET a");
    await write("DEL a");
    expect(reader.replies()).toBe(invalidation("a"));
  });

  test.each([
    ["SET a 1", "MGET x a", "SET a 1"],
    ["SET a 1", "GET a", "EXPIRE a 100"],
    ["SET a 1", "EXISTS a", "RENAME a b"],
    ["SET a 1", "GET b", "COPY a b"],
    ["HSET a f 1 g 1", "HGETALL a", "HDEL a f"],
    ["RPUSH a 1 2", "LRANGE a 0 -1", "LPOP a"],
    ["XADD a 1-1 f 1", "XREAD STREAMS a 0", "XADD a 1-2 f 1"],
    ["SADD a 1", "SINTERCARD 2 x a", "SMOVE a b 1"],
    ["ZADD a 1 m", "ZSCORE a m", "ZADD a INCR 1 m"],
  ])("%s, %s, %s", async (first, read, change) => {
    const { reader, write } = await start();
    await write(first);
    reader.ask(read);
    await write(change);
    expect(reader.replies()).toBe(invalidation(read === "GET b" ? "b" : "a"));
  });

  test("only if a write has changed the key", async () => {
    const { reader, write } = await start();
    await write("SET a 1");
    reader.ask("MGET a b");
    await write("SETNX a 2", "DEL b", "LPUSHX b 1", "SET a 2 XX GET", "PERSIST b");
    expect(reader.replies()).toBe(invalidation("a"));
  });

  test("for a key of the same name in any database", async () => {
    const { reader, write } = await start();
    reader.ask("GET a");
    await write("SELECT 3", "SET a 1");
    expect(reader.replies()).toBe(invalidation("a"));
  });

  test("of all keys when databases are flushed or swapped", async () => {
    const { reader, write, tester } = await start();
    reader.ask("GET a");
    await write("FLUSHALL");
    expect(reader.replies()).toBe(ALL);
    expect(tester.connect().ask("INFO stats")).toContain("tracking_total_keys:0");
    await write("SWAPDB 0 1", "FLUSHDB");
    expect(reader.replies()).toBe(`${ALL} ${ALL}`);
  });

  test("of all keys when a snapshot is installed", async () => {
    const { backend, reader, tester } = await start();
    backend.observer!.onReplaced(1);
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(ALL);
  });

  test("after the reply to its own write or transaction", async () => {
    const { backend, reader, tester } = await start();
    reader.ask("GET a");
    reader.send("SET a 1\r\n");
    tester.answer();
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(`+OK ${invalidation("a")}`);
    reader.ask("MULTI");
    reader.ask("GET a");
    reader.ask("INCR a");
    reader.send("EXEC\r\n");
    backend.answerAll();
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(`*2 $1 1 :2 ${invalidation("a")}`);
  });
});

test("an invalidation follows the reply of a transaction with a postponed command", async () => {
  const { backend, reader, tester } = await start();
  for (const line of ["MULTI", "GET a", "INCR a", "CLIENT SETNAME n", "EXEC"]) reader.ask(line);
  backend.answerAll();
  tester.server.onApplied();
  tester.settle();
  expect(reader.replies()).toBe(`*3 _ :1 +OK ${invalidation("a")}`);
});

test("a transaction invalidates the keys that it writes, even if it reads them back", async () => {
  const { backend, reader, tester, write } = await start();
  const exec = (...lines: readonly string[]): string => {
    for (const line of ["MULTI", ...lines]) reader.ask(line);
    reader.send("EXEC\r\n");
    backend.answerAll();
    tester.server.onApplied();
    tester.settle();
    return reader.replies();
  };
  expect(exec("SET a 1", "GET a")).toBe(`*2 +OK $1 1 ${invalidation("a")}`);
  reader.ask("GET a");
  await write("SET a 2");
  expect(reader.replies()).toBe(invalidation("a"));
  expect(exec("SET a 3", "GET a", "APPEND a 4")).toBe(`*3 +OK $1 3 :2 ${invalidation("a")}`);
  expect(exec("SET a 5", "GET a")).toBe(`*2 +OK $1 5 ${invalidation("a")}`);
  reader.ask("GET a");
  reader.send("SET a 6\r\n");
  backend.answerAll();
  tester.server.onApplied();
  tester.settle();
  expect(reader.replies()).toBe(`+OK ${invalidation("a")}`);
});

test("only writes after the first read of a key invalidate it", async () => {
  const { backend, reader, tester } = await start();
  const finish = (): string => {
    backend.answerAll();
    tester.server.onApplied();
    tester.settle();
    return reader.replies();
  };
  reader.send("SET a 1\r\nGET a\r\n");
  expect(finish()).toBe("+OK $1 1");
  reader.send("SET a 2\r\nGET a\r\n");
  expect(finish()).toBe(`+OK $1 2 ${invalidation("a")}`);
});

describe("an invalidation follows the reply that contains the old value", () => {
  test("for a read that runs on another node", async () => {
    const { backend, reader, tester, write } = await start();
    backend.leads = false;
    reader.send("GET a\r\n");
    const [read] = backend.open.splice(0);
    await write("SET a 1");
    expect(reader.replies()).toBe("");
    const sequence = tester.server.sessions.get(1)!.acknowledged;
    read!.target.rawReply(sequence, Buffer.from("_\r\n"));
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(`_ ${invalidation("a")}`);
  });

  test("but does not wait for later reads", async () => {
    const { backend, reader, tester, write } = await start();
    backend.leads = false;
    reader.send("GET a\r\n");
    const [first] = backend.open.splice(0);
    await write("SET a 1");
    reader.send("GET b\r\n");
    const sequence = tester.server.sessions.get(1)!.acknowledged;
    first!.target.rawReply(sequence, Buffer.from("$3\r\nold\r\n"));
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(`$3 old ${invalidation("a")}`);
  });
});

describe("modes", () => {
  test("BCAST invalidates all keys with a prefix, in one message", async () => {
    const { reader, write } = await start("BCAST PREFIX user: PREFIX job:");
    await write("MSET user:1 a user:2 b x c", "SET job:1 a");
    expect(reader.replies()).toBe(`${invalidation("user:1", "user:2")} ${invalidation("job:1")}`);
    expect(reader.ask("CLIENT TRACKINGINFO")).toBe(
      "%3 $5 flags ~2 $2 on $5 bcast $8 redirect :0 $8 prefixes *2 $4 job: $5 user:",
    );
  });

  test("OPTIN and OPTOUT apply only to the next command or transaction", async () => {
    const { reader, write } = await start("OPTIN");
    reader.ask("GET a");
    expect(reader.ask("CLIENT CACHING YES")).toBe("+OK");
    expect(reader.ask("CLIENT TRACKINGINFO")).toContain("$11 caching-yes");
    reader.ask("GET b");
    reader.ask("GET c");
    await write("MSET a 1 b 1 c 1");
    expect(reader.replies()).toBe(invalidation("b"));
    for (const line of ["CLIENT CACHING YES", "MULTI", "GET a", "GET b", "EXEC", "GET c"]) {
      reader.ask(line);
    }
    await write("MSET a 1 b 1 c 1");
    expect(reader.replies()).toBe(`${invalidation("a")} ${invalidation("b")}`);
    reader.ask("CLIENT TRACKING OFF");
    reader.ask("CLIENT TRACKING ON OPTOUT");
    reader.ask("CLIENT CACHING NO");
    reader.ask("GET a");
    reader.ask("GET b");
    await write("MSET a 2 b 2");
    expect(reader.replies()).toBe(invalidation("b"));
  });

  test.each(["", " BCAST"])("NOLOOP%s omits the client's own changes", async (mode) => {
    const { reader, write, tester } = await start(`NOLOOP${mode}`);
    reader.ask("GET a");
    expect(await tester.replyOf(reader, "SET a 1")).toBe("+OK");
    await write("SET a 2");
    expect(reader.replies()).toBe(invalidation("a"));
  });

  test("REDIRECT notifies another connection, through a channel in RESP2", async () => {
    const { tester, write } = await start();
    const [reader, listener] = [tester.connect(), tester.connect()];
    const id = /\d+/.exec(listener.ask("CLIENT ID"))![0];
    listener.ask("SUBSCRIBE __redis__:invalidate");
    expect(reader.ask(`CLIENT TRACKING ON REDIRECT ${id}`)).toBe("+OK");
    expect(reader.ask("CLIENT GETREDIR")).toBe(`:${id}`);
    reader.ask("GET a");
    await write("SET a 1", "FLUSHALL");
    const start3 = "*3 $7 message $20 __redis__:invalidate";
    expect(listener.replies()).toBe(`${start3} *1 $1 a ${start3} $-1`);
    reader.ask("HELLO 3");
    listener.ask("QUIT");
    reader.ask("GET a");
    await write("SET a 1");
    expect(reader.replies()).toBe(`>2 $21 tracking-redir-broken :${id}`);
    expect(reader.ask("CLIENT INFO")).toMatch(new RegExp(`flags=tR .* redir=${id} `));
  });
});

test("errors match those of Redis", async () => {
  const { reader } = await start("OPTOUT");
  const other =
    "before disabling tracking for this client, and then re-enabling it with a " +
    "different mode.";
  const pairs = {
    "TRACKING maybe": "syntax error",
    "TRACKING ON REDIRECT": "syntax error",
    "TRACKING ON REDIRECT x": "value is not an integer or out of range",
    "TRACKING ON REDIRECT 99": "The client ID you want redirect to does not exist",
    "TRACKING ON REDIRECT 1 REDIRECT 1": "A client can only redirect to a single other client",
    "TRACKING ON PREFIX a": "PREFIX option requires BCAST mode to be enabled",
    "TRACKING ON BCAST": `You can't switch BCAST mode on/off ${other}`,
    "TRACKING ON OPTIN": `You can't switch OPTIN/OPTOUT mode ${other}`,
    "TRACKING ON OPTIN OPTOUT": "You can't specify both OPTIN mode and OPTOUT mode",
    "CACHING YES": "CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
    "CACHING maybe": "syntax error",
  };
  for (const [line, error] of Object.entries(pairs)) {
    expect(reader.ask(`CLIENT ${line}`)).toBe(`-ERR ${error}`);
  }
  reader.ask("CLIENT TRACKING OFF");
  const overlaps = "Prefixes for a single client must not overlap.";
  expect(reader.ask("CLIENT TRACKING ON BCAST OPTIN")).toContain("not compatible with BCAST");
  expect(reader.ask("CLIENT TRACKING ON BCAST PREFIX ab PREFIX a")).toBe(
    `-ERR Prefix 'ab' overlaps with another provided prefix 'a'. ${overlaps}`,
  );
  expect(reader.ask("CLIENT TRACKING ON BCAST PREFIX a PREFIX ab")).toBe(
    `-ERR Prefix 'a' overlaps with another provided prefix 'ab'. ${overlaps}`,
  );
  reader.ask("CLIENT TRACKING ON BCAST PREFIX ab");
  expect(reader.ask("CLIENT TRACKING ON BCAST PREFIX abc")).toBe(
    `-ERR Prefix 'abc' overlaps with an existing prefix 'ab'. ${overlaps}`,
  );
});

describe("limits", () => {
  test("keys beyond the limit are invalidated, oldest first", async () => {
    const { reader, tester } = await start();
    const admin = tester.connect();
    for (const key of ["a", "b", "c"]) reader.ask(`GET ${key}`);
    expect(admin.ask("CONFIG SET tracking-table-max-keys 2")).toBe("+OK");
    expect(reader.replies()).toBe(invalidation("a"));
    expect(reader.ask("GET d")).toBe(`_ ${invalidation("b")}`);
    expect(admin.ask("CONFIG SET tracking-table-max-keys -1")).toContain("must be between 0");
  });

  test("too many pending invalidations become one for all keys", async () => {
    const { backend, reader, tester, write } = await start("BCAST");
    backend.leads = false;
    reader.send("GET a\r\n");
    const [read] = backend.open.splice(0);
    for (let first = 0; first < 20_000; first += 5_000) {
      const pairs = Array.from({ length: 5_000 }, (_, at) => `k${first + at} 1`);
      await write(`MSET ${pairs.join(" ")}`);
    }
    read!.target.rawReply(tester.server.sessions.get(1)!.acknowledged, Buffer.from("_\r\n"));
    tester.server.onApplied();
    tester.settle();
    expect(reader.replies()).toBe(`_ ${ALL}`);
  });

  test("observation stops when the last tracking client disconnects", async () => {
    const { backend, reader, tester } = await start();
    expect(backend.observer).not.toBe(null);
    expect(tester.connect().ask("INFO clients")).toContain("tracking_clients:1");
    reader.ask("GET a");
    reader.ask("QUIT");
    expect(backend.observer).toBe(null);
    expect(tester.connect().ask("INFO stats")).toContain("tracking_total_keys:0");
  });
});

test("a client receives invalidations only for keys that it may read", async () => {
  const { tester, write } = await start();
  await write("ACL SETUSER ann on >p +@all ~ann:* &*");
  const ann = tester.connect();
  ann.ask("HELLO 3 AUTH ann p");
  ann.ask("CLIENT TRACKING ON BCAST");
  await write("MSET ann:1 a bob:1 b", "SET bob:2 b");
  expect(ann.replies()).toBe(invalidation("ann:1"));
});
