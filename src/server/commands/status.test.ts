// Tests INFO, ROLE, TIME and WAIT with a fake node.
import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { WORLD_EPOCH_MS } from "../../platform/simulated/sim-world.ts";
import { fakeMember, fakeValues } from "../testing/fake-node.ts";
import { ServerTester } from "../testing/server-tester.ts";

/** The INFO sections and fields of redis-server 7.2. */
const REDIS_FIELDS = readFileSync(
  new URL("../testing/redis-7.2-info.txt", import.meta.url),
  "utf8",
);

/** Parses the fields of an INFO reply into a map. */
function infoOf(text: string): Map<string, string> {
  const fields = text.split(/ (?=# )/).flatMap((section) => section.trim().split(" "));
  return new Map(
    fields.map((field) => [field.split(":")[0]!, field.slice(field.indexOf(":") + 1)]),
  );
}

async function startCluster(): Promise<ServerTester> {
  const tester = await ServerTester.start();
  tester.node.memberList = [
    fakeMember(1),
    fakeMember(2, { durableIndex: 100, silentMs: 120 }),
    fakeMember(3, { durableIndex: 90, silentMs: 1700 }),
  ];
  tester.node.shardList = [{ ...tester.node.shardList[0]!, nodes: [1, 2, 3] }];
  return tester;
}

describe("INFO", () => {
  const byDefault = [
    "Server",
    "Clients",
    "Memory",
    "Persistence",
    "Stats",
    "Replication",
    "CPU",
    "Modules",
    "Errorstats",
    "Cluster",
    "Keyspace",
    "Kvorum",
  ];

  test("reports each field only once across sections", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    for (const line of ["PING", "NOSUCH", "CLIENT LIST", "CONFIG GET *"]) client.ask(line);
    for (const what of ["everything", "replication kvorum", "default commandstats"]) {
      const words = client.ask(`INFO ${what}`).split(" ");
      const names = words
        .filter((text) => /^[a-z].*:/.test(text))
        .map((text) => text.split(":")[0]);
      expect(names.length).toBeGreaterThan(30);
      // As in Redis, each of the two modules has a line.
      const repeated = what === "replication kvorum" ? [] : ["module"];
      expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual(repeated);
    }
    expect(client.ask("INFO kvorum")).toContain(" role:leader ");
  });

  test("reports the kind of port that the client connected to", async () => {
    const tester = await ServerTester.start();
    const ports = { announcedPort: 7379, port: 6379 };
    tester.node.memberList = [fakeMember(1, ports), fakeMember(2, ports)];
    const client = tester.connect();
    expect(client.ask("INFO replication")).toContain("ip=10.0.0.2,port=6379");
    expect(client.ask("ROLE")).toContain("10.0.0.2 $4 6379");
    expect(client.ask("INFO cluster")).toContain("cluster_enabled:1");
    const [session] = tester.server.sessions.values();
    session!.state.onClusterPort = true;
    expect(client.ask("INFO replication")).toContain("ip=10.0.0.2,port=7379");
    expect(client.ask("ROLE")).toContain("10.0.0.2 $4 7379");
  });

  const all = byDefault.toSpliced(8, 1, "Commandstats", "Errorstats", "Latencystats");

  test.each([
    { line: "INFO", titles: byDefault },
    { line: "INFO default", titles: byDefault },
    { line: "INFO server", titles: ["Server"] },
    { line: "INFO KEYSPACE Server keyspace", titles: ["Server", "Keyspace"] },
    { line: "INFO commandstats", titles: ["Commandstats"] },
    { line: "INFO latencystats", titles: ["Latencystats"] },
    { line: "INFO all", titles: all },
    { line: "INFO everything", titles: all },
    { line: "INFO default commandstats", titles: byDefault.toSpliced(8, 0, "Commandstats") },
    { line: "INFO nosuch", titles: [] },
  ])("$line shows $titles", async ({ line, titles }) => {
    const text = (await ServerTester.start()).connect().ask(line);
    expect([...text.matchAll(/# (\w+)/g)].map((match) => match[1])).toEqual(titles);
  });

  test("separates sections with an empty line and fields with CRLF, as in Redis", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    client.send("INFO cluster keyspace\r\n");
    const output = client.connection.takeOutput().toString();
    expect(output).toBe("$44\r\n# Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\n\r\n");
    client.ask("HELLO 3");
    expect(client.ask("INFO cluster")).toBe("=34 txt:# Cluster cluster_enabled:0");
  });

  test("reports value statistics only with the disk engine", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    expect(client.ask("INFO kvorum")).not.toContain("value_");
    tester.node.valuesNow = fakeValues;
    expect(client.ask("INFO kvorum")).toContain(
      " value_hits:90 value_reads_ahead:7 value_reads_blocking:3 value_reads_waiting:2 " +
        "value_cache_waits:5 " +
        "value_cache_limit_bytes:1000000 value_log_bytes:50000 value_log_live_bytes:40000 ",
    );
  });

  test("reports the state of the node and the server", async () => {
    const tester = await startCluster();
    tester.node.keyCounts.set(0, 12).set(15, 1);
    const client = tester.connect();
    tester.connect().send("put a\r\n");
    tester.advance(90_061_500);
    const info = infoOf(client.ask("INFO everything"));
    const expected: Record<string, string> = {
      redis_version: "7.4.2",
      kvorum_version: "0.1.0",
      redis_mode: "standalone",
      run_id: "a".repeat(40),
      tcp_port: "6379",
      uptime_in_seconds: "90061",
      uptime_in_days: "1",
      connected_clients: "2",
      used_memory: "1500000",
      used_memory_human: "1.43M",
      used_memory_peak: "1500000",
      allocator_active: "25000000",
      maxmemory_policy: "noeviction",
      rdb_bgsave_in_progress: "0",
      rdb_last_save_time: "1700000000",
      rdb_changes_since_last_save: "9",
      aof_enabled: "1",
      expired_keys: "7",
      keyspace_hits: "20",
      connected_slaves: "2",
      slave0: "ip=10.0.0.2,port=6379,state=online,offset=100,lag=0",
      slave1: "ip=10.0.0.3,port=6379,state=online,offset=90,lag=2",
      master_repl_offset: "100",
      used_cpu_user: "1.500000",
      used_cpu_user_main_thread: "1.000000",
      cluster_enabled: "1",
      db0: "keys=12,expires=0,avg_ttl=0",
      db15: "keys=1,expires=0,avg_ttl=0",
      node_id: "1",
      term: "3",
      commit_index: "100",
      applied_index: "100",
      snapshot_index: "50",
      lease_ms: "750",
      log_bytes: "65536",
      event_loop_stall_ms_max: "4.2",
    };
    expect(Object.fromEntries(info)).toMatchObject(expected);
    expect(info.has("db1")).toBe(false);
  });

  test("has the fields of Redis 7.2 in the same sections", async () => {
    const text = (await ServerTester.start()).connect().ask("INFO everything");
    const fieldsOf = (lines: string): Map<string, Set<string>> =>
      new Map(
        lines.split(/(?:^|\s)# /).map((section) => {
          const [title = "", ...fields] = section.split(/\s+/);
          return [title, new Set(fields.map((field) => field.split(":")[0]!))];
        }),
      );
    const ours = fieldsOf(text);
    const missing: string[] = [];
    for (const [title, fields] of fieldsOf(REDIS_FIELDS.trim())) {
      for (const field of fields) if (ours.get(title)?.has(field) !== true) missing.push(field);
    }
    expect(missing).toEqual([]);
  });

  test("reports blocked clients, failed authentication and event loop statistics", async () => {
    const tester = await ServerTester.start({ password: "x" });
    const [client, stranger, waiting] = [tester.connect(), tester.connect(), tester.connect()];
    for (const one of [client, waiting]) one.ask("AUTH x");
    stranger.ask("AUTH wrong");
    tester.advance(1_000);
    tester.node.loopIterations = 2_000;
    tester.advance(1_000);
    const info = infoOf(client.ask("INFO clients stats server"));
    expect(Object.fromEntries(info)).toMatchObject({
      listener0: "name=tcp,bind=127.0.0.1,port=6379",
      blocked_clients: "0",
      total_blocking_keys: "0",
      acl_access_denied_auth: "1",
      total_reads_processed: "4",
      total_writes_processed: "3",
      eventloop_cycles: "2000",
      eventloop_duration_sum: "500000",
      instantaneous_eventloop_cycles_per_sec: "2000",
      instantaneous_eventloop_duration_usec: "250",
    });
  });

  test("reports the number of blocked clients and of the keys they wait for", async () => {
    const tester = await ServerTester.start();
    tester.backend.keyspace = new CommandTester().keyspace;
    const waiting = ["BLPOP a b 0", "BLPOP b c 30", "BLPOP b 30"];
    for (const line of waiting) tester.connect().send(`${line}\r\n`);
    const other = tester.connect();
    other.ask("SELECT 1");
    other.send("BLPOP b 0\r\n");
    expect(Object.fromEntries(infoOf(tester.connect().ask("INFO clients")))).toMatchObject({
      blocked_clients: "4",
      clients_in_timeout_table: "2",
      total_blocking_keys: "4",
      total_blocking_keys_on_nokey: "0",
    });
  });

  test("reports replication from a follower's side", async () => {
    const tester = await startCluster();
    tester.node.roleNow = "follower";
    tester.node.memberList = [
      fakeMember(1, { isLeader: false, durableIndex: null }),
      fakeMember(2, { isLeader: true, silentMs: 2_100, durableIndex: null }),
    ];
    const info = infoOf(tester.connect().ask("INFO replication"));
    expect(info.get("role")).toBe("slave");
    expect(info.get("master_host")).toBe("10.0.0.2");
    expect(info.get("master_port")).toBe("6379");
    expect(info.get("master_link_status")).toBe("up");
    expect(info.get("master_last_io_seconds_ago")).toBe("2");
  });

  test("counts calls per command and subcommand, and errors per code", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    for (const line of [
      "PING",
      "PING",
      "PING a b c",
      "SELECT 99",
      "CLIENT ID",
      "CLIENT x",
      "EXEC",
    ]) {
      client.ask(line);
    }
    client.ask("slowsee BAD");
    const info = infoOf(client.ask("INFO commandstats errorstats stats"));
    const stat = (name: string): string => info.get(`cmdstat_${name}`) ?? "";
    expect(stat("ping")).toMatch(
      /^calls=3,usec=0,usec_per_call=0.00,rejected_calls=0,failed_calls=1,timed_calls=3$/,
    );
    expect(stat("select")).toMatch(/^calls=1,.*,rejected_calls=0,failed_calls=1,timed_calls=\d+$/);
    expect(stat("slowsee")).toMatch(/^calls=1,.*,failed_calls=1,timed_calls=\d+$/);
    expect(stat("client|id")).toMatch(/^calls=1,/);
    expect(stat("client")).toMatch(/^calls=0,.*,rejected_calls=1,/);
    expect(info.get("errorstat_ERR")).toBe("count=4");
    expect(info.get("errorstat_WRONGTYPE")).toBe("count=1");
    expect(info.get("total_error_replies")).toBe("5");
  });

  test("measures traffic over the last second", async () => {
    const tester = await ServerTester.start();
    const client = tester.connect();
    tester.advance(1_000);
    client.send("PING\r\n".repeat(500));
    tester.advance(1_000);
    expect(infoOf(client.ask("INFO stats")).get("instantaneous_ops_per_sec")).toBe("500");
    tester.advance(1_000);
    expect(infoOf(client.ask("INFO stats")).get("instantaneous_ops_per_sec")).toBe("1");
    tester.advance(3_000);
    expect(infoOf(client.ask("INFO stats")).get("instantaneous_ops_per_sec")).toBe("0");
  });
});

describe("ROLE", () => {
  test("lists the online replicas on a leader", async () => {
    const tester = await startCluster();
    const client = tester.connect();
    expect(client.ask("ROLE")).toBe(
      "*3 $6 master :100 *2 *3 $8 10.0.0.2 $4 6379 $3 100 *3 $8 10.0.0.3 $4 6379 $2 90",
    );
    tester.node.memberList = [fakeMember(1), fakeMember(2, { isOnline: false })];
    expect(client.ask("ROLE")).toBe("*3 $6 master :100 *0");
  });

  test.each([
    { leader: { isOnline: true }, reply: "*5 $5 slave $8 10.0.0.2 :6379 $9 connected :100" },
    { leader: { isOnline: false }, reply: "*5 $5 slave $8 10.0.0.2 :6379 $10 connecting :100" },
    { leader: null, reply: "*5 $5 slave $0  :0 $7 connect :-1" },
  ])("reports the leader on a follower: $leader", async ({ leader, reply }) => {
    const tester = await ServerTester.start();
    tester.node.roleNow = "follower";
    tester.node.memberList = [
      fakeMember(1, { isLeader: false }),
      fakeMember(2, { isLeader: leader !== null, ...leader }),
    ];
    expect(tester.connect().ask("ROLE")).toBe(reply);
  });

  test("reports master on a worker if another worker on its host is the leader", async () => {
    const tester = await ServerTester.start();
    tester.node.roleNow = "follower";
    const host = "10.0.0.1";
    tester.node.memberList = [
      fakeMember(1, { isLeader: false, host, announcedPort: 6381 }),
      fakeMember(2, { isLeader: true, host, announcedPort: 6380, durableIndex: 7 }),
    ];
    const client = tester.connect();
    expect(client.ask("ROLE")).toBe("*3 $6 master :100 *1 *3 $8 10.0.0.1 $4 6379 $1 7");
    expect(infoOf(client.ask("INFO replication")).get("role")).toBe("master");
    expect(client.ask("HELLO")).toContain("$4 role $6 master");
  });
});

describe("TIME, LOLWUT", () => {
  test("TIME returns the server's clock in seconds and microseconds", async () => {
    const tester = await ServerTester.start();
    tester.advance(1_234);
    const seconds = String(WORLD_EPOCH_MS / 1000 + 1);
    const client = tester.connect();
    expect(client.ask("TIME")).toBe(`*2 $10 ${seconds} $6 234000`);
    expect(client.ask("TIME x")).toBe("-ERR wrong number of arguments for 'time' command");
  });

  test("LOLWUT returns the version", async () => {
    const client = (await ServerTester.start()).connect();
    expect(client.ask("LOLWUT VERSION 5")).toContain("Kvorum ver. 0.1.0");
  });
});

describe("WAIT", () => {
  test.each([
    { line: "WAIT abc 0", reply: "-ERR value is not an integer or out of range" },
    { line: "WAIT 0 abc", reply: "-ERR timeout is not an integer or out of range" },
    { line: "WAIT 0 -1", reply: "-ERR timeout is negative" },
    { line: "WAIT -1 10", reply: ":1" },
    { line: "WAIT 0 0", reply: ":1" },
    { line: "WAIT 1 0", reply: ":1" },
    { line: "WAIT 1", reply: "-ERR wrong number of arguments for 'wait' command" },
  ])("$line", async ({ line, reply }) => {
    expect((await startCluster()).connect().ask(line)).toBe(reply);
  });

  test("waits for the session's writes and for replicas, and returns their count", async () => {
    const tester = await startCluster();
    const client = tester.connect();
    client.send("put a\r\nWAIT 2 1000\r\nPING\r\n");
    tester.answer();
    expect(client.replies()).toBe("$1 a");
    tester.advance(100);
    expect(client.replies()).toBe("");
    tester.node.memberList = [fakeMember(1), fakeMember(2), fakeMember(3)];
    tester.advance(10);
    expect(client.replies()).toBe(":2 +PONG");
  });

  test("returns the current count after its timeout", async () => {
    const tester = await startCluster();
    const client = tester.connect();
    client.send("WAIT 2 500\r\n");
    tester.advance(490);
    expect(client.replies()).toBe("");
    tester.advance(20);
    expect(client.replies()).toBe(":1");
  });

  test("waits without a timeout until replicas catch up or the client disconnects", async () => {
    const tester = await startCluster();
    const [client, gone] = [tester.connect(), tester.connect()];
    client.send("WAIT 2 0\r\n");
    gone.send("WAIT 2 0\r\n");
    gone.connection.hangUp();
    tester.advance(60_000);
    tester.node.memberList = [fakeMember(1), fakeMember(2), fakeMember(3)];
    tester.advance(10);
    expect(client.replies()).toBe(":2");
  });

  test("on a follower, counts the quorum that stores every acknowledged write", async () => {
    const tester = await startCluster();
    tester.node.roleNow = "follower";
    const client = tester.connect();
    expect(client.ask("WAIT 1 0")).toBe(":1");
    client.send("WAIT 2 100\r\n");
    tester.advance(110);
    expect(client.replies()).toBe(":1");
  });
});

describe("WAIT with two shards", () => {
  test.each([
    // Key "a" is in slot 15495, and key "d" is in slot 11298.
    { write: "put a", reply: ":1", what: "a quorum of the shard that another node leads" },
    { write: "put d", reply: ":2", what: "all replicas that the leader has confirmed" },
    { write: "put d\r\nput a", reply: ":1", what: "the minimum over both shards" },
    { write: "see a", reply: ":1", what: "the minimum if the client has written nothing" },
  ])("after $write counts $what", async ({ write, reply }) => {
    const tester = await startCluster();
    tester.backend.isSharded = true;
    tester.node.memberList = [fakeMember(1), fakeMember(2), fakeMember(3)];
    const [shard] = tester.node.shardList;
    tester.node.shardList = [
      { ...shard!, slots: [[0, 11_999]] },
      { ...shard!, number: 2, slots: [[12_000, 16_383]], role: "follower" },
    ];
    const client = tester.connect();
    client.send(`${write}\r\n`);
    while (tester.backend.open.length > 0) tester.answer();
    client.replies();
    expect(client.ask("WAIT 0 0")).toBe(reply);
  });
});

describe("WAITAOF", () => {
  test.each([
    { line: "WAITAOF x 0 0", reply: "-ERR value is not an integer or out of range" },
    { line: "WAITAOF 2 0 0", reply: "-ERR value is out of range, value must between 0 and 1" },
    { line: "WAITAOF 0 -1 0", reply: "-ERR value is out of range, must be positive" },
    { line: "WAITAOF 0 0 -1", reply: "-ERR timeout is negative" },
    { line: "WAITAOF 0 0 0", reply: "*2 :1 :1" },
    { line: "WAITAOF 1 1 0", reply: "*2 :1 :1" },
  ])("$line", async ({ line, reply }) => {
    expect((await startCluster()).connect().ask(line)).toBe(reply);
  });

  test("waits for disk syncs, including the local one", async () => {
    const tester = await startCluster();
    tester.node.memberList = [fakeMember(1, { durableIndex: 99 }), fakeMember(2), fakeMember(3)];
    const client = tester.connect();
    client.send("WAITAOF 1 2 100\r\n");
    expect(client.replies()).toBe("");
    tester.advance(110);
    expect(client.replies()).toBe("*2 :0 :2");
  });

  test.each(["everysec", "no"] as const)("accepts a probe with --fsync %s", async (fsync) => {
    const tester = await startCluster();
    const client = tester.connect();
    tester.node.settings.fsync = fsync;
    expect(client.ask("WAITAOF 0 0 0")).toBe("*2 :0 :0");
    expect(client.ask("WAITAOF 0 0 -1")).toBe("-ERR timeout is negative");
    expect(client.ask("INFO persistence")).toContain("aof_enabled:1");
  });
});

test("MODULE LIST and INFO list the built-in modules", async () => {
  const client = (await startCluster()).connect();
  expect(client.ask("MODULE LIST")).toBe(
    "*2 *8 $4 name $6 ReJSON $3 ver :80000 $4 path $0  $4 args *0 " +
      "*8 $4 name $6 search $3 ver :21020 $4 path $0  $4 args *0",
  );
  expect(client.ask("INFO modules")).toContain("module:name=ReJSON,ver=80000,api=1,");
  expect(client.ask("INFO modules")).toContain("module:name=search,ver=21020,api=1,");
});
