// Corrupts snapshots at arbitrary bytes, with and without valid checksums. Each must be rejected
// with `SNAPSHOT_CORRUPT`, or load into a consistent state.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { corrupt } from "../../base/testing/corrupt.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { Applier } from "../apply/applier.ts";
import { META } from "../testing/sample-state.ts";
import {
  encodeMeta,
  magicOf,
  makeSection,
  Section,
  SECTION_HEADER_BYTES,
} from "./snapshot-file.ts";
import { ReplicaSnapshotStream } from "./snapshot-stream.ts";
import { SnapshotInstaller } from "./snapshot-manager.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

const CHUNK_BYTES = 1_500;

/** Writes keys of many types, with TTLs, a consumer group and a deletion. */
function fill(tester: CommandTester): void {
  for (let at = 0; at < 40; at++) {
    tester.run("set", `string${at}`, "v".repeat(at * 9));
    tester.run("hset", `hash${at % 5}`, `f${at}`, at);
    tester.run("rpush", `list${at % 5}`, "e".repeat(at));
    tester.run("zadd", `sorted${at % 5}`, at / 7, `m${at}`);
    tester.run("sadd", "set", at);
    tester.run("xadd", "stream", `${at + 1}-1`, "f", at);
  }
  tester.run("xgroup", "CREATE", "stream", "g", "0");
  tester.run("xreadgroup", "GROUP", "g", "c", "COUNT", "9", "STREAMS", "stream", ">");
  tester.run("pexpire", "string3", 50_000);
  tester.run("hpexpire", "hash1", 50_000, "FIELDS", 1, "f1");
  tester.run("del", "string9");
}

function piecesOf(applier: Applier): Buffer[] {
  const stream = new ReplicaSnapshotStream(applier, META);
  const room = new Uint8Array(SECTION_HEADER_BYTES + CHUNK_BYTES);
  const pieces: Buffer[] = [];
  for (let piece = stream.next(room); piece !== null; piece = stream.next(room)) {
    pieces.push(Buffer.from(piece));
  }
  return pieces;
}

function madeState(): Applier {
  const tester = new CommandTester(new ShardKeyspace({ seed0: 1, seed1: 2 }));
  fill(tester);
  const applier = new Applier(tester.keyspace, appliedCommands);
  for (let at = 0; at < 9; at++) {
    applier.sessions.checkIn(100 + at, 1, 0, 9);
    applier.sessions.store(100 + at, 1, Buffer.from("+OK\r\n"), at);
  }
  return applier;
}

/** Loads a snapshot from chunks. Returns the error code, or the digest of the loaded state. */
function outcome(pieces: readonly Uint8Array[]): string {
  const applier = new Applier(new ShardKeyspace({ seed0: 3, seed1: 4 }), appliedCommands);
  const installer = new SnapshotInstaller(applier);
  try {
    for (const piece of pieces) installer.add(piece);
    installer.finish();
  } catch (error) {
    if (error instanceof DbError) return error.code;
    throw error;
  }
  checkStore(applier.keyspace.store);
  return applier.keyspace.digest(false);
}

const state = madeState();
const pieces = piecesOf(state);
const digest = state.keyspace.digest(false);

test("rejects a file with any corruption", async () => {
  expect(pieces.length).toBeGreaterThan(10);
  expect(outcome(pieces)).toBe(digest);
  const whole = Buffer.concat(pieces);
  let refused = 0;
  await fc.assert(
    fc.property(corrupt(fc.constant(whole)), fc.integer({ min: 100, max: 5_000 }), (bytes, cut) => {
      if (Buffer.compare(bytes, whole) === 0) return;
      const count = Math.ceil(bytes.length / cut);
      const cuts = Array.from({ length: count }, (_, at) =>
        bytes.subarray(at * cut, (at + 1) * cut),
      );
      expect(outcome(cuts)).toBe("SNAPSHOT_CORRUPT");
      refused++;
    }),
    propertyRuns(400, 26),
  );
  expect(refused).toBeGreaterThan(300);
});

test.each([
  { name: "chunk", kind: Section.keyspace, seed: 27 },
  { name: "session table", kind: Section.sessions, seed: 28 },
])("rejects a malformed $name even if its checksum is valid", async ({ kind, seed }) => {
  const places = pieces.flatMap((piece, at) => {
    return at > 0 && viewOf(piece).getUint32(0, true) === kind ? [at] : [];
  });
  expect(places.length).toBeGreaterThan(0);
  const drawn = fc.constantFrom(...places).chain((place) => {
    const payload = pieces[place]!.subarray(SECTION_HEADER_BYTES);
    return fc.tuple(fc.constant(place), corrupt(fc.constant(payload)));
  });
  let refused = 0;
  await fc.assert(
    fc.property(drawn, ([place, payload]) => {
      const result = outcome(pieces.with(place, Buffer.from(makeSection(kind, payload))));
      // The load succeeds if only a value has changed, which only the checksum could detect.
      expect(result).toMatch(/^(SNAPSHOT_CORRUPT|[0-9a-f]+)$/);
      if (result === "SNAPSHOT_CORRUPT") refused++;
    }),
    propertyRuns(250, seed),
  );
  expect(refused).toBeGreaterThan(25);
});

test("rejects invalid metadata", async () => {
  const right = encodeMeta(META).subarray(SECTION_HEADER_BYTES);
  let refused = 0;
  const check = (payload: Uint8Array): void => {
    const result = outcome([magicOf(1), makeSection(Section.meta, payload), ...pieces.slice(1)]);
    expect([digest, "SNAPSHOT_CORRUPT"]).toContain(result);
    if (result === "SNAPSHOT_CORRUPT") refused++;
  };
  for (const text of ["", "null", "7", "[]", "{}", '{"index":7}', '{"index":7,"conf":null}']) {
    check(Buffer.from(text));
  }
  expect(refused).toBe(7);
  await fc.assert(fc.property(corrupt(fc.constant(right)), check), propertyRuns(300, 29));
  expect(refused).toBeGreaterThan(200);
});
