// Tests options and replies that later releases of Redis and Valkey added, and how older log
// entries treat them.
import { beforeEach, expect, test } from "vitest";
import { SEMANTICS_OF } from "../base/features.ts";
import { CommandTester } from "./testing/command-tester.ts";
import { runLines } from "./testing/run-lines.ts";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

test("AGGREGATE COUNT adds up weights, not scores", () => {
  const lines = runLines(tester, [
    ["ZADD x 5 a", 1],
    ["ZADD y 7 a 1 b", 2],
    ["ZUNION 2 x y AGGREGATE COUNT WITHSCORES", ["b", "1", "a", "2"]],
    ["ZUNION 2 x y WEIGHTS 2 3 AGGREGATE COUNT WITHSCORES", ["b", "3", "a", "5"]],
    ["ZINTER 2 x y WEIGHTS 2 3 AGGREGATE COUNT WITHSCORES", ["a", "5"]],
    ["ZINTER 1 x AGGREGATE COUNT WITHSCORES", ["a", "1"]],
    ["ZUNIONSTORE z 2 x y AGGREGATE COUNT", 2],
    ["ZSCORE z a", "2"],
  ]);
  expect(lines).toEqual([]);
  tester.context.semantics = SEMANTICS_OF.hashInsertionOrder;
  expect(runLines(tester, [["ZUNIONSTORE z 2 x y AGGREGATE COUNT", "-ERR syntax error"]])).toEqual(
    [],
  );
});

test("NX and XX of HSETEX apply to the key", () => {
  const lines = runLines(tester, [
    ["HSETEX h NX XX FIELDS 1 a 1", "-ERR syntax error"],
    ["HSETEX h XX FIELDS 1 a 1", 0],
    ["HSETEX h NX FXX FIELDS 1 a 1", 0],
    ["EXISTS h", 0],
    ["HSETEX h FNX NX NX PX 5 FIELDS 1 a 1", 1],
    ["HSETEX h NX FIELDS 1 b 1", 0],
    ["HSETEX h XX FNX FIELDS 1 a 2", 0],
    ["HSETEX h XX FXX KEEPTTL FIELDS 1 a 3", 1],
    ["HMGET h a b", ["3", null]],
    ["SADDEX s NX MEMBERS 1 a", "-ERR unknown argument: NX"],
  ]);
  expect(lines).toEqual([]);
  tester.advance(10);
  const anew = runLines(tester, [
    ["HSETEX h XX FIELDS 1 a 1", 0],
    ["HSETEX h NX FIELDS 1 a 1", 1],
  ]);
  expect(anew).toEqual([]);
  tester.context.semantics = SEMANTICS_OF.hashInsertionOrder;
  expect(runLines(tester, [["HSETEX h XX FIELDS 1 a 1", "-ERR unknown argument: XX"]])).toEqual([]);
});

test("XDELEX accepts only one option for the pending entries of groups", () => {
  const entry = ["XADD s 1-1 f v", "1-1"] as const;
  const both = "XDELEX s KEEPREF DELREF IDS 1 1-1";
  expect(runLines(tester, [entry, [both, "-ERR syntax error"]])).toEqual([]);
  tester.context.semantics = SEMANTICS_OF.hashInsertionOrder;
  expect(runLines(tester, [[both, [1]]])).toEqual([]);
});

test("the groups of an empty stream have a lag of 0, regardless of their last IDs", () => {
  const lines = runLines(tester, [
    ["XADD s 1-1 f v", "1-1"],
    ["XDEL s 1-1", 1],
    ["XGROUP CREATE s g 5-0", "+OK"],
    ["XGROUP CREATE s h 0", "+OK"],
  ]);
  expect(lines).toEqual([]);
  expect(JSON.stringify(tester.run("xinfo", "GROUPS", "s")).match(/"lag",0/g)).toHaveLength(2);
});

test("SUNIONCARD and SDIFFCARD count unions and differences", () => {
  const lines = runLines(tester, [
    ["SADD a 1 2 3", 3],
    ["SADD b 3 4", 2],
    ["SUNIONCARD 3 a b none", 4],
    ["SUNIONCARD 2 a b APPROX LIMIT 3", 3],
    ["SDIFFCARD 2 a b", 2],
    ["SDIFFCARD 2 a b LIMIT 1", 1],
    ["SDIFFCARD 2 none a LIMIT 0", 0],
    ["SDIFFCARD 2 a b APPROX", "-ERR syntax error"],
    ["SUNIONCARD 3 a b", "-ERR Number of keys can't be greater than number of args"],
  ]);
  expect(lines).toEqual([]);
});

// The expected replies of the next two tests are those of Valkey 9.1.0.
test("supports Valkey's DELIFEQ, BITCOUNT without an end, and ZSCAN NOSCORES", () => {
  const lines = runLines(tester, [
    ["SET k foobar", "+OK"],
    ["BITCOUNT k 1", 22],
    ["BITCOUNT k -1", 4],
    ["DELIFEQ k foo", 0],
    ["DELIFEQ k foobar", 1],
    ["DELIFEQ k foobar", 0],
    ["ZADD z 1 a", 1],
    ["DELIFEQ z a", "-WRONGTYPE Operation against a key holding the wrong kind of value"],
    ["ZSCAN z 0 NOSCORES", ["0", ["a"]]],
  ]);
  expect(lines).toEqual([]);
});

test("supports Valkey's GEOSEARCH BYPOLYGON", () => {
  const polygon =
    "BYPOLYGON 5 12.41098696654226 38.05033923003755 15.107936245794182 38.00616649901906 " +
    "18.148439288534455 38.63804787603499 17.80831874257693 39.50316813110968 " +
    "12.468826214863986 38.69520796792825";
  const tooFew = "-ERR GEOSEARCH BYPOLYGON must have at least 3 vertices";
  const lines = runLines(tester, [
    ["GEOADD g 13.361389 38.115556 P 15.087269 37.502669 C 17.241510 38.788135 e", 3],
    [
      `GEOSEARCH g ${polygon} ASC WITHDIST`,
      [
        ["P", "167535.4963"],
        ["e", "180262.1512"],
      ],
    ],
    ["GEOSEARCH g BYPOLYGON 4 -179 -85 179 -85 179 38 -179 38", ["C"]],
    ["GEOSEARCH g BYPOLYGON 4 1 1 2 2 3 3", tooFew],
    [`GEOSEARCH g FROMLONLAT 1 1 ${polygon}`, "-ERR syntax error"],
    [`GEOSEARCH g ${polygon} FROMLONLAT 1 1`, "-ERR syntax error"],
    [`GEOSEARCHSTORE h g ${polygon}`, 2],
  ]);
  expect(lines).toEqual([]);
  tester.context.semantics = SEMANTICS_OF.exactlyOnceRetries;
  expect(runLines(tester, [[`GEOSEARCHSTORE h g ${polygon}`, "-ERR syntax error"]])).toEqual([]);
});
