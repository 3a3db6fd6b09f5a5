// Tests what the rules cost, and the cases that random calls rarely reach.
import { afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { latin1 } from "../../../base/bytes.ts";
import { changeLimits, limits } from "../../../base/limits/limits.ts";
import { slotOfKey } from "../../../base/slot.ts";
import { callOf, RuleTester } from "./testing/rule-tester.ts";

const TAG_SLOTS = ["a", "b"].map((tag) => slotOfKey(Buffer.from(tag)));
/** The hash tags `{a}` and `{b}` have a shard each, and a third shard has the other keys. */
const newTester = (): RuleTester => new RuleTester(3, (slot) => TAG_SLOTS.indexOf(slot) + 1);
const many = (count: number, make: (n: number) => string, separator = " "): string =>
  Array.from({ length: count }, (_, n) => make(n + 1)).join(separator);

afterEach(() => changeLimits({}));

describe("with large values", () => {
  const tester = newTester();
  const long = "x".repeat(10_000);
  beforeAll(() => {
    for (const tag of ["{a}", "{b}"]) {
      tester.run(`rpush ${tag}l 1 2 3 4 5 ${long} 1 2 3
        sadd ${tag}s 1 2 3 ${long}
        zadd ${tag}z 1 1 2 2 3 3 4 ${long}
        geoadd ${tag}g 1 1 near 50 50 ${long}
        hset ${tag}h1 f 1 g ${long}
        json.set ${tag}j . {"n":1,"s":"${long}"}
        ${many(4, (n) => `xadd ${tag}x ${n} f ${n < 4 ? n : long}`, "\n")}
        xgroup create ${tag}x g 0`);
    }
    tester.run("sadd few 2 9");
  });

  test.each(
    `mget {a}l {b}l, exists {a}l big, del {a}no big, mset {a}k 1 big 2, msetnx {a}no 1 big 2
json.mget {a}j {b}j .n, json.mset {a}j .n 2 {b}j .n 3, brpop no {a}l {b}l 0, zmpop 2 {a}z {b}z min
lmove {a}l {b}l left right, lmovem {a}l {b}l left left count 2 bulk, smove {a}s {b}s 1
xread count 1 streams {a}x {b}x 0 0, xreadgroup group g c count 2 streams {a}x {b}x > >
xnack {a}x g fatal ids 1 1 force tries 1 deadletter {b}x, zrangestore big {a}z 0 0
xreadgroup group g c count 1 claim 0 tries 1 deadletter {b}x streams {a}x >
georadius {a}g 1 1 9 km store big, sort {b}s alpha limit 0 2 get {a}h*->f store big
sinter {a}s few {b}s, sdiffstore big few {a}s, zinterstore big 2 {b}z few, copy {a}l big
renamenx {a}l big, sunionstore big {a}no few, sdiffstore big {a}s {a}s`.split(/, |\n/u),
  )("%s does not transfer them", (line) => {
    tester.run(`set big ${long}`);
    expect(tester.run(line)).not.toMatch(/^-/u);
    expect(tester.divided).toContain(line.split(" ")[0]);
    expect(tester.transferredBytes).toBeLessThan(600);
  });

  test.each([
    "rename {a}l new",
    "sunion {a}s few",
    "sinter {a}s {b}s",
    "sort {a}l alpha store new",
  ])("%s aborts above the limit", (line) => {
    changeLimits({ txnPrepareBytesMax: 4_000 });
    tester.probe(callOf(line));
    expect([tester.isAborted, tester.writes]).toEqual([true, []]);
  });

  test("SORT with a pattern stores a result above the limit, and fetches a value once", () => {
    changeLimits({ txnPrepareBytesMax: 4_000 });
    tester.run("rpush ids 2 1 1 2 1");
    tester.run("sort ids by nosort get {a}h*->g");
    expect(tester.transferredBytes).toBeLessThan(2 * long.length);
    expect(tester.run("sort ids get {a}h*->g store sorted")).toBe(":5\r\n");
    tester.compareData();
  });

  test("other errors take precedence over the limit", () => {
    changeLimits({ txnPrepareBytesMax: 4_000 });
    expect(tester.run("sunion {a}s {b}l")).toMatch(/^-WRONGTYPE/u);
    expect(tester.run("zunion 2 {a}z {b}z what")).toMatch(/^-ERR syntax/u);
  });

  test.each(["blpop {a}no no 0", "rpoplpush no {a}l", "smove {a}s {b}s no", "msetnx no 1 {a}l 2"])(
    "%s leaves no writes",
    (line) => {
      tester.run(line);
      expect(tester.writes).toEqual([]);
    },
  );
});

test("an intersection adds scores in the order of the real sizes of its sources", () => {
  changeLimits({ eagerGatherBytesMax: 1 });
  const reply = newTester().run(`zadd few 1 m
    zadd {a}z -1e16 m ${many(9, (n) => `0 ${n}`)}
    zadd {b}z 1e16 m ${many(8, (n) => `0 ${n}`)}
    zadd z 3 m ${many(20, (n) => `0 ${n}`)}
    zinter 4 z {a}z {b}z few withscores`);
  expect(reply).toBe("*2\r\n$1\r\nm\r\n$1\r\n3\r\n");
});

test("entries stay pending when the dead-letter stream runs out of IDs", () => {
  const tester = newTester();
  const [ms, sequence] = tester.run("xadd dead delay 50 * f v").split("\r\n")[1]!.split("-");
  const reply = tester.run(`xadd dead ${ms}-${BigInt(sequence!) - 3n} f v
    ${many(4, (n) => `xadd {a}x ${n} f v`, "\n")}
    xgroup create {a}x g 0
    xreadgroup group g c streams {a}x >
    xnack {a}x g fatal ids 4 1 2 3 4 tries 1 deadletter dead
    xlen {a}x`);
  expect(reply).toBe(":2\r\n");
  expect(tester.run("xnack {a}x g fatal ids 1 4 tries 1 deadletter dead")).toMatch(
    /^-ERR No ID is available/u,
  );
  tester.compareData();
});

test("JSON.MSET checks the path of a repeated key after the other keys", () => {
  const tester = newTester();
  tester.run("json.set {a}j . {}");
  const line = "json.mset {a}j .n 1 {a}j [?(@==9)] 2 {b}none .x.y 3";
  expect(tester.run(line)).toMatch(/^-ERR new objects must be created at the root/u);
});

test("JSON.MSET reports a wrong type before an earlier document that becomes too deep", () => {
  const tester = newTester();
  const deep = "[".repeat(limits.jsonDepthMax) + "]".repeat(limits.jsonDepthMax);
  expect(tester.run(`set s v\njson.set {a}j . {}\njson.set {a}j .a ${deep}`)).toMatch(
    /^-ERR recursion limit/u,
  );
  expect(tester.run(`json.mset {a}j .a ${deep} s . 1`)).toMatch(/^-WRONGTYPE/u);
});

test("JSON.MSET reports the error of one shard for each pair of faults", () => {
  changeLimits({ jsonBytesMax: 1_000, jsonDepthMax: 4 });
  const tester = newTester();
  tester.run("json.set {a}j . {}\njson.set {b}j . {}\nset {a}s v\nset {b}s v");
  const faults = [
    ["#j .n 1", "#s . 1"],
    ["#j .n 1", "#j . {"],
    ["#j .n 1", "#j $[ 1"],
    ["#j [5] 1", "#j .n 1"],
    ["#j .n 1", "#none .n 1"],
    ["#j .n 1", "#j [?(@==9)] 2"],
    ["#new . []", "#new [5] 1"],
    ["#j .a [[[[]]]]", "#j .n 1"],
    [`#j .a "${"x".repeat(1_000)}"`, "#j .n 1"],
  ];
  for (const left of faults) {
    for (const right of faults) {
      const [first, last] = left.map((triple) => triple.replace("#", "{a}"));
      const other = right.join(" ").replaceAll("#", "{b}");
      expect(tester.run(`json.mset ${first} ${last} ${other}`)).toMatch(/^-/u);
      expect(tester.run(`json.mset ${first} ${other} ${last}`)).toMatch(/^-/u);
    }
  }
  tester.compareData();
});

test("choosing the error of a large JSON.MSET sends its valid values only once more", () => {
  const tester = newTester();
  const valid = many(100, (n) => `{a}${n} . "${"x".repeat(999)}" {b}${n} . 1`);
  expect(tester.run(`json.mset ${valid} {b}none .n 1 {a}j . {`)).toMatch(/at the root/u);
  expect(tester.transferredBytes).toBeLessThan(2.1 * valid.length);
});

test("the work limit applies", () => {
  const tester = newTester();
  tester.run("rpush l 1 2 3\nsadd s 1 2 3");
  tester.workMax = 2;
  for (const line of ["lmovem l {a}l left left count 3 obo", "sunion s {a}s"])
    expect(tester.run(line)).toMatch(/^-ERR .*'command-work-max'/u);
});

test("the work on gathered values is counted, and announced if it is long", () => {
  changeLimits({ longWorkElements: 5 });
  const tester = newTester();
  tester.run("sadd s 1 2 3\nsunion s {a}s");
  expect([tester.work, tester.hasAnnounced]).toEqual([3, false]);
  tester.run("sadd {a}s 4 5\nsunion s {a}s\nsort s by w*");
  expect([tester.work, tester.hasAnnounced]).toEqual([8, true]);
});

test("SCAN returns the pages of one shard", () => {
  const tester = new RuleTester(3);
  tester.run(`mset ${many(60, (n) => `{${n % 20}}${"k".repeat(n % 7 ? 1 : 1500)}${n} v`)}`);
  for (const options of ["count 4", "match *1 count 5", "type list", "withtype count 4"]) {
    let [cursor, pages] = ["0", 0];
    do cursor = tester.run(`scan ${cursor} ${options}`).split("\r\n")[2]!;
    while (++pages < 99 && cursor !== "0");
    expect([cursor, pages > 5]).toEqual(["0", true]);
  }
});

test("RANDOMKEY returns the live keys of all shards", () => {
  const tester = newTester();
  expect(tester.compare(callOf("randomkey", 3))).toBe("_\r\n");
  tester.run("mset a 1 b 2\nset c 3 px 1");
  tester.reference.timeMs += 5;
  const keys = new Set(Array.from({ length: 9 }, () => latin1(tester.probe(callOf("randomkey")))));
  expect(keys).toEqual(new Set(["$1\r\na\r\n", "$1\r\nb\r\n"]));
});

test.each([2, 3])("a second read of a stream can remove an entry of the first (RESP%i)", (resp) => {
  for (const first of [">", "0"]) {
    const tester = newTester();
    tester.run(`${many(3, (n) => `xadd {a}x ${n} f v`, "\n")}
      xgroup create {a}x g 0
      xreadgroup group g c count 1 streams {a}x >`);
    const line = `xreadgroup group g c claim 0 tries 2 deadletter d streams {a}x {a}x ${first} >`;
    expect(tester.compare(callOf(line, resp))).toMatch(/1-0\r\n(\*-1|_)\r\n/u);
    tester.compareData();
  }
});

test("SORT stores pattern values that do not fit one reply", () => {
  const tester = newTester();
  tester.run(`rpush ids ${many(6, String)} 1 9 6`);
  tester.run(`mset ${many(6, (n) => `{a}${n} ${`${n}`.repeat(1_000)}`)}`);
  changeLimits({ txnEvaluationBytesMax: 1_500 });
  const call = vi.spyOn(tester, "call");
  expect(tester.run("sort ids by nosort get {a}* store sorted")).toBe(":9\r\n");
  const sizes = call.mock.results.map(({ value }) => (value as Uint8Array).length);
  expect(Math.floor(Math.max(...sizes) / 1_000)).toBe(2);
  tester.compareData();
});
