// Tests the rejection of snapshots in which a large collection has elements out of order.
import { expect, test } from "vitest";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";

const COUNT = 600;
const SEEDS = { seed0: 5, seed1: 9 };
const REJECTION = { code: "SNAPSHOT_CORRUPT", message: "snapshot has elements out of order" };

/** All names have the same length. */
const nameOf = (number: number): string => `name:${1000 + number}`;

/** Returns the snapshot chunks of a keyspace with one collection. */
function chunksOf(words: (number: number) => [string, ...string[]]): Buffer[] {
  const keyspace = new ShardKeyspace(SEEDS);
  const tester = new CommandTester(keyspace);
  for (let number = 0; number < COUNT; number++) tester.run(...words(number));
  const stream = keyspace.pin();
  const room = new Uint8Array(64 * 1024);
  const chunks: Buffer[] = [];
  for (let length = stream.next(room); length > 0; length = stream.next(room)) {
    chunks.push(Buffer.from(room.subarray(0, length)));
  }
  stream.release();
  return chunks;
}

function load(chunks: readonly Buffer[]): void {
  const loader = new SnapshotLoader(new ShardKeyspace(SEEDS));
  for (const chunk of chunks) loader.add(chunk);
  loader.finish();
}

/** Returns a view of a name in the chunks, including `prefixBytes` before it. */
function keyIn(chunks: readonly Buffer[], number: number, prefixBytes: number): Buffer {
  const name = nameOf(number);
  const chunk = chunks.find((each) => each.includes(name))!;
  const at = chunk.indexOf(name);
  return chunk.subarray(at - prefixBytes, at + name.length);
}

const scored = (at: number): [string, ...string[]] => ["zadd", "k", `${at}`, nameOf(at)];

test.each<{ type: string; prefixBytes: number; words: typeof scored }>([
  { type: "set", prefixBytes: 4, words: (at) => ["sadd", "k", nameOf(at)] },
  { type: "hash", prefixBytes: 4, words: (at) => ["hset", "k", nameOf(at), "v"] },
  { type: "sorted set", prefixBytes: 8, words: scored },
])(
  "rejects a $type with two elements swapped, or with a duplicate element",
  ({ prefixBytes, words }) => {
    const chunks = chunksOf(words);
    load(chunks);
    const [one, other] = [keyIn(chunks, 7, prefixBytes), keyIn(chunks, 8, prefixBytes)];
    const first = Buffer.from(one);
    one.set(other);
    expect(() => load(chunks)).toThrow(expect.objectContaining(REJECTION));
    other.set(first);
    expect(() => load(chunks)).toThrow(expect.objectContaining(REJECTION));
  },
);

test("rejects a sorted set with two scores for one member", () => {
  const chunks = chunksOf(scored);
  keyIn(chunks, 7, 0).write(nameOf(500));
  expect(() => load(chunks)).toThrow(expect.objectContaining(REJECTION));
});
