// Tests the exact changes that individual writes record, and their encoding.
import { afterEach, beforeAll, describe, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { slotOf } from "../../base/slot.ts";
import { viewOf } from "../../base/bytes.ts";
import { TxnHarness } from "../../cluster/transactions/testing/txn-harness.ts";
import type { DataCommand } from "../../commands/command.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { replicateArguments, replicateCommand } from "../../commands/internal/standby-changes.ts";
import { dataCommands } from "../../commands/table.ts";
import { argsOf, encodeStep } from "../../commands/testing/command-tester.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import {
  type RecordedChange,
  ChangeWriter,
  EVENT,
  EVENTS,
  NO_KEY,
  ONLY_KEY,
} from "./change-format.ts";
import { ChangeRecorder } from "./change-recorder.ts";
import { ruleOf } from "./change-rules.ts";
import { DirectKeyspace, record, takeChanges, textOf } from "./testing/mirror.ts";
import { operation } from "./testing/write-mix.ts";
import { writeCopy } from "./whole-value.ts";

beforeAll(loadScripts);
afterEach(() => changeLimits({}));

function shown({ event, database, key, command }: RecordedChange): string {
  const words = command?.map(textOf) ?? [`(${textOf(key!)})`];
  if (words[0] === "RESTORE") words[3] = "...";
  return `${event}${database === 0 ? "" : ` in ${database}`}: ${words.join(" ")}`;
}

/** Creates a shard that records its changes, and whose clock starts at 1000. */
function recorded(): {
  shard: ShardTester;
  recordedChanges: string[];
  run: (lines: string) => string[];
} {
  const [shard, recordedChanges]: [ShardTester, string[]] = [new ShardTester(1), []];
  shard.timeMs = 1000;
  record(shard, (changes) => recordedChanges.push(...changes.map(shown)));
  /** Runs the commands, and returns the changes of the last one. A number advances the clock. */
  const run = (lines: string): string[] => {
    for (const [name = "", ...words] of lines.split("; ").map((line) => line.split(" "))) {
      recordedChanges.length = 0;
      if (Number(name) > 0) shard.timeMs += Number(name);
      else shard.run(0, name === "xgroup" ? `xgroup|${words[0]}` : name, ...words);
    }
    return [...recordedChanges];
  };
  return { shard, recordedChanges, run };
}

const GROUP = "xadd x 1-1 f v; xadd x 1-2 f v; xgroup create x g 0";
const READ = `${GROUP}; xreadgroup group g c streams x >`;
const SHARED = `${READ}; xgroup create x h 0; xreadgroup group h c count 1 streams x >`;
const FIELDS = "hset h a 1 b 2 c 3; hpexpire h 5 fields 2 b a";

test.each<[string, ...string[]]>([
  ["set k v nx get ex 2", "set: SET k v PXAT 3000"],
  ["set k v; set k w pxat 5", "del: DEL k"],
  ["set k v px 5; 5; set k w", "expired: DEL k", "set: SET k w"],
  ["set k v px 5; 5; lpush k a", "expired: DEL k", "lpush: LPUSH k a"],
  ['json.set j $ {"a":1}; json.del j $.a', "del: DEL j"],
  ["json.set j $ {}; json.mset j $.a 1 j $.a 2 j $.x.y 3", "json.mset: JSON.SET j $.a 1"],
  [
    "json.set j $ [1,2]; json.mset j $[0] 2 j $[?(@==2)] 3",
    "json.mset: RESTORE j 0 ... REPLACE ABSTTL",
  ],
  ["set k v px 5; 5; del k", "expired: DEL k"],
  ["set k v px 5; 5; kvorum.expire-keys k other", "expired: DEL k"],
  ["set k 41 px 5; incr k", "incrby: SET k 42 KEEPTTL"],
  ["set k v; expire k 2", "expire: PEXPIREAT k 3000"],
  ["set k v; expire k 0", "del: DEL k"],
  ["set k v px 5; rename k n", "rename_from: DEL k", "rename_to: SET n v PXAT 1005"],
  ["sadd k a; move k 3", "move_from: DEL k", "move_to in 3: RESTORE k 0 ... REPLACE ABSTTL"],
  ["set k v; copy k n db 1 db 2", "copy_to in 2: SET n v"],
  ["set k v; sinterstore k none", "del: DEL k"],
  ["rpush l a; blpop none l 0", "lpop: LPOP l", "del: DEL l"],
  ["rpush l a b c; lmpop 2 none l right count 2", "rpop: RPOP l 2"],
  ["rpush l a; lmove l m left right", "rpush: RPUSH m a", "lpop: LPOP l", "del: DEL l"],
  ["sadd s a; spop s", "spop: SREM s a", "del: DEL s"],
  ["sadd s a b; sadd t a; smove s t a", "srem: SREM s a"],
  ["zadd z 1 a; zadd z gt incr 0.5 a", "zincr: ZADD z 1.5 a"],
  [`${FIELDS}; hincrby h a 1`, "hincrby: HSET h a 2", "hexpire: HPEXPIREAT h 1005 FIELDS 1 a"],
  [`${FIELDS}; hexpire h 1 nx fields 3 a c d`, "hexpire: HPEXPIREAT h 2000 FIELDS 1 c"],
  [`${FIELDS}; 5; hsetnx h b 7`, "hexpired: HDEL h b", "hset: HSET h b 7"],
  [`${FIELDS}; 5; kvorum.expire-keys h`, "hexpired: HDEL h a b"],
  [`${FIELDS}; hdel h c; 5; kvorum.expire-keys h`, "expired: DEL h"],
  [`${GROUP}; xadd x delay 5 * f v`, "xdelay: XADD x AT 1005 1005-1000000 f v"],
  [
    "xadd x delay 5 * f v; xadd x delay 4 * g w; 5; kvorum.release-entries x 1005 9999",
    "xadd: XADD x 1004-2000000 g w",
    "xadd: XADD x 1005-1000000 f v",
  ],
  [`${GROUP}; xadd x maxlen ~ 2 * f v`, "xadd: XADD x 1000-0 f v", "xtrim: XTRIM x MAXLEN 2"],
  [
    READ,
    "xgroup-createconsumer: XGROUP CREATECONSUMER x g c",
    "xclaim: XCLAIM x g c 0 1-1 1-2 TIME 1000 RETRYCOUNT 1 FORCE JUSTID",
    "xgroup-setid: XGROUP SETID x g 1-2 ENTRIESREAD 2",
  ],
  [
    `${READ}; xdel x 1-1; 9; xautoclaim x g c 5 0`,
    "xclaim: XCLAIM x g c 0 1-2 TIME 1009 RETRYCOUNT 2 FORCE JUSTID",
    "xack: XACK x g 1-1",
  ],
  [`${SHARED}; xdelex x ids 2 1-1 9-9`, "xdel: XDEL x 1-1"],
  [
    `${SHARED}; xdelex x delref ids 2 1-2 1-1`,
    "xack: XACK x g 1-2 1-1",
    "xack: XACK x h 1-1",
    "xdel: XDEL x 1-2 1-1",
  ],
  [`${SHARED}; xdel x 1-2; xdelex x delref ids 1 1-2`, "xack: XACK x g 1-2"],
  [`${SHARED}; xackdel x h ids 2 1-1 1-2`, "xack: XACK x h 1-1", "xdel: XDEL x 1-1"],
  [`${SHARED}; xackdel x g acked ids 1 1-1`, "xack: XACK x g 1-1"],
  [`${SHARED}; xdelex x acked ids 1 1-1`],
  ["set k v; flushall async", "flushall: FLUSHALL"],
  ["set k v; swapdb 2 0", "swapdb in 2: SWAPDB 2 0"],
  // Writes that fail or change nothing record no changes.
  [`${READ}; xreadgroup group g c streams x >`],
  ["set k v; set k w nx"],
  ["set k v; incr k"],
  ["sadd s a; sadd s a"],
  ["del k"],
  ["flushdb"],
  ["set k v; flushdb nonsense"],
  ["set k v; swapdb 0 16"],
])("%s", (lines, ...changes) => {
  expect(recorded().run(lines)).toEqual(changes);
});

test("the feed and key copies preserve producers, retry delays and delayed entries", () => {
  const [shard, mirror] = [new ShardTester(1), new DirectKeyspace()];
  shard.timeMs = 1000;
  record(shard, (changes) => mirror.replay(shard.timeMs, changes));
  const run = (line: string): unknown => {
    const [name = "", ...words] = line.split(" ");
    return shard.run(0, name === "xgroup" ? `xgroup|${words[0]}` : name, ...words);
  };
  const source = new DirectKeyspace(shard.leader.keyspace);
  const send = (key: string): unknown[] =>
    ["a", "b delay 50", "c delay 900"].map((job) => run(`xadd ${key} idmp p ${job} * f v`));
  const ids = send("x");
  run("xgroup create x g 0");
  run("xreadgroup group g c streams x >");
  run("xnack x g fail ids 1 1000-0 delay 70");
  run("copy x copied");
  const payload = source.run(1000, 0, "dump", "x") as string;
  shard.run(0, "restore", "restored", "0", Buffer.from(payload, "latin1"));
  const keys = ["x", "copied", "restored"];
  for (const [timeMs, id] of [
    [1050, "1050-1000000"],
    [1070, "1000-0"],
    [1900, "1900-2000000"],
  ] as const) {
    shard.timeMs = timeMs;
    for (const key of keys) {
      expect(send(key)).toEqual(ids);
      run(`kvorum.release-entries ${key} ${timeMs} 100000`);
      const read = run(`xreadgroup group g c claim 1000 streams ${key} >`);
      expect(JSON.stringify(read).match(/\d+-\d+/gu)).toEqual([id]);
    }
    const described = source.describe(timeMs).toSorted();
    expect(mirror.describe(timeMs).toSorted()).toEqual(described);
    expect(new Set(described.map((line) => line.slice(line.indexOf("[")))).size).toBe(1);
  }
});

test("records the writes of a script once, and not the storage of idempotency tokens", () => {
  const { shard, recordedChanges } = recorded();
  shard.run(0, "kvorum.script", "", "", "redis.call('incr', KEYS[1])", 1, "k");
  shard.run(0, "kvorum.once", "token", encodeStep(["incr", "k"]));
  shard.run(0, "kvorum.once", "token", encodeStep(["incr", "k"]));
  shard.timeMs += 3_600_000;
  shard.run(16, "kvorum.expire-keys", "token");
  expect(recordedChanges).toEqual(["incrby: SET k 1 KEEPTTL", "incrby: SET k 2 KEEPTTL"]);
});

test("a standby cluster records an expiration time in the past as it stores it", () => {
  const { shard, recordedChanges, run } = recorded();
  run("hset h a 1");
  const late = encodeStep(["hpexpireat", "h", 5, "fields", 1, "a"]);
  shard.apply(replicateCommand, replicateArguments([{ number: 1, slot: 0, operation: late }]));
  expect(recordedChanges.slice(1)).toEqual(["hexpire: HPEXPIREAT h 5 FIELDS 1 a"]);
});

test("splits many randomly popped members into several changes", () => {
  const members = Array.from({ length: 1100 }, (_, member) => member).join(" ");
  const recordedChanges = recorded().run(`sadd s ${members}; spop s 1030`);
  expect(recordedChanges.map((line) => line.split(" ").length - 3)).toEqual([1024, 6]);
});

test("records a flush as one change, even if it removes its keys one by one", () => {
  const { shard, recordedChanges } = recorded();
  const round = [operation("set", "k", "v"), operation("flushdb")];
  shard.applyAll(Array.from({ length: 260 }, () => round).flat());
  expect(new Set(recordedChanges)).toEqual(new Set(["set: SET k v", "flushdb: FLUSHDB"]));
});

describe("whole values", () => {
  const LONG = "x".repeat(101);

  test.each([`set k ${LONG}`, `rpush k ${LONG}`, `hset k a ${LONG} b 1`, `xadd k * f ${LONG}`])(
    "records only the key above the size limit: %#",
    (line) => {
      changeLimits({ changeValueBytesMax: 100 });
      const { run } = recorded();
      expect(run(line)[0]).toContain(LONG);
      expect(run("copy k n")).toEqual(["copy_to: (n)"]);
      expect(run("sadd s a; copy s t")).toEqual(["copy_to: RESTORE t 0 ... REPLACE ABSTTL"]);
    },
  );

  test("share one size limit within an entry", () => {
    changeLimits({ changeValueBytesMax: 101 });
    const { shard, recordedChanges, run } = recorded();
    run(`set k ${LONG}; 1`);
    shard.applyAll(Array.from({ length: 10 }, (_, at) => operation("copy", "k", at)));
    expect(recordedChanges.slice(7)).toEqual([
      `copy_to: SET 7 ${LONG}`,
      "copy_to: (8)",
      "copy_to: (9)",
    ]);
    expect(run("copy k n")).toEqual([`copy_to: SET n ${LONG}`]);
  });

  test("a copy event has the version of the key, and recreates the key", () => {
    const { shard, run } = recorded();
    run(`set k v px 50; ${FIELDS}; pexpire h 70; move h 2; set gone v px 1; 1; del none`);
    const out = new ChangeWriter();
    for (const [database, key] of [
      [0, "k"],
      [2, "h"],
      [0, "gone"],
      [0, "none"],
    ] as const) {
      writeCopy(out, shard.leader.reading, database, Buffer.from(key));
    }
    const [changes, copy] = [takeChanges(out), new DirectKeyspace()];
    expect(changes.map(({ event, version }) => `${event} ${version}`)).toEqual([
      "copy 1.0",
      "copy 5.0",
    ]);
    copy.replay(1001, changes);
    expect(copy.describe(1001)).toEqual(new DirectKeyspace(shard.leader.keyspace).describe(1001));
  });
});

test("each shard records its own keys, and only the coordinator records databases", async () => {
  const [play, recordedChanges]: [TxnHarness, string[]] = [new TxnHarness(1), []];
  for (const shard of play.shards) {
    record(shard, (changes) =>
      recordedChanges.push(...changes.map((one) => `${shard.shard} ${shown(one)}`)),
    );
  }
  const coordinator = play.gateway(100);
  const [first = "", last = ""] = [1, 3].map((shard) =>
    "abcdefghijklmn"
      .split("")
      .find((key) => play.map.shardOf(slotOf(viewOf(Buffer.from(key)), 0, 1)) === shard),
  );
  const run = async (name: string, ...words: (string | Uint8Array)[]): Promise<string[]> => {
    const sent = play.client(coordinator, name, words);
    await play.settle();
    await sent;
    return recordedChanges.splice(0);
  };
  expect(await run("mset", first, "1", last, "2")).toEqual([
    `3 set: SET ${last} 2`,
    `1 set: SET ${first} 1`,
  ]);
  expect(await run("rename", first, last)).toEqual([`3 set: SET ${last} 1`, `1 del: DEL ${first}`]);
  const steps = [["flushall"], ["sadd", first, "a"], ["swapdb", "0", "1"]].map(encodeStep);
  expect(await run("exec", "", ...steps)).toEqual([
    "3 flushall: FLUSHALL",
    "3 swapdb: SWAPDB 0 1",
    `1 restore in 1: RESTORE ${first} 0 ... REPLACE ABSTTL`,
  ]);
});

describe("commands without a rule", () => {
  const lacking = (commands: readonly DataCommand[]): string[] =>
    commands
      .filter((command) => command.flags.includes("write") && ruleOf(command) === null)
      .map(({ name }) => name.replace("kvorum.", ""));

  test("include no client write", () => expect(lacking(dataCommands)).toEqual([]));

  // These run other commands, have their keys recorded on arrival, or change no client key.
  test("are only these internal commands, which record nothing themselves", () => {
    const known = `exec expire-slots system-set once stamped-once store-token
      effects script script-pipeline scripted-exec
      scripted-once atomic-exec lock-slots import-slots release-slots
      abort-migration unlock-slots prepare-txn finalize-txn abort-txn clean-up-txns commit-txn
      lock-txn commit-parts run-part take-dead-letters add-dead-letters end-sessions
      rewind-clock split-shard end-shard abandon-shards entry-position follow transact
      query-txn-status export-slots evaluate`;
    expect(lacking(appliedCommands.all)).toEqual(known.split(/\s+/u));
  });
});

test("the rule wholeKeys records the whole values of the written keys", () => {
  const [out, source] = [new ChangeWriter(), new DirectKeyspace()];
  source.run(1, 0, "rpush", "l", "a");
  source.context.index++;
  source.context.beginWrite(0);
  const command: DataCommand = { ...appliedCommands.byName("rpoplpush")!, feed: "wholeKeys" };
  new ChangeRecorder(out).run(command, source.context, argsOf(["l", "m"]), new NullReplyWriter());
  expect(takeChanges(out).map(shown)).toEqual([
    "del: DEL l",
    "restore: RESTORE m 0 ... REPLACE ABSTTL",
  ]);
});

test.each([
  ["set", "k", "v"],
  ["incr", "k"],
])("a writer that has overflowed stops growing: %s", (name, ...words) => {
  const [out, { context }] = [new ChangeWriter(), new DirectKeyspace()];
  const { command, args } = operation(name, ...words);
  out.bytesMax = 60;
  const recorder = new ChangeRecorder(out);
  recorder.run(command, context, args, new NullReplyWriter());
  const { length } = out.buffer;
  expect(out.overflowed).toBe(false);
  recorder.run(command, context, args, new NullReplyWriter());
  expect([out.overflowed, out.buffer.length]).toEqual([true, length]);
});

describe("stored format", () => {
  test("changes match the golden bytes", () => {
    const out = new ChangeWriter();
    for (const [event, keyWord, ...words] of [
      [EVENT.del, 1, "DEL", "k"],
      [EVENT.flushdb, NO_KEY, "FLUSHDB"],
      [EVENT.restore, ONLY_KEY, "k"],
    ] as const) {
      out.begin(event, 3, keyWord, 0x0102_0304_0506, 0x0708);
      for (const word of words) out.text(word);
      out.end();
    }
    expect(out.buffer.bytes.toString("hex", 0, out.buffer.length)).toBe(
      [
        "1c000000 01 03 01 00 060504030201 0807 03000000 44454c 01000000 6b",
        "1b000000 05 03 00 00 060504030201 0807 07000000 464c5553484442",
        "15000000 04 03 ff 00 060504030201 0807 01000000 6b",
      ]
        .join("")
        .replaceAll(" ", ""),
    );
    const changes = takeChanges(out);
    expect(changes.map(shown)).toEqual([
      "del in 3: DEL k",
      "flushdb in 3: FLUSHDB",
      "restore in 3: (k)",
    ]);
    expect(changes[1]).toMatchObject({ key: null, version: "1108152157446.1800" });
  });

  test("events keep their numbers", () => {
    const known = `set del expired evicted restore flushdb flushall swapdb copy expire persist
      rename_from rename_to move_from move_to copy_to sortstore incrby incrbyfloat append setrange
      setbit pfadd lpush rpush lpop rpop lset linsert lrem ltrim hset hincrby hincrbyfloat hdel
      hexpire hpersist hexpired sadd srem spop sinterstore sunionstore sdiffstore zadd zincr zrem
      zremrangebyrank zremrangebyscore zremrangebylex zpopmin zpopmax zrangestore zunionstore
      zinterstore zdiffstore geosearchstore georadiusstore xadd xdel xtrim xsetid xgroup-create
      xgroup-setid xgroup-destroy xgroup-createconsumer xgroup-delconsumer xclaim xack
      xcfgset xidmprecord sexpire spersist sexpired zexpire zpersist zexpired xnack xdelay
      json.set json.mset json.merge json.del json.numincrby json.nummultby json.strappend
      json.toggle json.clear json.arrappend json.arrinsert json.arrpop json.arrtrim xidmpforget
      commit part`;
    expect(EVENTS).toEqual(known.split(/\s+/u));
  });
});
