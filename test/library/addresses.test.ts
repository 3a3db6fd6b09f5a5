// Tests how `connect` chooses among its addresses, and which error it reports if none works.
import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";
import { afterAll, expect, test } from "vitest";
import { connect, open } from "../../src/index.ts";
import { CORRUPT_VALUE_ERROR } from "../../src/storage/disk/value-log.ts";
import { ReplyReader } from "../support/reply.ts";
import { withConnection } from "../support/resp-connection.ts";

const REPLIES: Readonly<Record<string, string>> = {
  CLIENT: "+OK",
  CLUSTER: "-ERR This instance has cluster support disabled",
  EXEC: "-EXECABORT Transaction discarded because of previous errors.",
  GET: "$-1",
  MULTI: "+OK",
  WATCH: "+OK",
};
const servers: Server[] = [];

/** Starts a fake node whose disk is full after `firstErrors`, and returns its address. */
async function fullNode(firstErrors: string[] = []): Promise<string> {
  const server = createServer((socket) => {
    let bytes = Buffer.alloc(0);
    socket.on("error", () => socket.destroy());
    socket.on("data", (more: Buffer) => {
      bytes = Buffer.concat([bytes, more]);
      const reader = new ReplyReader(bytes);
      for (let command = reader.next(); command !== null; command = reader.next()) {
        const name = command.items[0]!.text.toUpperCase();
        socket.write(
          `${REPLIES[name] ?? firstErrors.shift() ?? "-MISCONF the disk of the log is full"}\r\n`,
        );
        if (name === "QUIT") socket.end();
      }
      bytes = bytes.subarray(reader.at);
    });
  });
  servers.push(server);
  return addressOf(server);
}

async function addressOf(server: Server): Promise<string> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

afterAll(() => {
  for (const server of servers) server.close();
});

test("every kind of write fails over from a node whose disk is full", async () => {
  await using db = await open(":memory:", { listen: { port: 0 } });
  const url = `kvorum://${await fullNode()},127.0.0.1:${db.port}`;
  const writes = [
    (far: typeof db) => far.set("a", 1),
    (far: typeof db) => Promise.all([far.incr("a"), far.incr("a")]),
    (far: typeof db) =>
      far.batch(
        [
          ["INCR", "a"],
          ["INCR", "a"],
        ],
        { atomic: true },
      ),
    (far: typeof db) =>
      far.batch([
        ["INCR", "a"],
        ["INCR", "a"],
      ]),
    (far: typeof db) => far.transaction(async (tx) => tx.set("a", Number(await tx.get("a")) + 1)),
    (far: typeof db) => far.once("token", "INCR", "a"),
  ];
  for (const write of writes) {
    await using far = await connect(url);
    await write(far as typeof db);
  }
  expect(await db.get("a")).toBe("9");
});

test("if all disks are full, a write fails quickly with the reason", async () => {
  await using far = await connect(`kvorum://${await fullNode()},${await fullNode()}`);
  for (let again = 0; again < 3; again++) {
    await expect(far.set("a", 1)).rejects.toMatchObject({ code: "MISCONF" });
  }
  expect(await far.get("a")).toBeNull();
});

test("a write stays uncertain if its retry is rejected because of corruption", async () => {
  const errors: string[] = [];
  await using far = await connect(`kvorum://${await fullNode(errors)}`);
  errors.push("-UNCERTAIN the write was skipped", `-${CORRUPT_VALUE_ERROR}`);
  await expect(far.once("token", "INCR", "a")).rejects.toMatchObject({
    code: "UNCERTAIN",
    cause: { message: expect.stringContaining("corrupt") },
  });
});

test("if no node is reachable, the error lists the addresses and reasons", async () => {
  const closed = createServer();
  const nobody = await addressOf(closed);
  closed.close();
  const silent = createServer();
  servers.push(silent);
  const options = { connectTimeoutMs: 100, retryMs: 300 };
  const failure = await connect(`kvorum://${nobody},${await addressOf(silent)}`, options).then(
    () => null,
    (error: unknown) => error,
  );
  expect(failure).toMatchObject({ code: "UNREACHABLE" });
  const text = String(failure).replaceAll(/:\d+/g, "");
  const reasons = "127.0.0.1 (ECONNREFUSED), 127.0.0.1 (no answer within 100 ms)";
  expect(text).toContain(`: ${reasons}`);
});

test("an embedded database can listen as a standalone server", async () => {
  await using db = await open(":memory:", { listen: { port: 0, standalone: true } });
  const reply = await withConnection(db.port!, (client) => client.send("CLUSTER", "SLOTS"));
  expect(reply).toBe("-ERR This instance has cluster support disabled");
});
