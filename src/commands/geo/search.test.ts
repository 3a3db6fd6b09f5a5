// Tests GEOSEARCH, GEOSEARCHSTORE and the GEORADIUS variants. The expected replies come from
// redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { caseRunner, SYNTAX, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";

const NOT_A_FLOAT = "-ERR value is not a valid float";
const BAD_RADIUS = "-ERR need numeric radius";
const BAD_UNIT = "-ERR unsupported unit provided. please use M, KM, FT, MI";
const NO_MEMBER = "-ERR could not decode requested zset member";
const BAD_COUNT = "-ERR COUNT must be > 0";
const ANY_ALONE = "-ERR the ANY argument requires COUNT argument";
const NO_CENTER = "-ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for GEOSEARCH";
const NO_SHAPE = "-ERR exactly one of BYRADIUS and BYBOX can be specified for GEOSEARCH";
const STORE_AND_WITH =
  "-ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options";

const PALERMO = ["13.36138933897018433", "38.11555639549629859"];
const CATANIA = ["15.08726745843887329", "37.50266842333162032"];

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  tester.run("geoadd", "g", "13.361389", "38.115556", "P", "15.087269", "37.502669", "C");
  tester.run("geoadd", "g", "12.758489", "38.788135", "edge1", "17.241510", "38.788135", "edge2");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

describe("GEOSEARCH", () => {
  testCases({
    "by radius, nearest or farthest first": [
      ["GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC", ["C", "P"]],
      ["GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km desc", ["P", "C"]],
      ["GEOSEARCH g BYRADIUS 100 mi FROMMEMBER P ASC", ["P", "edge1"]],
      ["GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 0 m", []],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 0 m", ["P"]],
      ["GEOSEARCH none FROMMEMBER P BYRADIUS 1 m", []],
    ],
    "by box": [
      ["GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 400 km ASC", ["C", "P", "edge2", "edge1"]],
      ["GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 300 km ASC", ["C", "P"]],
      ["GEOSEARCH g FROMMEMBER C BYBOX 0 0 ft", ["C"]],
    ],
    "COUNT selects the nearest members, unless ANY is given": [
      ["GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 300 km COUNT 2", ["C", "P"]],
      ["GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 300 km COUNT 1 DESC", ["edge1"]],
      [
        "GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 300 km COUNT 9223372036854775807 ASC",
        ["C", "P", "edge2", "edge1"],
      ],
      [
        "GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 300 km COUNT 9 ANY DESC",
        ["edge1", "edge2", "P", "C"],
      ],
    ],
    "the WITH options add fields in a fixed order": [
      [
        "GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km WITHCOORD WITHHASH WITHDIST ASC",
        [
          ["C", "56.4413", 3479447370796909, CATANIA],
          ["P", "190.4424", 3479099956230698, PALERMO],
        ],
      ],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 ft WITHDIST", [["P", "0.0000"]]],
    ],
    "rejects invalid arguments": [
      ["GEOSEARCH g FROMMEMBER none BYRADIUS 1 m", NO_MEMBER],
      ["GEOSEARCH g FROMMEMBER P FROMLONLAT 1 2 BYRADIUS 1 m", SYNTAX],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m BYBOX 1 1 m", SYNTAX],
      ["GEOSEARCH g FROMMEMBER P ASC ASC ASC", NO_SHAPE],
      ["GEOSEARCH g BYRADIUS 1 m ASC ASC", NO_CENTER],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m ANY", ANY_ALONE],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m COUNT 0", BAD_COUNT],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m COUNT x", NOT_INTEGER],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m COUNT", SYNTAX],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS -1 m", "-ERR radius cannot be negative"],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS x m", BAD_RADIUS],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS nan m", BAD_RADIUS],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 x", BAD_UNIT],
      ["GEOSEARCH g FROMMEMBER P BYBOX x 1 m", "-ERR need numeric width"],
      ["GEOSEARCH g FROMMEMBER P BYBOX 1 x m", "-ERR need numeric height"],
      ["GEOSEARCH g FROMMEMBER P BYBOX 1 -1 m", "-ERR height or width cannot be negative"],
      ["GEOSEARCH g FROMMEMBER P BYBOX 1 1 x", BAD_UNIT],
      ["GEOSEARCH g FROMLONLAT x 1 BYRADIUS 1 m", NOT_A_FLOAT],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m STOREDIST", SYNTAX],
      ["GEOSEARCH g FROMMEMBER P BYRADIUS 1 m STORE d", SYNTAX],
      ["GEOSEARCH s FOO BAR BAZ 1 2", WRONG_TYPE],
    ],
  });

  test("finds the same members as a full scan, for various centers and radii", () => {
    const places = Array.from({ length: 600 }, (_, at) => {
      const longitude = ((at * 77) % 3600) / 10 - 180;
      const latitude = ((at * 53) % 1700) / 10 - 85;
      return [longitude, latitude, `place:${at}`];
    });
    tester.run("geoadd", "all", ...places.flat());
    for (const [longitude, latitude] of [
      [0, 0],
      [100, 60],
      [-120, -70],
      [10, 80],
    ]) {
      tester.run("geoadd", "all", longitude!, latitude!, "center");
      for (const km of [10, 500, 2500]) {
        const near = (tester.run("zrange", "all", 0, -1) as string[]).filter(
          (name) => Number(tester.run("geodist", "all", "center", name, "km")) <= km,
        );
        const words = ["FROMMEMBER", "center", "BYRADIUS", km, "km"];
        const found = tester.run("geosearch", "all", ...words) as string[];
        expect(found.toSorted()).toEqual(near.toSorted());
      }
    }
  });
});

describe("GEOSEARCHSTORE", () => {
  testCases({
    "stores scores or distances": [
      ["GEOSEARCHSTORE d g FROMLONLAT 15 37 BYRADIUS 200 km", 2],
      ["ZRANGE d 0 -1 WITHSCORES", ["P", "3479099956230698", "C", "3479447370796909"]],
      ["GEOSEARCHSTORE d g FROMMEMBER P BYRADIUS 200 km STOREDIST COUNT 1 DESC", 1],
      ["ZRANGE d 0 -1 WITHSCORES", ["C", "166.27415156960032"]],
    ],
    "overwrites the destination": [
      ["GEOSEARCHSTORE s g FROMMEMBER P BYRADIUS 1 km", 1],
      ["TYPE s", "+zset"],
      ["GEOSEARCHSTORE g g FROMMEMBER P BYRADIUS 1 km", 1],
      ["ZCARD g", 1],
      ["GEOSEARCHSTORE g g FROMLONLAT 0 0 BYRADIUS 1 km", 0],
      ["EXISTS g", 0],
      ["GEOSEARCHSTORE s none FROMMEMBER P BYRADIUS 1 km", 0],
      ["EXISTS s", 0],
    ],
    "rejects invalid arguments": [
      [
        "GEOSEARCHSTORE d g FROMMEMBER P BYRADIUS 1 m WITHDIST",
        "-ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
      ],
      ["GEOSEARCHSTORE d g FROMMEMBER P BYRADIUS 1 m STORE x", SYNTAX],
      ["GEOSEARCHSTORE g s FROMMEMBER P BYRADIUS 1 m", WRONG_TYPE],
      ["ZCARD g", 4],
    ],
  });
});

describe("GEORADIUS and GEORADIUSBYMEMBER", () => {
  testCases({
    "search like GEOSEARCH": [
      ["GEORADIUS g 15 37 200 km ASC", ["C", "P"]],
      ["GEORADIUS_RO g 15 37 200 km WITHDIST DESC COUNT 1", [["P", "190.4424"]]],
      ["GEORADIUSBYMEMBER g P 100 km ASC", ["P", "edge1"]],
      ["GEORADIUSBYMEMBER_RO g P 200 km COUNT 1 DESC", ["C"]],
      ["GEORADIUS none 15 37 200 km", []],
      ["GEORADIUSBYMEMBER none P 200 km", []],
      ["GEORADIUSBYMEMBER none P x foo", []],
    ],
    "store their results": [
      ["GEORADIUS g 15 37 200 km STORE d", 2],
      ["ZRANGE d 0 -1", ["P", "C"]],
      ["GEORADIUS g 15 37 200 km STORE e STOREDIST d", 2],
      ["EXISTS e", 0],
      ["ZRANGE d 0 -1", ["C", "P"]],
      ["GEORADIUSBYMEMBER g P 100 km STOREDIST d", 2],
      ["ZRANGE d 0 -1", ["P", "edge1"]],
      ["GEORADIUSBYMEMBER none P 100 km STORE d", 0],
      ["EXISTS d", 0],
    ],
    "rejects invalid arguments": [
      ["GEORADIUS none x 37 200 km", NOT_A_FLOAT],
      ["GEORADIUS none 1 37 x km", BAD_RADIUS],
      ["GEORADIUS g 15 37 200 km STORE", SYNTAX],
      ["GEORADIUS g 15 37 200 km FROMMEMBER P", SYNTAX],
      ["GEORADIUS g 15 37 200 km STORE d WITHDIST", STORE_AND_WITH],
      ["GEORADIUS g 15 37 200 km ANY", ANY_ALONE],
      ["GEORADIUS_RO g 15 37 200 km STORE d", SYNTAX],
      ["GEORADIUSBYMEMBER g none 1 km", NO_MEMBER],
      ["GEORADIUSBYMEMBER g P x km", BAD_RADIUS],
      ["GEORADIUSBYMEMBER none P x km FOO", SYNTAX],
      ["GEORADIUS s x 1 1 m", WRONG_TYPE],
    ],
  });

  test.each(["inf", "1e300", "22000", "20037", "0"])("accepts a radius of %s km", (radius) => {
    for (const at of [
      ["180", "85.05112878"],
      ["-180", "-85.05112878"],
      ["0", "0"],
    ]) {
      expect(Array.isArray(tester.run("georadius", "g", ...at, radius, "km"))).toBe(true);
    }
  });
});
