// Tests clients that request a lot of data without reading it, and requests at the size limits.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { show } from "../support/reply.ts";
import { encode, RespConnection } from "../support/resp-connection.ts";
import { memoryOf, MIB, survives } from "./attack-harness.ts";
import { counts } from "../support/scale.ts";

/** The output buffer limit of one client. */
const OUTPUT_BYTES_MAX = 128 * MIB;

let lab: Lab;
let server: KvorumServer;

beforeAll(async () => {
  lab = new Lab("disk");
  server = await KvorumServer.start(lab, { fsync: "no" });
});

afterAll(async () => {
  await lab.close();
});

describe("a client that does not read", () => {
  test("receives gigabytes as it resumes reading, with little buffering", async () => {
    const value = Buffer.alloc(4 * MIB, "v");
    const count = 500;
    await server.with((connection) => connection.call("SET", "big", value));
    const outcome = survives(
      server,
      async () => {
        const connection = await server.connect();
        const { socket } = connection;
        socket.pause();
        connection.write(
          Buffer.concat(Array.from({ length: count }, () => encode(["GET", "big"]))),
        );
        await makeRoundTrips("big", count);
        // Then read everything. Either every byte arrives, or the server has closed the connection.
        const total = await drain(connection, count * (value.length + "$4194304\r\n\r\n".length));
        expect(total.missing === 0 || total.closed).toBe(true);
      },
      { growthBytes: OUTPUT_BYTES_MAX + 150 * MIB },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("can send tens of MiB before it reads the first reply", async () => {
    const text = "v".repeat(60);
    const line = encode(["ECHO", text]);
    const count = Math.ceil((60 * MIB) / line.length);
    const outcome = survives(
      server,
      async () => {
        const connection = await server.connect();
        connection.socket.pause();
        const input = Buffer.concat(Array.from({ length: count }, () => line));
        await new Promise((resolve) => {
          connection.socket.write(input, resolve);
        });
        const total = await drain(connection, count * `$60\r\n${text}\r\n`.length);
        expect(total).toEqual({ missing: 0, closed: false });
      },
      { growthBytes: 300 * MIB },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("uses bounded total memory even with many connections", async () => {
    await server.with((connection) => connection.call("SET", "wide", Buffer.alloc(MIB, "w")));
    const outcome = survives(
      server,
      async () => {
        const connections = await Promise.all(Array.from({ length: 40 }, () => server.connect()));
        for (const { socket } of connections) socket.pause();
        for (const connection of connections) {
          connection.write(
            Buffer.concat(Array.from({ length: 100 }, () => encode(["GET", "wide"]))),
          );
        }
        for (let round = 0; round < 20; round++) {
          await server.with((other) => other.call("STRLEN", "wide"));
        }
        for (const connection of connections) connection.reset();
      },
      { growthBytes: 150 * MIB },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("cannot exhaust memory with authentication errors", async () => {
    const locked = await KvorumServer.start(lab, { flags: ["--requirepass", "secret"] });
    const connection = await locked.connect();
    connection.socket.pause();
    const before = memoryOf(locked);
    const refused = encode(["GET", "a"]);
    const chunk = Buffer.concat(Array.from({ length: 50_000 }, () => refused));
    for (let sent = 0; sent < 20 && !connection.isClosed; sent++) {
      if (!connection.socket.write(chunk))
        await Promise.race([drainedOrClosed(connection), pause(200)]);
    }
    expect((memoryOf(locked) - before) / MIB).toBeLessThan(60);
    expect(await locked.with((other) => other.send("AUTH", "secret"))).toBe("+OK");
    connection.reset();
    await locked.kill();
  });
});

describe("an unauthenticated client", () => {
  let locked: KvorumServer;
  beforeAll(async () => {
    locked = await KvorumServer.start(lab, { flags: ["--requirepass", "secret"] });
  });

  test.each([
    ["too many arguments", "*11\r\n", "unauthenticated multibulk length"],
    ["a long argument", "*2\r\n$4\r\nAUTH\r\n$16385\r\n", "unauthenticated bulk length"],
  ])("%s: returns an error and closes the connection", async (_, input, error) => {
    const connection = await locked.connect();
    connection.write(input);
    expect(show(await connection.read())).toContain(error);
    await connection.closed();
  });

  test("can only run AUTH, HELLO and QUIT", async () => {
    await locked.with(async (connection) => {
      for (const args of [["GET", "a"], ["PING"], ["MULTI"], ["CONFIG", "GET", "*"], ["NOSUCH"]]) {
        expect(await connection.send(...args)).toMatch(/^-NOAUTH|^-ERR unknown command/);
      }
      expect(await connection.send("AUTH", "wrong")).toMatch(/^-WRONGPASS/);
      expect(await connection.send("HELLO", "3", "AUTH", "default", "wrong")).toMatch(
        /^-WRONGPASS/,
      );
      expect(await connection.send("AUTH", "default", "secret")).toBe("+OK");
      expect(await connection.send("PING")).toBe("+PONG");
      expect(await connection.send("RESET")).toBe("+RESET");
      expect(await connection.send("PING")).toMatch(/^-NOAUTH/);
    });
    await locked.with(async (connection) => {
      expect(await connection.send("QUIT")).toBe("+OK");
      await connection.closed();
    });
  });
});

describe("requests at the size limit", () => {
  test("a 64 MiB value round-trips, and one more byte is rejected", async () => {
    const largest = Buffer.alloc(64 * MIB, "0123456789abcdef");
    const outcome = survives(
      server,
      async () => {
        await server.with(async (connection) => {
          expect(await connection.send("SET", "largest", largest)).toBe("+OK");
          expect(await connection.send("STRLEN", "largest")).toBe(`:${largest.length}`);
          const back = await connection.call("GET", "largest");
          expect(back.text === largest.toString("latin1")).toBe(true);
          expect(await connection.send("DEL", "largest")).toBe(":1");
        });
        const refused = await server.connect();
        refused.write(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${1024 * MIB}\r\n`);
        expect(show(await refused.read())).toBe("-ERR Protocol error: invalid bulk length");
        await refused.closed();
        await server.with(async (connection) => {
          const longer = Buffer.concat([largest, Buffer.from("x")]);
          expect(await connection.send("SET", "k", longer)).toMatch(
            /^-ERR an argument has 67108865/,
          );
          const parts = ["x", largest.subarray(1e6), "y", largest.subarray(1e6)];
          expect(await connection.send("MSET", ...parts)).toMatch(
            /^-ERR the command is larger than/,
          );
          expect(await connection.send("EXISTS", "k", "x", "y")).toBe(":0");
        });
      },
      { growthBytes: 450 * MIB },
    );
    expect(await outcome).toBe("unharmed");
    await server.with(async (connection) => {
      expect(await connection.send("EXISTS", "largest", "k", "x", "y")).toBe(":0");
    });
  });

  test("large values are logged completely and survive kill -9", async () => {
    const own = await KvorumServer.start(lab);
    const values = [1, 7, 20, 63].map((size) => Buffer.alloc(size * MIB, `${size}-`));
    await own.with(async (connection) => {
      for (const [place, value] of values.entries()) {
        expect(await connection.send("SET", `value:${place}`, value)).toBe("+OK");
      }
    });
    await own.kill();
    await own.restart();
    await own.with(async (connection) => {
      for (const [place, value] of values.entries()) {
        const back = await connection.call("GET", `value:${place}`);
        expect(back.text === value.toString("latin1"), `value:${place}`).toBe(true);
      }
    });
    await own.kill();
  });

  test("the memory of large requests is reused", async () => {
    const value = Buffer.alloc(32 * MIB, "x");
    const exercise = async (): Promise<void> => {
      await server.with(async (connection) => {
        for (let round = 0; round < counts.largeReplyRounds; round++) {
          await connection.call("SET", "again", value);
          await connection.call("GET", "again");
        }
        await connection.call("DEL", "again");
      });
    };
    await exercise();
    await exercise();
    const before = memoryOf(server);
    for (let round = 0; round < 3; round++) await exercise();
    expect((memoryOf(server) - before) / MIB).toBeLessThan(200);
  });
});

test("every node rejects a reply that exceeds the output buffer limit", async () => {
  const trio = await ProcessCluster.start(lab, { formation: "join", fsync: "no" });
  const part = Buffer.alloc(MIB, "p");
  const open = (port: number): Promise<RespConnection> => RespConnection.open(port);
  const connections = await Promise.all(trio.ports.map(open));
  for (let at = 0; at < 4; at++) {
    await connections[0]!.call("HSET", "parts", String(at), part);
    await connections[0]!.call("RPUSH", "list", part);
  }
  for (const connection of connections) {
    await connection.call("CONFIG", "SET", "client-output-buffer-limit", "normal 3mb 0 0");
    for (const words of [
      ["HGETALL", "parts"],
      ["LRANGE", "list", "0", "-1"],
    ]) {
      expect(await connection.send(...words)).toMatch(
        /^-ERR the reply is 4194\d+ bytes, which is more/,
      );
    }
    expect((await connection.call("LINDEX", "list", "3")).text.length).toBe(part.length);
    connection.close();
  }
  await trio.killAll();
});

describe("very large commands and transactions", () => {
  const keys = Array.from({ length: 500_000 }, (_, index) => `many:${index}`);

  test("sets, watches, reads and deletes half a million keys", async () => {
    const outcome = survives(
      server,
      async () => {
        await server.with(async (connection) => {
          connection.socket.setTimeout(0);
          const pairs = keys.flatMap((key) => [key, "1"]);
          connection.write(encode(["MSET", ...pairs]));
          expect(show(await connection.read(60_000))).toBe("+OK");
          connection.write(encode(["WATCH", ...keys]));
          expect(show(await connection.read(60_000))).toBe("+OK");
          await server.with((other) => other.call("SET", keys.at(-1)!, "2"));
          const replies = await connection.pipeline([["MULTI"], ["SET", "watched", "1"], ["EXEC"]]);
          expect(replies.map(show)).toEqual(["+OK", "+QUEUED", "nil*"]);
          connection.write(encode(["MGET", ...keys]));
          const values = await connection.read(60_000);
          expect(values.items.filter(({ text }) => text === "1")).toHaveLength(keys.length - 1);
          connection.write(encode(["DEL", ...keys]));
          expect(show(await connection.read(60_000))).toBe(`:${keys.length}`);
        });
      },
      // Each of these commands runs without yielding, which takes long on a busy host.
      { growthBytes: 500 * MIB, slowestMs: 15_000 },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("rejects a transaction that queues too much, and frees its memory", async () => {
    const value = "q".repeat(1000);
    const outcome = survives(
      server,
      async () => {
        await server.with(async (connection) => {
          expect(await connection.send("MULTI")).toBe("+OK");
          const chunk = Array.from({ length: 5000 }, (_, index) => ["SET", `q${index}`, value]);
          let refusal: string | undefined;
          for (let sent = 0; refusal === undefined && sent < 40; sent++) {
            const replies = await connection.pipeline(chunk);
            const error = replies.find(({ kind }) => kind === "error");
            if (error !== undefined) refusal = show(error);
          }
          expect(refusal).toMatch(/^-ERR the transaction is too large/);
          expect(await connection.send("EXEC")).toMatch(/^-EXECABORT/);
          expect(await connection.send("EXISTS", "q0")).toBe(":0");
        });
      },
      { growthBytes: 300 * MIB },
    );
    expect(await outcome).toBe("unharmed");
  });

  test("runs a transaction of 10,000 commands completely", async () => {
    await server.with(async (connection) => {
      const commands = Array.from({ length: 10_000 }, () => ["INCR", "in-one"]);
      const replies = await connection.pipeline([["MULTI"], ...commands, ["EXEC"]]);
      expect(replies.at(-1)!.items.at(-1)!.text).toBe("10000");
    });
  });
});

/**
 * Makes `count` round trips on another connection, which gives the server time to process the
 * stalled client's pipeline.
 */
async function makeRoundTrips(key: string, count: number): Promise<void> {
  let last = "";
  await server.with(async (other) => {
    for (let round = 0; round < count; round++) last = await other.send("STRLEN", key);
  });
  expect(last).not.toBe(":0");
}

/** Reads until `bytes` bytes have arrived or the connection closes. */
async function drain(
  connection: RespConnection,
  bytes: number,
): Promise<{ missing: number; closed: boolean }> {
  const { socket } = connection;
  socket.removeAllListeners("data");
  let missing = bytes;
  const closed = new Promise<boolean>((resolve) => {
    socket.once("close", () => resolve(true));
    socket.on("data", (chunk: Buffer) => {
      missing -= chunk.length;
      if (missing <= 0) resolve(false);
    });
  });
  socket.resume();
  const isClosed = await closed;
  connection.close();
  return { missing, closed: isClosed };
}

function drainedOrClosed({ socket }: RespConnection): Promise<void> {
  return new Promise((resolve) => {
    socket.once("drain", () => resolve());
    socket.once("close", () => resolve());
  });
}
