// Tests that the effect of an entry depends only on the entry, and not on the reads in its batch.
import { describe, expect, test, vi } from "vitest";
import type { DataCommand } from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import {
  readArguments,
  type KeysReadResult,
  readKeysCommand,
  readKeysReply,
  ReadPurpose,
  validatedAtMs,
} from "../../commands/internal/read-keys.ts";
import { CORRUPT_VALUE_ERROR } from "../../storage/disk/value-log.ts";
import { viewOf } from "../../base/bytes.ts";
import { encodeWithOrigin, OperationBuffer } from "../../commands/internal/operation.ts";
import { Args } from "../../resp/args.ts";
import { RespWriter } from "../../resp/writer.ts";
import { newApplier } from "../testing/sample-state.ts";
import { SkippedWrites } from "./skipped-writes.ts";
import { Batch, LOCAL, LOGGED } from "../operations/batch.ts";
import { emptyHeader, ENTRY_HEADER_BYTES } from "./entry-header.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { timedFrom } from "./operation-timer.ts";

class Target implements ReplyTarget {
  readonly protocol = 2;
  readonly sessionId = 1;
  readonly acknowledged = 0;
  readonly writer = new RespWriter(256);
  openReply(): RespWriter {
    return this.writer;
  }
  closeReply(): void {}
  failReply(): void {}
  rawReply(): void {}
  readonly times: string[] = [];
  readonly quick: string[] = [];
  onTimed(command: DataCommand, usec: number, args: Args, quickRuns: number): void {
    const times = quickRuns > 0 ? this.quick : this.times;
    times.push(`${command.name} ${args.count} ${usec}`);
  }
}

/** Accepts the replies of consecutive operations together, as a client session does. */
class SessionTarget extends Target {
  together = 0;
  openReplies(): RespWriter {
    return this.writer;
  }
  closeReplies(count: number): void {
    this.together += count;
  }
}

function argsOf(words: readonly string[]): Args {
  const args = new Args(words.length);
  const bytes = Buffer.from(words.join(""));
  args.setMemory(bytes, viewOf(bytes));
  args.count = words.length;
  let at = 0;
  for (const [index, word] of words.entries()) {
    args.offsets[index] = at;
    args.lengths[index] = word.length;
    at += word.length;
  }
  return args;
}

/** Returns the first reply if it is a bulk string. */
function bulkOf(replies: Uint8Array): Uint8Array | null {
  const [, length] = /^\$(\d+)\r\n/.exec(Buffer.from(replies).toString("latin1")) ?? [];
  if (length === undefined) return null;
  const from = length.length + 3;
  return replies.subarray(from, from + Number(length));
}

describe("Applier", () => {
  test.each([
    ["get", CORRUPT_VALUE_ERROR],
    ["incr", "UNCERTAIN"],
  ])("fails a logged %s of a corrupt value", (name, error) => {
    const [target, batch, applier] = [new Target(), new Batch(), newApplier()];
    batch.add(LOGGED, appliedCommands.byName(name)!.id, 0, argsOf([name, "k"]), target, 0);
    applier.context.stepFilter = new SkippedWrites(new Set([ENTRY_HEADER_BYTES]));
    applier.apply(1, 1, batch.seal(emptyHeader()), batch);
    expect(target.writer.take().toString()).toContain(`-${error}`);
  });

  test("only writes are uncertain if applying their entry throws", () => {
    const [batch, applier, failReply] = [
      new Batch(),
      newApplier(),
      vi.fn<ReplyTarget["failReply"]>(),
    ];
    const target = Object.assign(new Target(), { failReply });
    batch.add(LOGGED, appliedCommands.byName("incr")!.id, 0, argsOf(["incr", "k"]), target, 0);
    batch.add(LOCAL, appliedCommands.byName("get")!.id, 0, argsOf(["get", "k"]), target, 1);
    vi.spyOn(target.writer, "integer").mockImplementation(() => {
      throw new Error("broken");
    });
    expect(() => applier.apply(1, 1, batch.seal(emptyHeader()), batch)).toThrow("broken");
    expect(failReply.mock.calls.map(([, { outcome }]) => outcome)).toEqual(["unknown", "notDone"]);
  });

  test("assigns the same versions on a leader with interleaved reads as on a follower", () => {
    const target = new Target();
    const batch = new Batch();
    const commands: [number, string[]][] = [
      [LOGGED, ["set", "a", "1"]],
      [LOCAL, ["get", "a"]],
      [LOCAL, ["randomkey"]],
      [LOGGED, ["set", "b", "2"]],
    ];
    for (const [kind, words] of commands) {
      const args = argsOf(words);
      const command = appliedCommands.byName(words[0]!)!;
      batch.add(kind, command.id, 0, args, target, 0);
    }
    const header = { ...emptyHeader(), timeMs: 5, seed1: 7, seed2: 9 };
    const entry = batch.seal(header);
    const leader = newApplier();
    const follower = newApplier();
    leader.apply(1, 1, entry, batch);
    follower.apply(1, 1, entry, null);
    expect(target.writer.take().toString()).toMatch(/^\+OK\r\n\$1\r\n1\r\n\$1\r\na\r\n\+OK\r\n$/);
    const positions = [leader, follower].map(({ keyspace }) => {
      const key = Buffer.from("b");
      return keyspace.versionPositionOf(keyspace.find(0, viewOf(key), 0, 1));
    });
    expect(positions).toEqual([1, 1]);
    expect(leader.context.random32()).toBe(follower.context.random32());
  });

  test("replies that wait for a confirmation of the leader are limited per client", () => {
    const applier = newApplier();
    const limited = () =>
      Object.assign(new Target(), {
        longReplyError: (bytes: number, earlier = 0) => (earlier + bytes > 20 ? "ERR large" : null),
      });
    const [first, second] = [limited(), limited()];
    const [write, reads] = [new Batch(), new Batch()];
    write.add(LOGGED, appliedCommands.byName("set")!.id, 0, argsOf(["set", "a", "abc"]), first, 0);
    applier.apply(1, 1, write.seal({ ...emptyHeader(), timeMs: 5 }), null);
    for (const [sequence, target] of [first, first, second, first].entries()) {
      reads.add(
        LOCAL,
        appliedCommands.byName("get")!.id,
        0,
        argsOf(["get", "a"]),
        target,
        sequence,
      );
    }
    const replies = applier.captureLocal(reads, 5).map((reply) => Buffer.from(reply).toString());
    expect(replies).toEqual([...Array(3).fill("$3\r\nabc\r\n"), "-ERR large\r\n"]);
  });

  test("a read before the first write of an entry is ordered before that entry", () => {
    const applier = newApplier();
    const header = { ...emptyHeader(), timeMs: 5 };
    const key = [Buffer.from("a")];
    const set = appliedCommands.byName("set")!;
    const replies: Uint8Array[] = [];
    const target = new Target();
    const run = (index: number, reads: readonly Args[]): void => {
      const batch = new Batch();
      for (const args of reads) batch.add(LOCAL, readKeysCommand.id, 0, args, target, 0);
      batch.add(LOGGED, set.id, 0, argsOf(["set", "a", `${index}`]), target, 0);
      applier.apply(index, 1, batch.seal(header), batch);
      replies.push(Uint8Array.from(bulkOf(target.writer.take()) ?? []));
    };
    run(1, []);
    run(2, [readArguments(key, ReadPurpose.values)]);
    const { readPoint } = readKeysReply(replies[1]!) as KeysReadResult;
    run(3, [readArguments(key, ReadPurpose.values, readPoint)]);
    expect(validatedAtMs(replies[2]!)).toBeNull();
  });

  test("times large operations, and those whose cost depends on their values", () => {
    const target = new Target();
    const batch = new Batch();
    const keys = Array.from({ length: 700 }, (_, key) => `key${key}`);
    const commands: [number, string[]][] = [
      [LOGGED, ["set", "a", "1"]],
      [LOGGED, ["del", ...keys]],
      [LOCAL, ["get", "a"]],
      [LOGGED, ["rename", "a", "b"]],
      [LOCAL, ["mget", ...keys]],
      [LOGGED, ["del", "b"]],
    ];
    for (const [kind, words] of commands) {
      const command = appliedCommands.byName(words[0]!)!;
      batch.add(kind, command.id, 0, argsOf(words), target, 0);
    }
    const entry = batch.seal({ ...emptyHeader(), timeMs: 5, seed1: 7, seed2: 9 });
    const applier = newApplier();
    let nowMs = 0;
    applier.timer.clock = { monotonicMs: () => (nowMs += 3), wallMs: () => 0 };
    applier.apply(1, 1, entry, batch);
    expect(target.times).toEqual(["del 701 3000", "rename 3 3000", "mget 701 3000"]);
    // Fast commands are timed on their first runs, and sampled later.
    expect(target.quick).toEqual(["set 3 3000", "get 2 3000", "del 2 3000"]);
    applier.timer.timedArgCounts = timedFrom(appliedCommands.all, true);
    target.times.length = 0;
    applier.apply(2, 1, entry, batch);
    expect(target.times).toHaveLength(commands.length);
    // Nothing is timed on a replica that has no reply targets.
    const asked = nowMs;
    applier.apply(3, 1, entry, null);
    expect(nowMs).toBe(asked);
  });

  test("replies to consecutive writes together, but runs retried writes once", () => {
    const target = new SessionTarget();
    const sent = new Batch();
    const incr = appliedCommands.byName("incr")!;
    for (let sequence = 0; sequence < 40; sequence++) {
      sent.add(
        LOGGED,
        incr.id,
        0,
        argsOf(["incr", sequence % 3 === 0 ? "a" : "b"]),
        target,
        sequence,
      );
    }
    // Ten writes have an origin: five distinct ones, followed by their retries.
    const batch = new Batch();
    const buffer = new OperationBuffer();
    sent.forEach((kind, { bytes, view }, at, length, asker, sequence) => {
      const isOut = sequence >= 10 && sequence < 20;
      const origin = { session: 5, sequence: sequence % 5, acknowledged: 0, protocol: 2 };
      buffer.clear();
      encodeWithOrigin(buffer, bytes, view, at, length, isOut ? origin : null);
      batch.addEncoded(kind, buffer.bytes, buffer.view, 0, buffer.length, asker, sequence);
    });
    const entry = batch.seal({ ...emptyHeader(), timeMs: 5, seed1: 7, seed2: 9 });
    const [leader, follower] = [newApplier(), newApplier()];
    leader.apply(1, 1, entry, batch);
    follower.apply(1, 1, entry, null);
    const counts = { a: 0, b: 0 };
    const expected: string[] = [];
    for (let sequence = 0; sequence < 40; sequence++) {
      const isSecond = sequence >= 15 && sequence < 20;
      const count = isSecond ? expected[sequence - 5]! : ++counts[sequence % 3 === 0 ? "a" : "b"];
      expected.push(isSecond ? String(count) : `:${count}\r\n`);
    }
    expect(target.writer.take().toString()).toBe(expected.join(""));
    expect(target.together).toBe(30);
    expect(leader.keyspace.digest(true)).toBe(follower.keyspace.digest(true));
    expect(leader.sessions.encode()).toEqual(follower.sessions.encode());
  });

  test("rejects an entry that ends before its last operation", () => {
    const batch = new Batch();
    const set = appliedCommands.byName("set")!;
    for (const key of ["a", "b"]) {
      batch.add(LOGGED, set.id, 0, argsOf(["set", key, "1"]), new Target(), 0);
    }
    const entry = batch.seal({ ...emptyHeader(), timeMs: 5, seed1: 7, seed2: 9 });
    const end = entry.length;
    for (const length of [end - 1, end - 12, end - 18, end - 22, end - 23]) {
      expect(() => newApplier().apply(1, 1, entry.slice(0, length), null)).toThrow("corrupt");
    }
  });

  test("rejects an operation with too few arguments for its command", () => {
    const batch = new Batch();
    batch.add(LOGGED, appliedCommands.byName("set")!.id, 0, argsOf(["set", "a"]), new Target(), 0);
    const entry = batch.seal({ ...emptyHeader(), timeMs: 5, seed1: 7, seed2: 9 });
    expect(() => newApplier().apply(1, 1, entry, null)).toThrow("does not support");
  });
});
