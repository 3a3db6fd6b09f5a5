// Tests blocking commands from a client's perspective, on a single node and on every node of a
// cluster.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { show } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";

let lab: Lab;
const open: RespConnection[] = [];

async function connect(port: number): Promise<RespConnection> {
  const connection = await RespConnection.open(port);
  open.push(connection);
  return connection;
}

/** Resolves when the server reports `count` blocked clients. */
async function untilBlocked(admin: RespConnection, count: number): Promise<void> {
  for (;;) {
    const { text } = await admin.call("INFO", "clients");
    if (text.includes(`blocked_clients:${count}\r\n`)) return;
  }
}

async function call(connection: RespConnection, command: string): Promise<string> {
  return show(await connection.call(...command.split(" ")));
}

beforeAll(() => {
  lab = new Lab();
});

afterAll(async () => {
  for (const connection of open) connection.close();
  await lab.close();
});

describe("blocking commands on a single node", () => {
  let server: KvorumServer;
  let admin: RespConnection;
  let first: RespConnection;
  let second: RespConnection;

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { flags: ["--fsync", "no"] });
  });

  beforeEach(async () => {
    admin = await connect(server.port);
    first = await connect(server.port);
    second = await connect(server.port);
    await admin.call("FLUSHALL");
    await admin.call("RPUSH", "sample", "a");
  });

  async function popped(...values: string[]): Promise<string[]> {
    await admin.call("RPUSH", "expected", ...values);
    const reply = await call(admin, `LRANGE expected 0 -1`);
    await admin.call("DEL", "expected");
    return [reply];
  }

  test("serves blocked clients in the order in which they blocked", async () => {
    const waits = [call(first, "BLPOP list 0")];
    await untilBlocked(admin, 1);
    waits.push(call(second, "BLPOP other list 0"));
    await untilBlocked(admin, 2);
    await admin.call("RPUSH", "list", "1", "2", "3");
    expect([await waits[0], await waits[1]]).toEqual([
      ...(await popped("list", "1")),
      ...(await popped("list", "2")),
    ]);
    expect(await call(admin, "LRANGE list 0 -1")).toEqual((await popped("3"))[0]);
  });

  const wakers: [string, string[]][] = [
    ["a push", ["LPUSH list x"]],
    ["a transaction", ["MULTI", "RPUSH list x", "EXEC"]],
    ["RENAME", ["RPUSH from x", "RENAME from list"]],
    ["COPY", ["RPUSH from x", "COPY from list"]],
    ["SWAPDB", ["SELECT 1", "RPUSH list x", "SELECT 0", "SWAPDB 0 1"]],
    ["LMOVE", ["RPUSH from x", "LMOVE from list LEFT LEFT"]],
    ["a list that replaces another type", ["SET list x", "DEL list", "RPUSH list x"]],
  ];
  test.each(wakers)("%s wakes a blocked client", async (_, commands) => {
    const wait = call(first, "BLPOP list 10");
    await untilBlocked(admin, 1);
    for (const command of commands) await call(admin, command);
    expect(await wait).toEqual((await popped("list", "x"))[0]);
  });

  test("pops an existing element from a database other than 0", async () => {
    const fresh = await KvorumServer.start(lab, { flags: ["--fsync", "no"] });
    const connection = await fresh.connect();
    await connection.call("SELECT", "3");
    await connection.call("RPUSH", "list", "x");
    expect((await connection.call("BLPOP", "list", "5")).items.map(show)).toHaveLength(2);
    connection.close();
    await fresh.kill();
  });

  test("pops an existing element immediately, and rejects the wrong type", async () => {
    await admin.call("RPUSH", "list", "x");
    expect(await call(first, "BLPOP list 0")).toEqual((await popped("list", "x"))[0]);
    await admin.call("SET", "list", "x");
    expect(await call(first, "BLPOP list 0")).toContain("WRONGTYPE");
  });

  const refused: [waiting: string, commands: string[], error: string][] = [
    ["BRPOPLPUSH list other 10", ["SET other x", "RPUSH list x"], "WRONGTYPE"],
    ["BLMOVE list other LEFT LEFT 10", ["SADD other x", "RPUSH list x"], "WRONGTYPE"],
    ["XREADGROUP GROUP g c BLOCK 9999 STREAMS stream >", ["SET stream x"], "WRONGTYPE"],
    ["XREADGROUP GROUP g c BLOCK 9999 STREAMS stream >", ["DEL stream"], "NOGROUP"],
    ["XREADGROUP GROUP g c BLOCK 9999 STREAMS stream >", ["FLUSHALL"], "NOGROUP"],
  ];
  test.each(refused)("%s is unblocked with an error by %j", async (waiting, commands, error) => {
    await call(admin, "XGROUP CREATE stream g $ MKSTREAM");
    const wait = call(first, waiting);
    await untilBlocked(admin, 1);
    for (const command of commands) await call(admin, command);
    expect(await wait).toContain(error);
    expect((await admin.call("LLEN", "list")).text).toBe(commands.length === 2 ? "1" : "0");
  });

  test("stays blocked if the source key is created with the wrong type", async () => {
    const wait = call(first, "BRPOPLPUSH list target 10");
    await untilBlocked(admin, 1);
    for (const command of ["SET list x", "DEL list", "RPUSH list y"]) await call(admin, command);
    expect(await wait).toBe(await call(admin, "RPOP target"));
  });

  test("returns null on timeout, and does not block in a transaction", async () => {
    const none = await call(admin, "BLPOP none 0.01");
    expect(await call(admin, "BLMOVE none other LEFT LEFT 0.01")).toBe(none);
    expect(await call(admin, "BLMPOP 0.01 1 none LEFT")).toBe(none);
    await admin.call("MULTI");
    await admin.call("BLPOP", "none", "0");
    expect((await admin.call("EXEC")).items.map(show)).toEqual([none]);
  });

  test("later pipelined commands wait for it and see its effect", async () => {
    const replies = Promise.all([
      call(first, "SET before 1"),
      call(first, "BLMOVE list target LEFT RIGHT 0"),
      call(first, "LLEN target"),
    ]);
    await untilBlocked(admin, 1);
    expect(await call(admin, "GET before")).not.toBe(await call(admin, "GET missing"));
    await admin.call("RPUSH", "list", "x");
    expect((await replies)[2]).toBe(await call(admin, "LLEN target"));
  });

  test("a disconnected client does not consume an element", async () => {
    void call(first, "BLPOP list 0").catch(() => {});
    await untilBlocked(admin, 1);
    first.close();
    await untilBlocked(admin, 0);
    await admin.call("RPUSH", "list", "x");
    expect((await admin.call("LLEN", "list")).text).toBe("1");
  });

  test("CLIENT UNBLOCK unblocks a client", async () => {
    const id = (await first.call("CLIENT", "ID")).text;
    const none = await call(admin, "BLPOP none 0.01");
    for (const [how, reply] of [
      ["", none],
      ["TIMEOUT", none],
      ["ERROR", "UNBLOCKED client unblocked via CLIENT UNBLOCK"],
    ] as const) {
      const wait = call(first, "BLPOP list 0");
      await untilBlocked(admin, 1);
      const words = ["CLIENT", "UNBLOCK", id, ...(how === "" ? [] : [how])];
      expect((await admin.call(...words)).text).toBe("1");
      expect(await wait).toContain(reply);
      expect((await admin.call(...words)).text).toBe("0");
    }
  });
});

test("clients can block on every node of a cluster", async () => {
  const cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
  const followers = await cluster.followerPorts();
  const leader = cluster.ports.find((port) => !followers.includes(port))!;
  for (const port of [leader, ...followers]) {
    const admin = await connect(port);
    const waiter = await connect(port);
    for (let round = 0; round < 20; round++) {
      const wait = call(waiter, "BRPOP list 20");
      if (round % 2 === 0) await untilBlocked(admin, 1);
      const pusher = await connect(cluster.ports[round % cluster.ports.length]!);
      await pusher.call("RPUSH", "list", `value ${round}`);
      expect(await wait).toContain(`value ${round}`);
      pusher.close();
    }
  }
  await cluster.killAll();
});
