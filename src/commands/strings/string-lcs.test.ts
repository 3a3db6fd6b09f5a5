// Tests LCS. The expected replies come from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { RecordType } from "../../storage/keyspace.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, SYNTAX, NOT_INTEGER } from "../testing/run-lines.ts";
import { type Recorded, RecordedMap } from "../testing/reply-recorder.ts";

const NO_STRINGS = "-ERR The specified keys must contain string values";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

/** Builds the reply for IDX. Each match has four offsets, optionally followed by its length. */
function ranges(len: number, ...matches: number[][]): RecordedMap {
  return new RecordedMap([
    [
      "matches",
      matches.map((match) => {
        const places: Recorded[] = [match.slice(0, 2), match.slice(2, 4)];
        return places.concat(match.slice(4));
      }),
    ],
    ["len", len],
  ]);
}

describe("LCS", () => {
  const cases: Record<string, CommandCase[]> = {
    "returns the subsequence, its length or its offsets": [
      ["MSET a ohmytext b mynewtext", "+OK"],
      ["LCS a b", "mytext"],
      ["LCS a b LEN", 6],
      ["LCS a b IDX", ranges(6, [4, 7, 5, 8], [2, 3, 0, 1])],
      ["LCS a b idx minmatchlen 4", ranges(6, [4, 7, 5, 8])],
      ["LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN", ranges(6, [4, 7, 5, 8, 4])],
      ["LCS a b IDX MINMATCHLEN -1 WITHMATCHLEN", ranges(6, [4, 7, 5, 8, 4], [2, 3, 0, 1, 2])],
      ["LCS a b IDX MINMATCHLEN 9223372036854775807", ranges(6)],
      ["LCS a b WITHMATCHLEN MINMATCHLEN 5", "mytext"],
    ],
    "nothing in common": [
      ["MSET a abc b xyz", "+OK"],
      ["LCS a b", ""],
      ["LCS a b LEN", 0],
      ["LCS a b IDX", ranges(0)],
      ["LCS a missing", ""],
      ["LCS missing missing LEN", 0],
      ["LCS missing a IDX", ranges(0)],
    ],
    "the same key, and bytes of any kind": [
      [["SET", "a", "\0\xff\r\n"], "+OK"],
      ["LCS a a", "\0\xff\r\n"],
      ["LCS a a IDX", ranges(4, [0, 3, 0, 3])],
    ],
    "rejects invalid arguments": [
      ["LCS a b IDX LEN", "-ERR If you want both the length and indexes, please just use IDX."],
      ["LCS a b FOO", SYNTAX],
      ["LCS a b MINMATCHLEN", SYNTAX],
      ["LCS a b MINMATCHLEN x", NOT_INTEGER],
      ["LCS a b MINMATCHLEN 9223372036854775808", NOT_INTEGER],
      ["LCS a", "-ERR wrong number of arguments for 'lcs' command"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("rejects keys of other types", () => {
    tester.putRecord("l", RecordType.list);
    expect(
      runLines(tester, [
        ["LCS l a", NO_STRINGS],
        ["LCS a l FOO", NO_STRINGS],
      ]),
    ).toEqual([]);
  });

  test("rejects inputs that would need too much memory in Redis", () => {
    tester.run("set", "a", Buffer.alloc(20_000));
    tester.run("set", "b", Buffer.alloc(6710));
    expect(
      runLines(tester, [
        [
          "LCS a b",
          "-ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
        ],
        ["SETRANGE a 20000 x", 20_001],
        ["LCS a missing LEN", 0],
      ]),
    ).toEqual([]);
  });
});
