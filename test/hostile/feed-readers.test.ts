// Tests 1,000 change feed consumers that stop reading. Each must use only a small, bounded amount
// of the node's memory, however many changes are written.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { encode, type RespConnection } from "../support/resp-connection.ts";
import { save } from "../support/save.ts";
import { MIB } from "./attack-harness.ts";
import { counts } from "../support/scale.ts";

const PASSING_MIB = counts.slowFeedReaderMib;
const HTTP_PORT_DISTANCE = 2_000;
const VALUE = Buffer.alloc(4 * 1024, "v");
const KEYS = Array.from({ length: MIB / VALUE.length }, (_, at) => `key:${at}`);
const PIPELINE = 32;
const POLL_OPTIONS = { timeout: 120_000, interval: 200 };

const lab = new Lab("disk");
const sockets: Socket[] = [];

afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  await lab.close();
});

type Request = readonly [port: number, bytes: Buffer];

const times = <T>(count: number, each: T): T[] => Array.from({ length: count }, () => each);

/**
 * Returns the port and the request of each consumer. Only a few consumers receive data until their
 * socket buffers are full, because the kernel uses several MB for each of those.
 */
function requestsOf(port: number, from: string): Request[] {
  const changes = encode(["KV.CHANGES", "FROM", from, "BLOCK", 0]);
  const copy = encode(["KV.CHANGES", "FROM", `${from}/0`, "COPY", "BLOCK", 0]);
  const id = from.replace(/@.*/, "");
  const xread = encode(["XREAD", "BLOCK", 0, "STREAMS", "__changes@0__:*", id]);
  const events = `GET /v1/changes HTTP/1.1\r\nHost: 127.0.0.1\r\nLast-Event-ID: ${from}\r\n\r\n`;
  return [
    ...times(400, [port, changes] as const),
    ...times(400, [port, xread] as const),
    ...times(130, [port, copy] as const),
    ...times(20, [port, Buffer.concat(times(1_000, changes))] as const),
    ...times(50, [port + HTTP_PORT_DISTANCE, Buffer.from(events)] as const),
  ];
}

/** Sends the request, reads the first bytes of the reply, and then stops reading. */
async function stall([port, bytes]: Request): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  sockets.push(socket);
  socket.write(bytes);
  await once(socket, "readable");
  expect(String(socket.read(12))).toMatch(/^(\*[1-9]|HTTP\/1.1 200)/);
}

async function write(connection: RespConnection, mib: number): Promise<void> {
  for (let round = 0; round < mib; round++) {
    for (let at = 0; at < KEYS.length; at += PIPELINE) {
      const commands = KEYS.slice(at, at + PIPELINE).map((key) => ["SET", key, VALUE]);
      const replies = await connection.pipeline(commands);
      expect(replies.filter(({ text }) => text !== "OK")).toEqual([]);
    }
  }
}

/**
 * Waits until no consumer is blocked and no further request is processed, which means that the
 * socket buffers are full.
 */
async function untilIdle(connection: RespConnection): Promise<void> {
  let calls: string | undefined;
  const check = async () => {
    const { text } = await connection.call("INFO", "clients", "commandstats");
    const before = calls;
    calls = /kv.changes:calls=(\d+)/.exec(text)?.[1];
    return { waiting: Number(/blocked_clients:(\d+)/.exec(text)![1]), asks: calls !== before };
  };
  await expect.poll(check, POLL_OPTIONS).toEqual({ waiting: 0, asks: false });
}

test("the memory used for 1,000 stalled consumers stays bounded", async () => {
  const server = await KvorumServer.start(lab, {
    fsync: "no",
    http: true,
    // I/O threads would have separate heaps.
    flags: ["--changefeed-retention", "4gb", "--io-threads", "0"],
    nodeOptions: ["--expose-gc", "--import", join(repository, "test", "support", "tell-held.mjs")],
  });
  const connection = await server.connect();
  let asked = 0;
  const heldBytes = async (): Promise<number> => {
    await untilIdle(connection);
    // After this, no snapshot is in progress and no change is waiting to be written to disk.
    await save(connection);
    server.program.signal("SIGUSR2");
    return Number((await server.program.waitFor(new RegExp(`held ${++asked}: (\\d+) bytes`)))[1]);
  };
  const readers = async (): Promise<number> => {
    const metrics = await fetch(`http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/metrics`);
    return Number(/^kvorum_change_readers\S* (\d+)/m.exec(await metrics.text())![1]);
  };
  await write(connection, 32);
  const without = await heldBytes();

  const from = /\d+-\d+@\w+/.exec(await server.with((own) => own.send("KV.CHANGES")))![0];
  await write(connection, 1);
  const requests = requestsOf(server.port, from);
  while (requests.length > 0) await Promise.all(requests.splice(0, 25).map(stall));
  // Write more than the socket buffers can hold.
  await write(connection, 16);
  const stalled = await heldBytes();
  await write(connection, PASSING_MIB);
  const later = await heldBytes();

  await expect.poll(readers, POLL_OPTIONS).toBe(1_000);
  expect(stalled - without).toBeLessThan(1_000 * 2 * limits.feedFetchBytes);
  expect(later - stalled).toBeLessThan(16 * MIB);
  for (const socket of sockets) socket.destroy();
  await expect.poll(readers, POLL_OPTIONS).toBe(0);
  await expect.poll(heldBytes, POLL_OPTIONS).toBeLessThan(without + 32 * MIB);
});
