// Tests the replies, storage format and limits of the JSON commands on a single keyspace.
import { afterEach, describe, expect, it } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import { ErrorText, type Recorded, SimpleText } from "../testing/reply-recorder.ts";
import { packInteger, unpackInteger } from "./pieces.ts";
import { encodeUtf8 } from "./text.ts";

const SHOP =
  '{"name":"shop","open":true,"n":7,"none":null,"tags":["a","b","c","d"],' +
  '"books":[{"t":"Emma","p":8.50,"n":1},{"t":"Dune","p":12,"x":{"n":2}},{"t":"emu","p":30}]}';

function shop(tester = new CommandTester()): CommandTester {
  tester.reply.protocol = 2;
  expect(run(tester, "json.set", "k", "$", SHOP)).toBe("+OK");
  return tester;
}

/** Converts a reply to plain values. Simple strings start with `+`, and errors with `-`. */
function plain(reply: Recorded): unknown {
  if (reply instanceof ErrorText) return `-${reply.error}`;
  if (reply instanceof SimpleText) return `+${reply.simple}`;
  if (typeof reply === "bigint") return Number(reply);
  return Array.isArray(reply) ? reply.map(plain) : reply;
}

function run(tester: CommandTester, name: string, ...words: TestArgument[]): unknown {
  return plain(tester.run(name, ...words));
}

function runJson(tester: CommandTester, name: string, ...words: (string | number)[]): unknown {
  return run(tester, `json.${name}`, "k", ...words);
}

afterEach(() => changeLimits({}));

describe.each([
  ["in a single piece", 512, () => new CommandTester()],
  ["in pieces", 4, () => new CommandTester()],
  ["on disk", 30, () => new CommandTester(new ColdKeyspace({ seed0: 1, seed1: 2 }))],
])("a document %s", (_, jsonPieceBytesMax, make) => {
  const begin = (): CommandTester => {
    changeLimits({ jsonPieceBytesMax });
    return shop(make());
  };

  it.each([
    [".", SHOP],
    ["books[0].p", "8.50"],
    ["['tags'][-1]", '"d"'],
    ["$.tags[0,2,9]", '["a","c"]'],
    ["$.tags[1:-1]", '["b","c"]'],
    ["$.tags[::2]", '["a","c"]'],
    [`$["n",'name']`, '[7,"shop"]'],
    ["$..n", "[7,1,2]"],
    ["$.books.*.t", '["Emma","Dune","emu"]'],
    ["$.books[?(@.p > 8.5 && @.p<30 || @.n==1.0)].t", '["Emma","Dune"]'],
    ["$.books[?(!@.x && @.p > $.n)].p", "[8.50,30]"],
    ['$.books[?(@.t =~ "(?i)^em(m|u)+a?$")].p', "[8.50,30]"],
    ["$.books[?(@.t =~ '^[A-Z]\\w{2,3}$')].p", "[8.50,12]"],
    ["$.tags[?(@ >= 'c')]", '["c","d"]'],
    ["$.nothing", "[]"],
    [".nothing", "-ERR Path '$.nothing' does not exist"],
    ["$.tags[", expect.stringMatching(/^-ERR bad path/)],
  ])("returns the values at %s", (path, expected) => {
    expect(runJson(begin(), "get", path)).toEqual(expected);
  });

  it.each<[string, (string | number)[], unknown, string, string | null]>([
    ["set", ["$..n", "[]"], "+OK", "$..n", "[[],[],[]]"],
    ["set", ["$.n", "1", "NX"], null, ".n", "7"],
    ["set", ["$.a.b", "1"], null, "$.a", "[]"],
    ["set", ["$.books[2].a", "1"], "+OK", ".books[2]", '{"t":"emu","p":30,"a":1}'],
    [
      "merge",
      [".books[1]", '{"t":null,"x":{"m":{"z":null}}}'],
      "+OK",
      ".books[1]",
      '{"p":12,"x":{"n":2,"m":{}}}',
    ],
    ["del", ["$.tags[0,2,0]"], 2, ".tags", '["b","d"]'],
    ["del", ["$..*"], 6, ".", null],
    ["numincrby", ["$.books[0].*", "1.5"], "[null,10.0,2.5]", "$..p", "[10.0,12,30]"],
    ["nummultby", [".n", "9007199254740993"], "63050394783186951", ".n", "63050394783186951"],
    ["strappend", ["$.name", '"\\u00e9\\n"'], [7], ".name", encodeUtf8('"shopé\\n"')],
    ["toggle", [".open"], "false", ".open", "false"],
    [
      "clear",
      ["$.*"],
      3,
      ".",
      '{"name":"shop","open":true,"n":0,"none":null,"tags":[],"books":[]}',
    ],
    ["arrappend", ["$['tags','n']", 1, 2], [6, null], ".tags", '["a","b","c","d",1,2]'],
    ["arrinsert", [".tags", 1, 1, 2], 6, ".tags", '["a",1,2,"b","c","d"]'],
    ["arrinsert", [".tags", -1, 1], 5, ".tags", '["a","b","c",1,"d"]'],
    ["arrpop", [".tags", 0], '"a"', ".tags", '["b","c","d"]'],
    ["arrtrim", ["$.tags", 1, -2], [2], ".tags", '["b","c"]'],
    ["arrtrim", ["$.tags", 9, 10], [0], ".tags", "[]"],
  ])("is changed by %s %j", (name, words, reply, path, expected) => {
    const tester = begin();
    expect(runJson(tester, name, ...words)).toEqual(reply);
    expect(runJson(tester, "get", path)).toBe(expected);
    checkStore(tester.keyspace.store);
  });

  it("is reported correctly by the read commands", () => {
    const tester = begin();
    expect(run(tester, "type", "k")).toBe("+ReJSON-RL");
    expect(run(tester, "scan", 0, "TYPE", "ReJSON-RL")).toEqual(["0", ["k"]]);
    expect(runJson(tester, "type", "$..p")).toEqual(["number", "integer", "integer"]);
    expect(runJson(tester, "objkeys", "$.books[1]")).toEqual([["t", "p", "x"]]);
    expect(runJson(tester, "arrindex", ".tags", '"c"', -3)).toBe(2);
    expect(runJson(tester, "arrlen", ".n")).toMatch(/^-WRONGTYPE .* found integer/);
    expect(runJson(tester, "resp", ".books[1].x")).toEqual(["+{", "n", 2]);
    expect(runJson(tester, "get", ".n", "$.open")).toBe('{".n":[7],"$.open":[true]}');
    expect(runJson(tester, "get", "INDENT", "_", "NEWLINE", "|", "SPACE", " ", "$..x")).toBe(
      '[|_{|__"n": 2|_}|]',
    );
    expect(run(tester, "json.mget", "k", "none", ".n")).toEqual(["7", null]);
    expect(run(tester, "json.debug", "MEMORY", "k")).toBe(SHOP.length);
  });

  it("is unchanged after a command that fails halfway", () => {
    const tester = begin();
    const before = tester.keyspace.digest(true);
    expect(runJson(tester, "arrinsert", "$['tags','books']", 4, 1)).toBe(
      "-ERR index out of bounds",
    );
    expect(runJson(tester, "mset", "$.n", 1, "new", "$", 1, "none", "$.a", 1)).toMatch(
      /at the root/,
    );
    expect(runJson(tester, "nummultby", "$..p", "1e307")).toBe("-ERR result is not a number");
    expect(tester.keyspace.digest(true)).toBe(before);
  });

  it("keeps its TTL, and leaves no pieces of deleted values behind", () => {
    const tester = begin();
    run(tester, "pexpire", "k", 5000);
    const long = JSON.stringify(Array.from({ length: 300 }, (_each, at) => ({ at: [at] })));
    runJson(tester, "set", "$.a", long);
    const writes = ["$", '{"a":0,"b":0}', "k", "$.a", long, "k", "$.a[299].at", 1];
    expect(runJson(tester, "mset", ...writes)).toBe("+OK");
    expect(runJson(tester, "get", "$.a[298:]")).toBe('[{"at":[298]},{"at":1}]');
    runJson(tester, "del", "$.a");
    // The root and its member `b` remain.
    expect(tester.keyspace.documents.get(0).count).toBe(2);
    runJson(tester, "set", "$.a", long);
    run(tester, "copy", "k", "copy");
    runJson(tester, "set", "$", "1");
    expect(run(tester, "json.get", "copy", ".a")).toBe(long);
    expect([runJson(tester, "get"), run(tester, "pttl", "k")]).toEqual(["1", 5000]);
    checkStore(tester.keyspace.store);
  });
});

describe("JSON", () => {
  it.each([
    [' { "a" : 1 , "b" : { "c":1, "c" : 2 } , "\\u0061" : [ ] } ', '{"a":[],"b":{"c":2}}'],
    [
      '[1.10,-0,1E+400,123456789012345678901234567890,"\\/\\ud83d\\ude00"]',
      encodeUtf8('[1.10,-0,1E+400,123456789012345678901234567890,"/😀"]'),
    ],
  ])("normalizes %s to compact form", (given, stored) => {
    const tester = new CommandTester();
    runJson(tester, "set", "$", given);
    expect(runJson(tester, "get")).toBe(stored);
  });

  it.each([
    ["", "EOF"],
    ["{", "EOF"],
    ["[1,]", "expected value"],
    ["01", "trailing characters"],
    ['"\\x"', "invalid escape"],
    ['"\n"', "control character"],
    ['"\xff"', "JSON must be valid UTF-8"],
    ["{a:1}", "key must be a string"],
    ["1 1", "trailing characters"],
    ["nul", "expected value"],
  ])("rejects %j", (given, cause) => {
    const tester = new CommandTester();
    expect(runJson(tester, "set", "$", given)).toContain(`-ERR ${cause}`);
    expect(run(tester, "exists", "k")).toBe(0);
  });

  it("rejects lone surrogates", () => {
    const tester = shop();
    const error = "-ERR lone surrogate in a string at line 1 column 1";
    expect(runJson(tester, "set", "$.name", '"\\ud83d"')).toBe(error);
    expect(runJson(tester, "strappend", "$.name", '"\\ude00\\ud83d"')).toBe(error);
  });

  it("returns native numbers and nested type replies in RESP3", () => {
    const tester = shop();
    tester.reply.protocol = 3;
    expect(runJson(tester, "type", "$.n")).toEqual([["integer"]]);
    expect(runJson(tester, "numincrby", "$['n','name']", 1)).toEqual([8, null]);
  });

  it("returns an error at each limit", () => {
    const tester = shop();
    const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);
    expect(runJson(tester, "set", "$", nested(100_000))).toMatch(/nested 128 deep/);
    expect(runJson(tester, "set", "$.n", nested(128))).toMatch(/nested 128 deep/);
    expect(runJson(tester, "get", `$[?${"(".repeat(9999)}]`)).toMatch(/nested 128 deep/);
    expect(runJson(tester, "set", "$.n", "9".repeat(1025))).toMatch(/number out of range/);
    expect(runJson(tester, "get", "a".repeat(70_000))).toMatch(/path is longer than the limit/);
    expect(runJson(tester, "get", '$[?(@ =~ "(a{99}){99}")]')).toMatch(/too large/);
    changeLimits({ jsonBytesMax: 300, jsonPiecesMax: 20, jsonPieceBytesMax: 8 });
    expect(runJson(tester, "get", `$[${"'books',".repeat(20)}'n']`)).toMatch(/select fewer/);
    runJson(tester, "set", "$", "[]");
    expect(runJson(tester, "arrappend", "$", ...Array(20).fill("1"))).toMatch(
      /and 20 separately stored pieces/,
    );
    expect(runJson(tester, "arrappend", "$", ...Array(2).fill(`"${"a".repeat(150)}"`))).toMatch(
      /300 bytes/,
    );
  });

  it("charges the same work for one field regardless of the document size", () => {
    const tester = new CommandTester();
    const workFor = (count: number): number => {
      const members = Array.from({ length: count }, (_, at) => [`f${at}`, at]);
      runJson(tester, "set", "$", JSON.stringify(Object.fromEntries(members)));
      runJson(tester, "set", "$.f7", "1");
      return tester.context.work;
    };
    expect(workFor(1000)).toBe(workFor(20_000));
    tester.context.workMax = 1000;
    expect(runJson(tester, "del", "$.*")).toMatch(/command-work-max/);
  });

  it.each([
    "get $.v[-2] $.v[3:6] $.v[?(@>398)] $.v[400]",
    "arrlen $.v",
    "arrindex $.v 12.5",
    "arrappend $.v null",
    "arrinsert $.v 2 1 2",
    "arrinsert $.v -2 true",
    "arrpop $.v 1",
    "arrtrim $.v 390 395",
    "numincrby $.v[7] 1",
    "del $.v[0,9,399]",
    "clear $.v",
  ])("gives the same results for a whole and a divided vector: %s", (line) => {
    const [name = "", ...words] = line.split(" ");
    const text = JSON.stringify({ v: Array.from({ length: 400 }, (_, at) => at + 0.5) });
    const [whole, divided] = [0, 1].map((older) => {
      const tester = new CommandTester();
      tester.context.semantics = SEMANTICS_OF.wholeVectors - older;
      runJson(tester, "set", "$", text);
      expect(tester.keyspace.documents.get(0).count).toBe(2 + 400 * older);
      tester.context.semantics = SEMANTICS_OF.wholeVectors;
      return [runJson(tester, name, ...words), runJson(tester, "get")];
    });
    expect(whole).toEqual(divided);
    expect(String(whole![0])).not.toMatch(/ERR/);
  });

  it("reads one element of a vector cheaply, and divides it at its first edit", () => {
    const tester = new CommandTester();
    runJson(tester, "set", "$", JSON.stringify(Array(4_096).fill(1)));
    expect(tester.keyspace.documents.get(0).count).toBe(1);
    expect(runJson(tester, "get", "$[9]")).toBe("[1]");
    expect(tester.context.work).toBeLessThan(200);
    for (const _ of [1, 2]) runJson(tester, "arrappend", "$", "1");
    expect(tester.context.work).toBeLessThan(50);
    runJson(tester, "set", "$", JSON.stringify(Array(4_097).fill(1)));
    expect(tester.keyspace.documents.get(0).count).toBe(4_098);
  });

  it("matches a pattern with catastrophic backtracking in linear time", () => {
    const tester = new CommandTester();
    runJson(tester, "set", "$", `["${"a".repeat(2000)}!"]`);
    expect(runJson(tester, "get", '$[?(@ =~ "^(a*)*$")]')).toBe("[]");
    expect(tester.context.work).toBeLessThan(5000);
  });

  it("dumps in the RedisJSON format, and restores from feature level 10 on", () => {
    const tester = new CommandTester();
    runJson(tester, "set", "$", "[1]");
    const payload = Buffer.from(run(tester, "dump", "k") as string, "latin1");
    expect(payload.subarray(0, -8).toString("hex")).toBe("078145e25238df912c0305035b315d000a00");
    expect(run(tester, "restore", "other", 900, payload)).toBe("+OK");
    expect([run(tester, "json.get", "other"), run(tester, "pttl", "other")]).toEqual(["[1]", 900]);
    tester.context.semantics = SEMANTICS_OF.exactlyOnceRetries;
    expect(run(tester, "restore", "third", 0, payload)).toMatch(/no values of type ReJSON-RL/);
  });

  it("stores a document as the golden bytes", () => {
    changeLimits({ jsonPieceBytesMax: 4 });
    const tester = new CommandTester();
    const hex = (bytes: string): string => Buffer.from(bytes, "latin1").toString("hex");
    const stored = (): string[] => {
      runJson(tester, "set", "$", '{"a":[1,22]}');
      const map = tester.keyspace.documents.get(0);
      const entries: string[] = [];
      for (let more = map.first(); more; more = map.next()) {
        entries.push(`${hex(map.keyFrom(0))} ${hex(map.value)}`);
      }
      return entries;
    };
    expect(stored()).toEqual(["80 810201810181018101", "810161 805b312c32325d"]);
    tester.context.semantics = SEMANTICS_OF.wholeVectors - 1;
    expect(stored()).toEqual([
      "80 810301810181018101",
      "810161 80028102810280",
      "810280 31",
      "81028101 3232",
    ]);
    const numbers = [-65_537, -257, -256, -2, -1, 0, 1, 255, 256, 2 ** 40];
    expect(
      numbers
        .map(packInteger)
        .toSorted()
        .map((bytes) => unpackInteger(bytes, 0)),
    ).toEqual(numbers);
  });
});
