// Tests that an oversized command is rejected without closing the connection, which other callers
// may share.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { encodeCommand } from "../../resp/testing/encoding.ts";
import { ServerTester } from "../testing/server-tester.ts";

const MIB = 1024 * 1024;
const LONG = Buffer.alloc(MIB + 1, "$3\r\n*1\r\n");
const REFUSED =
  "-ERR an argument has 1048577 bytes, but proto-max-bulk-len allows 1048576; it was not";

afterEach(() => changeLimits({}));

async function connected(): Promise<ReturnType<ServerTester["connect"]>> {
  const client = (await ServerTester.start()).connect();
  client.ask("CONFIG SET proto-max-bulk-len 1mb client-query-buffer-limit 4mb");
  return client;
}

test("the commands before and after it run, however the input is split", async () => {
  const client = await connected();
  const long = encodeCommand(["SET", "k", LONG, "PX", "1000"]);
  const input = Buffer.concat([
    encodeCommand(["ECHO", "before"]),
    long,
    encodeCommand(["ECHO", "behind"]),
  ]);
  // Split at every byte near the start and the end, but not in the long middle.
  const [head, tail] = [100, 100];
  const cuts = [
    ...Array.from({ length: head }, (_, at) => at + 1),
    ...Array.from({ length: tail }, (_, at) => input.length - tail + at),
  ];
  for (const cut of cuts) {
    client.send(input.subarray(0, cut));
    client.send(input.subarray(cut));
    const replies = client.replies();
    expect(replies, `cut at ${cut}`).toMatch(
      /^\$6 before -ERR an argument .* executed \$6 behind$/,
    );
  }
});

test("an oversized argument is not buffered", async () => {
  const client = await connected();
  client.send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${400 * MIB}\r\n`);
  expect(client.replies()).toContain("-ERR an argument has 419430400 bytes");
  const piece = Buffer.alloc(8 * MIB, "x");
  for (let at = 0; at < 50; at++) client.send(piece);
  expect(client.closed).toBe(false);
  client.send("\r\n*1\r\n$4\r\nPING\r\n");
  expect(client.replies()).toBe("+PONG");
});

test("a transaction with an oversized command is aborted", async () => {
  const client = await connected();
  client.ask("MULTI");
  client.send(encodeCommand(["SET", "k", LONG]));
  expect(client.replies()).toContain(REFUSED);
  expect(client.ask("SET other 1")).toBe("+QUEUED");
  expect(client.ask("EXEC")).toMatch(/^-EXECABORT /);
});

test("a malformed remainder or an extreme length closes the connection", async () => {
  const client = await connected();
  client.send(`*3\r\n$3\r\nSET\r\n$${LONG.length}\r\n`);
  client.send(LONG);
  client.send("\r\n:1\r\n");
  expect(client.replies()).toContain("-ERR Protocol error: bad arguments");
  const other = await connected();
  changeLimits({ skippedArgumentBytesMax: 2 * MIB });
  other.send(`*2\r\n$4\r\nECHO\r\n$${3 * MIB}\r\n`);
  expect(other.replies()).toBe("-ERR Protocol error: invalid bulk length");
  expect(other.closed).toBe(true);
});
