// Fuzzes RESTORE with mutated and generated payloads that have valid checksums. RESTORE must either
// reject a payload or create a fully usable value.
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { shardKeyspaceFactory } from "../../storage/testing/shard-keyspace-factory.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { TOO_LONG } from "../errors.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { arbitraryPayload } from "../testing/arbitrary-payloads.ts";
import { PAYLOAD_CASES, payloadOf } from "../testing/payloads.ts";
import { failure } from "../testing/run-lines.ts";
import { ErrorText, OK, type Recorded, SimpleText } from "../testing/reply-recorder.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

const MUTATIONS = 400;
/** Bytes with a special meaning: tags, lengths and their boundary values. */
const BYTES = [0, 1, 2, 3, 0x3f, 0x40, 0x7f, 0x80, 0x81, 0xc0, 0xc3, 0xe0, 0xf0, 0xfd, 0xfe, 0xff];

/** Returns a seeded generator of random integers below a bound. */
function seededRandom(seed: number): (bound: number) => number {
  let state = seed;
  return (bound) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
}

/** Matches a prefix, because the error for an unsupported type ends with the type's name. */
function isBadFormat(reply: Recorded): boolean {
  return reply instanceof ErrorText && reply.error.startsWith("ERR Bad data format");
}

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

/** The commands that read a whole value, by type. */
const READS: Readonly<Record<string, readonly (readonly [string, ...(string | number)[]])[]>> = {
  string: [["get"], ["strlen"], ["bitcount"]],
  list: [["lrange", 0, -1], ["llen"], ["lindex", -1]],
  set: [["smembers"], ["scard"], ["sscan", 0]],
  hash: [["hgetall"], ["hlen"], ["hpexpiretime", "FIELDS", 2, "a", "b"]],
  zset: [["zrange", 0, -1, "WITHSCORES"], ["zrange", "-", "+", "BYLEX"], ["zcard"]],
  stream: [["xrange", "-", "+"], ["xrevrange", "+", "-"], ["xlen"], ["xpending", "g"]],
};

/** Returns everything that clients can observe of a key: its type and the replies of `READS`. */
function observe(tester: CommandTester, key: string): Recorded[] {
  const type = tester.run("type", key);
  const reads = type instanceof SimpleText ? READS[type.simple] : undefined;
  expect(reads, `a type: ${JSON.stringify(type)}`).toBeDefined();
  const replies = reads!.map(([name, ...rest]) => tester.run(name, key, ...rest));
  if (reads === READS["stream"]) replies.push(tester.run("xinfo", "STREAM", key, "FULL"));
  // If the changed byte was in the group name, the error of XPENDING contains the key name.
  const withoutKey = (reply: Recorded): Recorded =>
    reply instanceof ErrorText ? new ErrorText(reply.error.replace(`'${key}'`, "KEY")) : reply;
  return [type, ...replies.map(withoutKey)];
}

/** Checks that the restored value can be read, dumped and restored to an identical copy. */
function expectCopied(tester: CommandTester): void {
  const replies = observe(tester, "k");
  const dumped = tester.run("dump", "k") as string;
  const copy = Buffer.from(dumped, "latin1");
  expect(tester.run("restore", "again", 0, copy, "REPLACE")).toEqual(OK);
  expect(observe(tester, "again")).toEqual(replies);
  expect(tester.run("dump", "again")).toBe(dumped);
}

/** Checks that the keyspace survives a round trip through a snapshot. */
function expectSaved({ keyspace }: CommandTester): void {
  checkStore(keyspace.store);
  const loader = shardKeyspaceFactory().newLoader(7);
  const chunks = keyspace.pin();
  const room = Buffer.alloc(4096);
  for (let length = chunks.next(room); length > 0; length = chunks.next(room)) {
    loader.add(room.subarray(0, length));
  }
  loader.finish();
  expect(loader.keyspace.digest(false)).toBe(keyspace.digest(false));
}

function mutated(body: Uint8Array, next: (bound: number) => number): Uint8Array {
  const bytes = [...body];
  for (let changes = 1 + next(3); changes > 0; changes--) {
    const at = next(bytes.length);
    const byte = next(2) === 0 ? BYTES[next(BYTES.length)]! : next(256);
    const kind = next(8);
    if (kind === 0) bytes.splice(at, 1);
    else if (kind === 1) bytes.splice(at, 0, byte);
    else if (kind === 2) bytes.splice(at);
    else if (kind === 3) bytes.splice(at, 0, ...bytes.slice(next(at + 1), at));
    else if (kind === 4) bytes[at] = (bytes[at]! + 1 + next(2) * 254) & 0xff;
    else bytes[at] = byte;
  }
  return Uint8Array.from(bytes);
}

test.each(PAYLOAD_CASES.map(({ name, body }, seed) => ({ name, body, seed })))(
  "$name",
  ({ body, seed }) => {
    const tester = new CommandTester();
    const next = seededRandom(seed + 1);
    const unexpected: string[] = [];
    let accepted = 0;
    for (let round = 0; round < MUTATIONS; round++) {
      const payload = payloadOf(mutated(body, next));
      const reply = tester.run("restore", "k", 0, payload, "REPLACE");
      if (!isDeepStrictEqual(reply, OK)) {
        if (!isBadFormat(reply)) unexpected.push(hexOf(payload));
        continue;
      }
      accepted++;
      expectCopied(tester);
      if (accepted % 8 === 1) expectSaved(tester);
    }
    expect(unexpected).toEqual([]);
    expect(accepted).toBeLessThan(MUTATIONS);
  },
);

test("accepts or cleanly rejects random bytes of every type", () => {
  const tester = new CommandTester();
  const next = seededRandom(99);
  const unexpected: string[] = [];
  for (let round = 0; round < 4000; round++) {
    const body = Uint8Array.from({ length: 1 + next(40) }, (_, at) =>
      at === 0 ? round % 24 : next(3) === 0 ? next(256) : BYTES[next(BYTES.length)]!,
    );
    const reply = tester.run("restore", "k", 0, payloadOf(body), "REPLACE");
    if (!isDeepStrictEqual(reply, OK) && !isBadFormat(reply)) unexpected.push(hexOf(body));
  }
  expect(unexpected).toEqual([]);
});

test("a string of the maximum length survives a snapshot, and cannot grow", () => {
  onTestFinished(() => changeLimits({}));
  changeLimits({ stringBytesMax: 10_000 });
  const tester = new CommandTester();
  const tooLong = failure(TOO_LONG);
  tester.run("set", "k", "v".repeat(9_000));
  expect(tester.run("append", "k", "w".repeat(1_001))).toEqual(tooLong);
  expect(tester.run("append", "k", "w".repeat(1_000))).toBe(10_000);
  expect(tester.run("append", "k", "w")).toEqual(tooLong);
  expect(tester.run("setrange", "k", 10_000, "w")).toEqual(tooLong);
  expect(tester.run("setbit", "k", 80_000, 1)).toEqual(
    failure("ERR bit offset is not an integer or out of range"),
  );
  expect(tester.run("setbit", "bits", 79_999, 1)).toBe(0);
  expect(tester.run("strlen", "bits")).toBe(10_000);
  expectSaved(tester);
});

test("round-trips or rejects generated values, some with a changed byte", async () => {
  const tester = new CommandTester();
  const change = fc.option(fc.tuple(fc.nat(), fc.integer({ min: 1, max: 255 })), { freq: 2 });
  const accepted = new Map<number, number>();
  let rounds = 0;
  await fc.assert(
    fc.property(arbitraryPayload, change, (drawn, changed) => {
      const at = (changed?.[0] ?? 0) % drawn.length;
      const body = drawn.with(at, drawn[at]! ^ (changed?.[1] ?? 0));
      tester.run("del", "k", "again");
      const reply = tester.run("restore", "k", 0, payloadOf(body, 12));
      expect(isDeepStrictEqual(reply, OK) || isBadFormat(reply)).toBe(true);
      const isThere = tester.run("exists", "k") === 1;
      expect(isThere && !isDeepStrictEqual(reply, OK)).toBe(false);
      // All fields of an accepted value may have expired.
      if (!isThere) return;
      expectCopied(tester);
      if (rounds++ % 32 === 0) expectSaved(tester);
      accepted.set(body[0]!, (accepted.get(body[0]!) ?? 0) + 1);
    }),
    propertyRuns(1_000, 20),
  );
  const types = [0, 1, 2, 3, 4, 5, 11, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25];
  expect(types.filter((type) => (accepted.get(type) ?? 0) < 5)).toEqual([]);
});
