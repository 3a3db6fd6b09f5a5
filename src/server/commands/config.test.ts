// Tests CONFIG: values, errors, atomicity, and that changed settings take effect.
import { COMMAND_WORK_MAX } from "../../commands/work.ts";
import { describe, expect, test } from "vitest";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { evictionDefaults } from "../../replica/expiry/eviction-policy.ts";
import { readInteger, readMemory } from "../config/values.ts";
import { parameters } from "../server.ts";
import { ServerTester } from "../testing/server-tester.ts";
import { NO_REWRITE } from "./config.ts";

const failed = (name: string, why: string): string =>
  `-ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`;
const INTEGER = "argument couldn't be parsed into an integer";

/** Starts a server with a keyspace, so that it can apply cluster-wide settings. */
async function start(): Promise<ServerTester> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  return tester;
}

describe("CONFIG", () => {
  test.each([
    { line: "CONFIG", reply: "-ERR wrong number of arguments for 'config' command" },
    { line: "CONFIG foo", reply: "-ERR unknown subcommand 'foo'. Try CONFIG HELP." },
    { line: "CONFIG GET", reply: "-ERR wrong number of arguments for 'config|get' command" },
    { line: "CONFIG GET nosuch", reply: "*0" },
    { line: "CONFIG GET maxclients", reply: "*2 $10 maxclients $5 10000" },
    { line: "CONFIG GET MAXCLIENTS", reply: "*2 $10 maxclients $5 10000" },
    { line: "CONFIG GET save", reply: "*2 $4 save $0" },
    {
      line: "CONFIG GET appendonly appendfs*",
      reply: "*4 $10 appendonly $3 yes $11 appendfsync $6 always",
    },
    { line: "CONFIG GET port por[t] p?rt", reply: "*2 $4 port $4 6379" },
    { line: "CONFIG GET tls-port", reply: "*2 $8 tls-port $1 0" },
    { line: "CONFIG GET tls-cert-file", reply: "*2 $13 tls-cert-file $0" },
    { line: "CONFIG SET tls-port 0", reply: "+OK" },
    { line: "CONFIG GET databases", reply: "*2 $9 databases $2 16" },
    { line: "CONFIG GET bind", reply: "*2 $4 bind $9 127.0.0.1" },
    { line: "CONFIG SET", reply: "-ERR wrong number of arguments for 'config|set' command" },
    {
      line: "CONFIG SET maxclients",
      reply: "-ERR wrong number of arguments for 'config|set' command",
    },
    {
      line: "CONFIG SET maxclients 1 timeout",
      reply: "-ERR wrong number of arguments for 'config|set' command",
    },
    {
      line: "CONFIG SET foo 1",
      reply: "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'",
    },
    {
      line: 'CONFIG SET "a\\r\\nb" 1',
      reply: "-ERR Unknown option or number of arguments for CONFIG SET - 'a  b'",
    },
    { line: "CONFIG SET maxclients abc", reply: failed("maxclients", INTEGER) },
    {
      line: "CONFIG SET maxclients 0",
      reply: failed("maxclients", "argument must be between 1 and 1000000 inclusive"),
    },
    { line: "CONFIG SET port 1", reply: failed("port", "can't set immutable config") },
    { line: "CONFIG SET databases 3", reply: failed("databases", "can't set immutable config") },
    { line: "CONFIG SET maxmemory 10mb", reply: "+OK" },
    { line: "CONFIG GET maxmemory-p*", reply: "*2 $16 maxmemory-policy $10 noeviction" },
    { line: "CONFIG SET maxmemory-policy AllKeys-LRU", reply: "+OK" },
    {
      line: "CONFIG SET maxmemory-policy lru",
      reply: failed(
        "maxmemory-policy",
        "argument(s) must be one of the following: volatile-lru, volatile-lfu, " +
          "volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random, noeviction",
      ),
    },
    { line: "CONFIG SET maxmemory-samples 64 lfu-log-factor 0 lfu-decay-time 0", reply: "+OK" },
    {
      line: "CONFIG SET maxmemory-samples 0",
      reply: failed("maxmemory-samples", "argument must be between 1 and 64 inclusive"),
    },
    {
      line: "CONFIG SET lfu-log-factor -1",
      reply: failed("lfu-log-factor", "argument must be between 0 and 2147483647 inclusive"),
    },
    { line: "CONFIG SET lfu-decay-time x", reply: failed("lfu-decay-time", INTEGER) },
    { line: "CONFIG GET maxmemory-clients", reply: "*2 $17 maxmemory-clients $1 0" },
    { line: "CONFIG SET maxmemory-clients 1gb", reply: "+OK" },
    { line: "CONFIG SET maxmemory-clients 5%", reply: "+OK" },
    {
      line: "CONFIG SET maxmemory-clients -5%",
      reply: failed("maxmemory-clients", "argument must be a memory or percent value"),
    },
    {
      line: "CONFIG SET maxmemory-clients 101%",
      reply: failed("maxmemory-clients", "argument must be a memory or percent value"),
    },
    {
      line: "CONFIG SET maxmemory -1",
      reply: failed("maxmemory", "argument must be a memory value"),
    },
    {
      line: "CONFIG SET maxmemory abc",
      reply: failed("maxmemory", "argument must be a memory value"),
    },
    { line: "CONFIG SET maxmemory-policy noeviction", reply: "+OK" },
    {
      line: "CONFIG SET timeout -1",
      reply: failed("timeout", "argument must be between 0 and 2147483647 inclusive"),
    },
    { line: "CONFIG SET timeout 1 timeout 2", reply: failed("timeout", "duplicate parameter") },
    { line: "CONFIG SET appendonly yes", reply: "+OK" },
    {
      line: "CONFIG SET appendonly no",
      reply: failed(
        "appendonly",
        "the write-ahead log cannot be disabled, so only 'yes' is accepted",
      ),
    },
    { line: "CONFIG SET appendfsync everysec", reply: "+OK" },
    {
      line: "CONFIG SET appendfsync maybe",
      reply: failed(
        "appendfsync",
        "argument(s) must be one of the following: always, everysec, no",
      ),
    },
    { line: 'CONFIG SET save ""', reply: "+OK" },
    { line: "CONFIG SET save '900 1 300 10'", reply: "+OK" },
    { line: "CONFIG SET save '900'", reply: failed("save", "Invalid save parameters") },
    {
      line: "CONFIG SET slowlog-log-slower-than abc",
      reply: failed("slowlog-log-slower-than", INTEGER),
    },
    { line: "CONFIG SET client-output-buffer-limit 'normal 64mb 0 0'", reply: "+OK" },
    { line: "CONFIG SET client-output-buffer-limit 'pubsub 32mb 0 60'", reply: "+OK" },
    {
      line: "CONFIG SET client-output-buffer-limit 'normal 0 0 0'",
      reply: failed(
        "client-output-buffer-limit",
        "the hard limit for normal clients must be at least 1mb and cannot be disabled",
      ),
    },
    {
      line: "CONFIG SET client-output-buffer-limit 'foo 0 0 0'",
      reply: failed(
        "client-output-buffer-limit",
        "Invalid client class specified in buffer limit configuration.",
      ),
    },
    {
      line: "CONFIG SET client-output-buffer-limit 'normal 1'",
      reply: failed(
        "client-output-buffer-limit",
        "Wrong number of arguments in buffer limit configuration.",
      ),
    },
    {
      line: "CONFIG SET proto-max-bulk-len 100",
      reply: failed(
        "proto-max-bulk-len",
        "argument must be between 1048576 and 536870912 inclusive",
      ),
    },
    {
      line: 'CONFIG SET requirepass "\\xff"',
      reply: failed("requirepass", "argument is too long or is not valid UTF-8"),
    },
    { line: "CONFIG SET hash-max-listpack-entries 512", reply: "+OK" },
    { line: "CONFIG SET hash-max-ziplist-entries 16 repl-backlog-size 2mb", reply: "+OK" },
    {
      line: "CONFIG SET hash-max-listpack-entries many",
      reply: failed("hash-max-listpack-entries", INTEGER),
    },
    {
      line: "CONFIG SET latency-tracking maybe",
      reply: failed("latency-tracking", "argument(s) must be one of the following: yes, no"),
    },
    {
      line: "CONFIG SET min-replicas-to-write 1",
      reply: failed(
        "min-replicas-to-write",
        "Kvorum replicates with Raft, elects its leaders and accepts commands on every node, " +
          "so only '0' is accepted",
      ),
    },
    { line: "CONFIG SET tcp-keepalive 60 lazyfree-lazy-expire yes", reply: "+OK" },
    {
      line: "CONFIG SET notify-keyspace-events KEy",
      reply: failed(
        "notify-keyspace-events",
        "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.",
      ),
    },
    { line: "CONFIG GET latency-monitor-*", reply: "*2 $25 latency-monitor-threshold $3 100" },
    { line: "CONFIG SET latency-monitor-threshold 0", reply: "+OK" },
    {
      line: "CONFIG SET latency-monitor-threshold -1",
      reply: failed(
        "latency-monitor-threshold",
        "argument must be between 0 and 9007199254740991 inclusive",
      ),
    },
    {
      line: "CONFIG SET busy-reply-threshold 0",
      reply: failed("busy-reply-threshold", "argument must be between 1 and 3600000 inclusive"),
    },
    { line: "CONFIG SET lua-time-limit soon", reply: failed("lua-time-limit", INTEGER) },
    { line: "CONFIG SET daemonize no", reply: failed("daemonize", "can't set immutable config") },
    {
      line: "CONFIG RESETSTAT x",
      reply: "-ERR wrong number of arguments for 'config|resetstat' command",
    },
  ])("$line", async ({ line, reply }) => {
    const tester = await start();
    expect(await tester.replyOf(tester.connect(), line)).toBe(reply);
  });

  test("stores and returns Redis tuning parameters, also under their old names", async () => {
    const client = (await ServerTester.start()).connect();
    client.ask("CONFIG SET hash-max-ziplist-entries 16 repl-backlog-size 2mb");
    expect(client.ask("CONFIG GET hash-max-listpack-entries")).toBe(
      "*2 $25 hash-max-listpack-entries $2 16",
    );
    expect(client.ask("CONFIG GET repl-backlog-size")).toBe("*2 $17 repl-backlog-size $7 2097152");
    const other = (await ServerTester.start()).connect();
    expect(other.ask("CONFIG GET hash-max-listpack-entries")).toContain("$3 512");
  });

  test("REWRITE suggests an alternative", async () => {
    const reply = (await ServerTester.start()).connect().ask("CONFIG REWRITE");
    expect(reply).toContain(NO_REWRITE);
  });

  test("GET returns a map in RESP3", async () => {
    const client = (await ServerTester.start()).connect();
    client.ask("HELLO 3");
    expect(client.ask("CONFIG GET timeout hz")).toBe("%2 $7 timeout $1 0 $2 hz $1 1");
  });

  test("GET * returns every parameter once, and SET accepts each value", async () => {
    const tester = await start();
    const client = tester.connect();
    client.ask("HELLO 3");
    expect(client.ask("CONFIG GET * max*")).toMatch(new RegExp(`^%${parameters.length} `));
    for (const { name, get, prepare } of parameters) {
      if (prepare === null) continue;
      const line = `CONFIG SET ${name} "${get(tester.server)}"`;
      expect(await tester.replyOf(client, line)).toBe("+OK");
    }
  });

  test("SET changes all parameters or none", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.ask("CONFIG SET timeout 7 maxclients 0");
    expect(tester.options.idleMsMax).toBe(0);
    tester.node.changeRejection = "the disk is full";
    expect(client.ask("CONFIG SET timeout 7 requirepass x redirect always")).toBe(
      failed("redirect", "the disk is full"),
    );
    expect(tester.options).toMatchObject({ idleMsMax: 0, password: "" });
    expect(client.ask("CONFIG SET timeout 7 maxclients 5 port 1")).toBe(
      failed("port", "can't set immutable config"),
    );
    expect(tester.options.clientsMax).toBe(10_000);
  });

  test("SET passes node settings to the node", async () => {
    const tester = await start();
    const client = tester.connect();
    const line = "CONFIG SET maxmemory 1gb appendfsync no redirect always loglevel warning";
    expect(await tester.replyOf(client, line)).toBe("+OK");
    expect(tester.node.settings).toEqual({
      ...evictionDefaults,
      commandWorkMax: COMMAND_WORK_MAX,
      maxMemoryBytes: 1024 ** 3,
      fsync: "no",
      redirect: "always",
      logLevel: "warn",
    });
    expect(client.ask("CONFIG GET loglevel")).toBe("*2 $8 loglevel $7 warning");
  });

  test("replicates cluster-wide settings to other nodes and across restarts", async () => {
    const first = await start();
    const client = first.connect();
    const line = "CONFIG SET maxmemory 2gb maxmemory-policy allkeys-lfu timeout 9";
    expect(await first.replyOf(client, line)).toBe("+OK");
    await first.replyOf(client, "CONFIG SET maxmemory 3gb");
    const second = await ServerTester.start();
    second.backend.keyspace = first.backend.keyspace;
    second.backend.systemIndex = first.backend.systemIndex;
    second.server.onApplied();
    expect(second.node.settings).toMatchObject({
      maxMemoryBytes: 3 * 1024 ** 3,
      maxMemoryPolicy: "allkeys-lfu",
    });
    expect(second.options.idleMsMax).toBe(0);
    expect(first.reports.join("\n")).toContain('"subject":"maxmemory maxmemory-policy timeout"');
  });

  test("rejects a cluster-wide setting inside a transaction", async () => {
    const client = (await start()).connect();
    client.ask("MULTI");
    client.ask("CONFIG SET maxmemory 2gb");
    expect(client.ask("EXEC")).toContain("a cluster-wide setting cannot be changed");
  });

  test("maxclients takes effect immediately", async () => {
    const tester = await ServerTester.start();
    const first = tester.connect();
    first.ask("CONFIG SET maxclients 1");
    const second = tester.connect();
    expect(second.replies()).toBe("-ERR max number of clients reached");
    expect(second.closed).toBe(true);
    second.connection.receiveInFlight("PING\r\n");
    expect(second.replies()).toBe("");
    expect(first.ask("INFO stats")).toContain("rejected_connections:1\r\n".trimEnd());
  });

  test("timeout closes idle clients, but not active or waiting ones", async () => {
    const tester = await ServerTester.start();
    const [talking, waiting, idle] = [tester.connect(), tester.connect(), tester.connect()];
    talking.ask("CONFIG SET timeout 10");
    waiting.send("put a\r\n");
    for (let second = 0; second < 15; second++) {
      tester.advance(1_000);
      talking.ask("PING");
    }
    expect([talking.closed, waiting.closed, idle.closed]).toEqual([false, false, true]);
    expect(tester.reports.join()).toContain("idle");
    tester.answer();
    expect(waiting.replies()).toBe("$1 a");
    tester.advance(12_000);
    expect(waiting.closed).toBe(true);
  });

  test("proto-max-bulk-len and client-query-buffer-limit apply to the next request", async () => {
    const client = (await ServerTester.start()).connect();
    client.ask("CONFIG SET proto-max-bulk-len 1mb client-query-buffer-limit 2mb");
    client.send(`*2\r\n$4\r\nPING\r\n$${1024 * 1024 + 1}\r\n`);
    expect(client.replies()).toMatch(/^-ERR an argument has 1048577 bytes, .* allows 1048576; /);
  });

  test("requirepass applies to later connections and keeps existing ones logged in", async () => {
    const tester = await ServerTester.start();
    const first = tester.connect();
    expect(first.call("CONFIG", "SET", "requirepass", "gr\xc3\xbcn")).toBe("+OK");
    expect(first.ask("PING")).toBe("+PONG");
    const second = tester.connect();
    expect(second.ask("PING")).toBe("-NOAUTH Authentication required.");
    expect(second.call("AUTH", "gr\xc3\xbcn")).toBe("+OK");
    const third = tester.connect();
    second.call("CONFIG", "SET", "requirepass", "");
    expect(third.ask("PING")).toBe("+PONG");
  });

  test("requirepass cannot be removed on a non-loopback address", async () => {
    const tester = await ServerTester.start({ password: "x" });
    tester.node.identity = { ...tester.node.identity, loopbackOnly: false };
    const client = tester.connect();
    client.ask("AUTH x");
    expect(client.ask('CONFIG SET requirepass ""')).toBe(
      failed("requirepass", "a server that listens on a non-loopback address must have a password"),
    );
  });

  test("RESETSTAT resets the counters of the server and the node", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.ask("NOSUCH");
    client.ask("PING");
    client.ask("CONFIG RESETSTAT");
    expect(tester.node.calls).toEqual(["resetStats"]);
    const info = client.ask("INFO stats commandstats errorstats");
    expect(info).toContain("total_error_replies:0");
    expect(info).not.toContain("cmdstat_ping");
    expect(info).not.toContain("errorstat_ERR");
  });
});

describe("parsing of values", () => {
  test.each([
    { text: "0", value: 0 },
    { text: "1048576", value: 1048576 },
    { text: "10b", value: 10 },
    { text: "2k", value: 2000 },
    { text: "2KB", value: 2048 },
    { text: "3m", value: 3_000_000 },
    { text: "3mB", value: 3 * 1024 ** 2 },
    { text: "1g", value: 1e9 },
    { text: "1gb", value: 1024 ** 3 },
  ])("parses the memory value $text as $value bytes", ({ text, value }) => {
    expect(readMemory(text, 0, 2 ** 53 - 1)).toEqual({ value });
  });

  test.each(["", "-1", "1.5mb", "mb", "1tb", "1 mb", "1e3", "0x10", "9".repeat(40), "1mb "])(
    "rejects %j as a memory value",
    (text) => {
      expect(readMemory(text, 0, 2 ** 53 - 1)).toEqual({
        error: "argument must be a memory value",
      });
    },
  );

  test.each(["", " 1", "1 ", "+1", "1.0", "0x1", "1e3", "9".repeat(40), "NaN"])(
    "rejects %j as an integer",
    (text) => {
      expect(readInteger(text, 0, 10)).toEqual({ error: INTEGER });
    },
  );
});
