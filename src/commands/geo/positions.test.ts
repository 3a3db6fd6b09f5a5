// Tests GEOADD, GEODIST, GEOHASH and GEOPOS. The expected replies come from redis-server.
import { beforeEach, describe } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { caseRunner, SYNTAX, WRONG_TYPE } from "../testing/run-lines.ts";
import { NIL_ARRAY } from "../testing/reply-recorder.ts";

const NOT_A_FLOAT = "-ERR value is not a valid float";
const BAD_UNIT = "-ERR unsupported unit provided. please use M, KM, FT, MI";

const PALERMO = ["13.36138933897018433", "38.11555639549629859"];

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.run("geoadd", "g", "13.361389", "38.115556", "P", "15.087269", "37.502669", "C");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

describe("GEOADD", () => {
  testCases({
    "adds and changes": [
      ["GEOADD g 1 2 a 3 4 P", 1],
      ["GEOADD g CH 1 2 a 3 5 P 6 7 b", 2],
      ["GEOADD g NX 9 9 P 9 9 c", 1],
      ["GEOADD g XX CH 9 9 P 9 9 d", 1],
      ["ZCARD g", 5],
      ["ZSCORE g C", "3479447370796909"],
    ],
    "rejects invalid arguments": [
      ["GEOADD g NX XX 1 2 a", SYNTAX],
      ["GEOADD g 1 2 a 3", SYNTAX],
      ["GEOADD g NX CH XX", SYNTAX],
      ["GEOADD g GT 1 2 a", SYNTAX],
      ["GEOADD g GT 1 a", NOT_A_FLOAT],
      ["GEOADD g x 1 a", NOT_A_FLOAT],
      ["GEOADD g 1 nan a", NOT_A_FLOAT],
      ["GEOADD g 1 2 a 181 0 b", "-ERR invalid longitude,latitude pair 181.000000,0.000000"],
      ["GEOADD g 0 -85.06 b", "-ERR invalid longitude,latitude pair 0.000000,-85.060000"],
      ["GEOADD g -inf inf b", "-ERR invalid longitude,latitude pair -inf,inf"],
      [
        "GEOADD g 1e22 0 b",
        "-ERR invalid longitude,latitude pair 10000000000000000000000.000000,0.000000",
      ],
      ["GEOADD s 1 2 a", WRONG_TYPE],
      ["GEOADD s 1 x a", NOT_A_FLOAT],
      ["ZCARD g", 2],
    ],
  });
});

testCases({
  GEODIST: [
    ["GEODIST g P C", "166274.1516"],
    ["GEODIST g P C m", "166274.1516"],
    ["GEODIST g P C KM", "166.2742"],
    ["GEODIST g P C mi", "103.3182"],
    ["GEODIST g P C ft", "545518.8700"],
    ["GEODIST g P P", "0.0000"],
    ["GEODIST g P x", null],
    ["GEODIST g x P", null],
    ["GEODIST none a b", null],
    ["GEODIST none a b x", BAD_UNIT],
    ["GEODIST g P C m m", SYNTAX],
    ["GEODIST s P C", WRONG_TYPE],
  ],
  GEOHASH: [
    ["GEOHASH g P x C", ["sqc8b49rny0", null, "sqdtr74hyu0"]],
    ["GEOHASH g", []],
    ["GEOHASH none a", [null]],
    ["GEOHASH s a", WRONG_TYPE],
  ],
  GEOPOS: [
    ["GEOPOS g P x", [PALERMO, NIL_ARRAY]],
    ["GEOPOS g", []],
    ["GEOPOS none a", [NIL_ARRAY]],
    ["GEOPOS s a", WRONG_TYPE],
    ["GEOADD edge 180 85.05112878 max 0 0 zero", 2],
    ["GEOPOS edge max", [["180", "85.0511287799999991"]]],
    ["GEOPOS edge zero", [["0.00000268220901489", "0.00000126736058093"]]],
  ],
});
