// Tests the size limits of loaded scripts and libraries, including restored payloads and concurrent
// loads.
import { setImmediate as turn } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import { PayloadWriter } from "../../../commands/rdb/payload-writer.ts";
import { ENCODED, ENCODED_LZF } from "../../../commands/rdb/rdb-format.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { dumpLibraries, readLibraries } from "./library-payload.ts";
import { LibraryStore } from "./library-store.ts";

const BYTES_MAX = 1_000;
const NO_ROOM =
  "-ERR function libraries are limited to 1000 bytes in total. " +
  "Remove unused libraries with FUNCTION DELETE";

let tester: ServerTester;

beforeEach(async () => {
  changeLimits({ loadedScriptsBytesMax: BYTES_MAX, librariesBytesMax: BYTES_MAX });
  tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  await call("SCRIPT", "LOAD", "return");
});

afterEach(() => changeLimits({}));

const library = (name: string, bytes: number, own = name): string =>
  `#!lua name=${name}\nredis.register_function('${own}', function() end)`.padEnd(bytes);

function payload(...sources: readonly string[]): string {
  return Buffer.from(dumpLibraries(sources.map((each) => Buffer.from(each)))).toString("latin1");
}

/**
 * Sends each command on its own connection. The backend replies only once all have been submitted.
 */
async function concurrently(...lines: readonly (readonly string[])[]): Promise<string[]> {
  const clients = lines.map((words) => {
    const client = tester.connect();
    client.command(...words);
    return client;
  });
  const replies = lines.map(() => "");
  while (replies.includes("")) {
    await turn();
    tester.settle();
    while (tester.backend.open.length > 0) tester.answer();
    for (const [at, client] of clients.entries()) replies[at] += client.replies();
  }
  return replies;
}

async function call(...words: readonly string[]): Promise<string> {
  return (await concurrently(words))[0]!;
}

const names = (): string[] => tester.server.get(LibraryStore).all.map(({ name }) => name);

describe("FUNCTION RESTORE", () => {
  test.each([
    { policy: "APPEND", bytes: [300, 300] },
    { policy: "REPLACE", bytes: [300, 300] },
    { policy: "FLUSH", bytes: [550, 550] },
    { policy: "FLUSH", bytes: [5_000, 100] },
  ])("$policy of $bytes bytes over the limit compiles and changes nothing", async (row) => {
    await call("FUNCTION", "LOAD", library("old", 500));
    const read = vi.spyOn(tester.node, "readLibrary");
    const given = payload(...row.bytes.map((bytes, at) => library(`new${at}`, bytes)));
    expect(await call("FUNCTION", "RESTORE", given, row.policy)).toBe(NO_ROOM);
    expect(read).not.toHaveBeenCalled();
    expect(names()).toEqual(["old"]);
  });

  test.each(["REPLACE", "FLUSH"])(
    "%s can reuse the space of the libraries that it replaces",
    async (policy) => {
      await call("FUNCTION", "LOAD", library("a", 100));
      await call("FUNCTION", "LOAD", library("b", 900));
      const given = payload(library("a", 900), library("b", 100));
      expect(await call("FUNCTION", "RESTORE", given, policy)).toBe("+OK");
      expect(tester.server.get(LibraryStore).all.map(({ source }) => source.length)).toEqual([
        900, 100,
      ]);
    },
  );

  test("a compressed source is not decompressed beyond the limit", () => {
    const writer = new PayloadWriter();
    // Five bytes that expand to 265: one letter, and its longest possible repetition.
    const packed = [0xf5, ENCODED | ENCODED_LZF, 5, 0x41, 0x09, 0x00, 0x61, 0xe0, 0xff, 0x00];
    for (const byte of packed) writer.byte(byte);
    writer.end(10);
    const given = writer.bytes.subarray(0, writer.byteCount);
    expect(readLibraries(given)).toEqual([new Uint8Array(265).fill(0x61)]);
    changeLimits({ librariesBytesMax: 264 });
    expect(readLibraries(given)).toBe("too long");
  });

  test("yields to other clients between two libraries", async () => {
    const read = vi.spyOn(tester.node, "readLibrary");
    tester.connect().command("FUNCTION", "RESTORE", payload(library("a", 0), library("b", 0)));
    await turn();
    expect(read).toHaveBeenCalledTimes(1);
    tester.settle();
    await turn();
    expect(read).toHaveBeenCalledTimes(2);
  });
});

describe("two concurrent loads", () => {
  const first = ["FUNCTION", "LOAD", library("a", 600)];

  test.each([
    { what: "LOAD", second: ["FUNCTION", "LOAD", library("b", 600)] },
    { what: "RESTORE", second: ["FUNCTION", "RESTORE", payload(library("b", 600))] },
  ])("the second FUNCTION $what exceeds the size limit", async ({ second }) => {
    expect(await concurrently(first, second)).toEqual(["$1 a", NO_ROOM]);
    expect(await call("FUNCTION", "LOAD", library("c", 400))).toBe("$1 c");
    expect(names()).toEqual(["a", "c"]);
  });

  test("only one library can register a function name", async () => {
    const replies = await concurrently(first, ["FUNCTION", "LOAD", library("b", 0, "a")]);
    expect(replies).toEqual(["$1 a", "-ERR Function a already exists"]);
  });

  test("SCRIPT LOAD exceeds the size limit, unless the script is the same", async () => {
    const load = (text: string): string[] => ["SCRIPT", "LOAD", `return ${text}`.padEnd(600)];
    const [one, same, other] = await concurrently(load("1"), load("1"), load("2"));
    expect(one).toMatch(/^\$40 /);
    expect(same).toBe(one);
    expect(other).toContain("loaded scripts are limited to 1000 bytes");
  });
});

test("loading a script again is not audited, because it changes nothing", async () => {
  const digest = await call("SCRIPT", "LOAD", "return 2");
  const { length } = tester.reports;
  expect(tester.reports.at(-1)).toContain("script|load");
  expect(await call("SCRIPT", "LOAD", "return 2")).toBe(digest);
  expect(tester.reports).toHaveLength(length);
});

test("FUNCTION DUMP follows the changes of the libraries", async () => {
  expect(await call("FUNCTION", "DUMP")).not.toContain("name=first");
  await call("FUNCTION", "LOAD", library("first", 100));
  expect(await call("FUNCTION", "DUMP")).toContain("name=first");
  await call("FUNCTION", "DELETE", "first");
  expect(await call("FUNCTION", "DUMP")).not.toContain("name=first");
});
