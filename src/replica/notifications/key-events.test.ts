// Tests the keyspace notifications of internal commands, and of commands that are newer than the
// redis-server in test/differential.
import { describe, expect, onTestFinished, test } from "vitest";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import {
  evictKeysCommand,
  VERSION_BYTES,
  writeVersion,
} from "../../commands/internal/evict-keys.ts";
import { expireKeysCommand } from "../../commands/internal/expire-keys.ts";
import { dataCommands } from "../../commands/table.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { lettersOf, parseClasses } from "./event-classes.ts";
import { KeyEvents } from "./key-events.ts";

/** The writes that produce no event, as in Redis. */
const SILENT = [
  "flushall",
  "flushdb",
  "pfdebug",
  "swapdb",
  "xack",
  "xcfgset",
  "xidmpforget",
  "xidmprecord",
  "xnack",
];

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

function start(classes = "AKEn"): { tester: CommandTester; takeEvents: () => string } {
  const tester = new CommandTester();
  const events = new KeyEvents(new SimWorld(1).host("node").start().scheduler, () => {});
  events.classes = parseClasses(classes)!;
  tester.context.observer = events;
  const takeEvents = (): string =>
    events
      .take()
      .map(({ name, key, fields }) => `${name}=${[key, ...fields].map(textOf).join(":")}`)
      .join(" ");
  return { tester, takeEvents };
}

test("every write command has an event, except the silent ones", () => {
  const silent = dataCommands.filter(
    ({ events, flags }) => flags.includes("write") && typeof events !== "object",
  );
  expect(silent.map(({ name }) => name).toSorted()).toEqual(SILENT);
});

test("the last occurrence of a destination option wins", () => {
  const { tester, takeEvents } = start();
  tester.run("geoadd", "g", 13, 52, "a");
  takeEvents();
  tester.run("georadius", "g", 13, 52, 1, "km", "store", "store", "storedist", "last");
  expect(takeEvents()).toBe("new=last georadiusstore=last");
  const events = tester.context.observer as KeyEvents;
  tester.run("copy", "g", "c", "db", 1, "db", 2);
  expect(events.take().map(({ database }) => database)).toEqual([2, 2]);
});

test("a value that looks like an expiration option causes no expire event", () => {
  const { tester, takeEvents } = start();
  tester.run("msetex", 2, "a", 1, "b", "EX", "EX", 100);
  takeEvents();
  tester.run("msetex", 2, "a", 1, "b", "EX", "KEEPTTL");
  tester.run("set", "b", 2, "IFEQ", "EX", "KEEPTTL");
  expect(takeEvents()).toBe("set=a set=b set=b");
});

test("JSON.DEL reports a key that it removes, and JSON.MSET only keys that it writes", () => {
  const { tester, takeEvents } = start();
  tester.run("json.mset", "a", "$", '{"n":1,"m":2}', "b", "$", "{}");
  expect(takeEvents()).toBe("new=a json.mset=a new=b json.mset=b");
  tester.run("json.mset", "b", "$.x.y", 1, "a", "$.n", 2, "a", "$.*", 3);
  expect(takeEvents()).toBe("json.mset=a");
  tester.run("json.del", "a", "$.n");
  expect(takeEvents()).toBe("json.del=a");
  tester.run("json.del", "a", "$.m");
  expect(takeEvents()).toBe("json.del=a del=a");
});

test("newer commands emit their events", () => {
  const { tester, takeEvents } = start();
  const steps: readonly (readonly [string, string])[] = [
    ["msetex 2 a 1 b 2 EX 5", "new=a set=a expire=a new=b set=b expire=b"],
    ["increx a BYINT 3", "incrby=a"],
    ["increx a BYFLOAT 0.5 EX 10", "incrbyfloat=a expire=a"],
    ["delex b IFEQ 3", ""],
    ["delex b IFEQ 2", "del=b"],
    ["hsetex h FIELDS 2 f 1 g 2", "new=h hset=h"],
    ["hsetex h EX 10 FIELDS 1 i 3", "hset=h hexpire=h"],
    ["hexpire h 10 FIELDS 1 f", "hexpire=h"],
    ["hexpire h 10 FIELDS 1 none", ""],
    ["hpersist h FIELDS 1 f", "hpersist=h"],
    ["hpersist h FIELDS 1 f", ""],
    ["hgetex h FIELDS 1 f", ""],
    ["hgetex h EX 10 FIELDS 1 f", "hexpire=h"],
    ["hgetex h PERSIST FIELDS 1 f", "hpersist=h"],
    ["hpexpireat h 1 FIELDS 1 f", "hdel=h"],
    ["hgetdel h FIELDS 1 none", ""],
    ["hgetdel h FIELDS 2 g i", "hdel=h del=h"],
    ["xadd x 1-1 a 1", "new=x xadd=x"],
    ["xgroup CREATE x g 0", "xgroup-create=x"],
    ["xreadgroup GROUP g c STREAMS x >", "xgroup-createconsumer=x"],
    ["xreadgroup GROUP g c STREAMS x >", ""],
    ["xackdel x g IDS 1 1-1", "xdel=x"],
    ["xadd x 2-1 a 1", "xadd=x"],
    ["xreadgroup GROUP g c STREAMS x >", ""],
    ["xnack x g FAIL IDS 1 2-1", ""],
    ["xnack x g FATAL IDS 1 2-1 TRIES 1 DEADLETTER dead", "new=dead xadd=dead xdel=x"],
    ["xdelex x IDS 1 1-1", ""],
  ];
  for (const [line, events] of steps) {
    const [name, ...words] = line.split(" ");
    tester.run(name!, ...words);
    expect(`${line}: ${takeEvents()}`).toBe(`${line}: ${events}`);
  }
});

describe("an expired key", () => {
  test("is reported when it is removed or overwritten", () => {
    const { tester, takeEvents } = start();
    for (const key of ["a", "b", "c"]) tester.run("set", key, 1, "PX", 5);
    tester.run("set", "stays", 1);
    takeEvents();
    tester.advance(10);
    tester.run("set", "a", 2);
    expect(takeEvents()).toBe("expired=a new=a set=a");
    tester.run("del", "b");
    expect(takeEvents()).toBe("expired=b");
    tester.apply(expireKeysCommand, ["a", "b", "c", "stays"]);
    expect(takeEvents()).toBe("expired=c");
  });

  test("can result from the expiration of all its fields", () => {
    const { tester, takeEvents } = start();
    tester.run("hset", "h", "f", 1, "g", 1);
    tester.run("hpexpire", "h", 5, "FIELDS", 1, "f");
    takeEvents();
    tester.advance(10);
    tester.apply(expireKeysCommand, ["h"]);
    expect(takeEvents()).toBe("hexpired=h");
    tester.run("hpexpire", "h", 5, "FIELDS", 1, "g");
    takeEvents();
    tester.advance(10);
    tester.apply(expireKeysCommand, ["h"]);
    expect(takeEvents()).toBe("hexpired=h del=h");
  });
});

describe("expired fields", () => {
  function expire(...lives: readonly number[]): ReturnType<typeof start> {
    const { tester, takeEvents } = start("ASnoc");
    for (const key of ["h", "i"]) {
      for (const [place, ms] of lives.entries()) {
        tester.run("hsetex", key, "PX", ms, "FIELDS", 1, `f${place}`, 1);
      }
    }
    takeEvents();
    tester.advance(10);
    return { tester, takeEvents };
  }

  test("are listed when the leader removes them", () => {
    const { tester, takeEvents } = expire(5, 15, 5);
    tester.apply(expireKeysCommand, ["h", "none", "i"]);
    expect(takeEvents()).toBe("hexpired=h:f0:f2 hexpired=i:f0:f2");
    tester.advance(10);
    tester.apply(expireKeysCommand, ["h"]);
    expect(takeEvents()).toBe("hexpired=h:f1 del=h");
  });

  test("are listed when a write replaces them", () => {
    const { tester, takeEvents } = expire(5, 15, 5);
    tester.run("hdel", "h", "f0");
    expect(takeEvents()).toBe("");
    tester.run("hset", "h", "f0", 2, "f1", 2);
    expect(takeEvents()).toBe("hexpired=h:f0 hset=h:f0:f1");
    tester.advance(10);
    tester.run("set", "i", 1);
    expect(takeEvents()).toBe("hexpired=i:f0:f1:f2 del=i new=i set=i");
  });

  test("are split across several events if there are many", () => {
    changeLimits({ expiredFieldsBytesMax: 4 });
    onTestFinished(() => changeLimits({}));
    const { tester, takeEvents } = expire(5, 5, 5);
    tester.run("hincrby", "h", "f1", 1);
    expect(takeEvents()).toBe("hexpired=h:f0:f1 hexpired=h:f2 del=h new=h hincrby=h:f1");
  });
});

test("an evicted key is reported", () => {
  const { tester, takeEvents } = start();
  tester.run("set", "a", 1);
  tester.run("set", "b", 1);
  takeEvents();
  const version = new Uint8Array(VERSION_BYTES);
  writeVersion(new DataView(version.buffer), 0, 1, 0);
  tester.apply(evictKeysCommand, ["a", version, "b", version]);
  expect(takeEvents()).toBe("evicted=a");
});

test("event classes are parsed and formatted as in Redis", () => {
  const pairs = { KEA: "AKE", g$lshzxetdK: "AK", KEgm: "gKEm", "": "", Enx: "xnE", VScoh: "hocSV" };
  for (const [given, shown] of Object.entries(pairs)) {
    expect(lettersOf(parseClasses(given)!)).toBe(shown);
  }
  expect(parseClasses("KEy")).toBe(null);
});

/** Arguments that are meaningful to some command, to be used at random positions. */
const WORDS = [
  ..."a b c 0 1 2 -1 99 1.5 x * > STORE DB EX PERSIST STREAMS GROUP g LEFT RIGHT MIN FIELDS".split(
    " ",
  ),
  ..."KEEPTTL NX XX GET INCR COUNT REPLACE BEFORE 1-1 2-1 MAXLEN FROMLONLAT BYRADIUS km".split(" "),
  "",
];

test("observing commands changes no reply and no data, whatever the arguments", () => {
  const [{ tester: watched, takeEvents }, plain] = [start("AKEnocS"), new CommandTester()];
  const random = new SimRandom(1);
  const commands = dataCommands.filter(({ events }) => typeof events === "object");
  let told = 0;
  for (let count = 0; count < 15_000; count++) {
    const command = commands[random.uint32() % commands.length]!;
    const least = Math.abs(command.arity) - 1;
    const more = command.arity < 0 ? random.uint32() % 6 : 0;
    const words = Array.from(
      { length: least + more },
      (_, index) => WORDS[random.uint32() % (index === 0 ? 3 : WORDS.length)]!,
    );
    const replies = [watched, plain].map((tester) => tester.apply(command, words));
    expect(replies[0]).toEqual(replies[1]);
    if (takeEvents() !== "") told++;
    if (count % 50 === 0) for (const tester of [watched, plain]) tester.run("flushall");
  }
  expect(told).toBeGreaterThan(500);
  expect(watched.keyspace.digest(true)).toBe(plain.keyspace.digest(true));
});
