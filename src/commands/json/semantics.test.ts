// Tests what `redis8` changes in the JSON commands. Each case has the result of RedisJSON
// 8.8 and that of release 0.3.0. Legacy log entries must keep the result and the charged work of
// 0.3.0.
import { afterEach, describe, expect, it } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { checkStore } from "../../storage/testing/check-store.ts";
import { FIRST_SEMANTICS, SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { ErrorText, SimpleText } from "../testing/reply-recorder.ts";
import { encodeUtf8 } from "./text.ts";

const ERROR = "an error";
const BOTH = [SEMANTICS_OF.redis8, SEMANTICS_OF.queuesAndLocks];

afterEach(() => changeLimits({}));

function start(semantics: number, document: string | null): CommandTester {
  const tester = new CommandTester();
  tester.reply.protocol = 2;
  if (document !== null) run(tester, "set", "k", "$", encodeUtf8(document));
  tester.context.semantics = semantics;
  return tester;
}

function run(tester: CommandTester, name: string, ...words: string[]): unknown {
  const reply = tester.run(`json.${name}`, ...words);
  if (reply instanceof ErrorText) return ERROR;
  return reply instanceof SimpleText ? reply.simple : reply;
}

/** Returns the replies of JSON.GET with the latest semantics and in a legacy log entry. */
function selected(document: string, ...words: string[]): unknown[] {
  return BOTH.map((semantics) =>
    run(start(semantics, document), "get", "k", ...words.map(encodeUtf8)),
  );
}

describe.each([512, 4])("writes to a document in pieces of %i bytes", (jsonPieceBytesMax) => {
  // Each outcome is the reply and then the document.
  it.each<[string | null, string, string, string]>([
    ['{"a":1}', "del k $.a", "1 null", "1 {}"],
    ["[1,2]", "forget k $[*]", "2 null", "2 []"],
    ['{"a":{"a":1},"b":[2]}', "del k $..*", "2 null", "2 {}"],
    ["{}", "del k $.*", "0 {}", "0 {}"],
    ["5", "del k $.a", "0 5", "0 5"],
    ['{"a":{"b":1}}', "del k $.a.b", '1 {"a":{}}', '1 {"a":{}}'],
    ["[1,2]", "del k $[0,0]", "1 [2]", "1 [2]"],
    ["[1,2]", "del k $[-9]", "1 [2]", "0 [1,2]"],
    ['[{"s":1},{"s":2},{}]', "del k $[?(@.s!=1)]", '2 [{"s":1}]', '1 [{"s":1},{}]'],
    ["[1]", "arrpop k .", "1 []", "1 []"],
    ['{"a":1}', 'merge k $ {"a":null}', "OK {}", "OK {}"],
    [
      '{"r":{"r":1}}',
      'merge k $..r {"s":3}',
      'OK {"r":{"r":{"s":3},"s":3}}',
      'OK {"r":{"r":1,"s":3}}',
    ],
    ['{"r":{"s":{"r":1}}}', 'merge k $..r {"s":3}', 'OK {"r":{"s":3}}', 'OK {"r":{"s":3}}'],
    ['{"r":{"r":{"a":1}}}', 'merge k $..r {"r":null}', 'OK {"r":{}}', 'OK {"r":{}}'],
    ['{"r":{"r":1}}', 'merge k $..r {"r":2}', 'OK {"r":{"r":{"r":2}}}', 'OK {"r":{"r":2}}'],
    ["[[[1]]]", "merge k $..[0] [7,8]", "OK [[[[7,8],8],8]]", "OK [[7,8]]"],
    ["{}", 'merge k $.a {"x":null}', 'OK {"a":{"x":null}}', 'OK {"a":{"x":null}}'],
    [null, 'merge k $ {"x":null}', 'OK {"x":null}', 'OK {"x":null}'],
    ["{}", "merge k $.a.b 1", "null {}", "null {}"],
    [null, "mset k $ {} k $.a 1", `${ERROR} null`, 'OK {"a":1}'],
    [null, "mset k $ 1 k $ 2", "OK 2", "OK 2"],
    ["{}", "mset k $.x.y 1 k $.a 2", 'OK {"a":2}', `${ERROR} {}`],
    ["{}", "mset k $.a 1 k $.a 2", 'OK {"a":1}', 'OK {"a":2}'],
    ['{"a":0}', "mset k $.a 1 k $.a 2", 'OK {"a":2}', 'OK {"a":2}'],
    ["{}", "mset k $.a {} k $.a.b 1", 'OK {"a":{}}', 'OK {"a":{"b":1}}'],
    ['{"a":{"b":1}}', "mset k $.a 5 k $.a.b 2", 'OK {"a":5}', `${ERROR} {"a":{"b":1}}`],
    ['{"a":1}', 'mset k $ {"b":1,"a":2} k $.a 3', 'OK {"b":1,"a":3}', 'OK {"b":1,"a":3}'],
    ["[1,2]", "mset k $[0] 2 k $[?(@==2)] 3", "OK [2,3]", "OK [3,3]"],
    ["[1,2]", "mset k $ [4,5,6] k $[-1] 0", "OK [4,0,6]", "OK [4,5,0]"],
    ["[1]", "mset k $[0] 2 k $[5] 1", `${ERROR} [1]`, `${ERROR} [1]`],
    ["{}", "set k $.\xff 1", `${ERROR} {}`, 'OK {"\xff":1}'],
  ])("%s: %s", (document, line, ...expected) => {
    changeLimits({ jsonPieceBytesMax });
    const [name = "", ...words] = line.split(" ");
    const outcomes = BOTH.map((semantics) => {
      const tester = start(semantics, document);
      const reply = run(tester, name, ...words);
      checkStore(tester.keyspace.store);
      return `${String(reply)} ${String(run(tester, "get", "k"))}`;
    });
    expect(outcomes).toEqual(expected);
  });
});

describe("filters", () => {
  const MIXED = '[{"i":1,"v":1},{"i":2,"v":"1"},{"i":3,"v":null},{"i":4,"v":false},{"i":5}]';
  const LISTS = '[{"i":1,"t":[1,5]},{"i":2,"t":[5]},{"i":3,"t":[]},{"i":4,"t":["a","b"]}]';

  it.each([
    ["@.v == 1.0", "[1]", "[1]"],
    ["@.v != 1", "[2,3,4,5]", "[2,3,4]"],
    ["@.v != null", "[1,2,4,5]", "[1,2,4]"],
    ["@.v && @.v != 1", "[2,3,4]", "[2,3,4]"],
    ["@.v <= null", "[3]", "[3]"],
    ["@.x == @.y", "[]", "[]"],
    ["@.x != @.y", "[1,2,3,4,5]", "[]"],
    ["@.v < true", "[4]", "[4]"],
    ["@.v", "[1,2,3,4]", "[1,2,3,4]"],
  ])("compare single and missing values: %s", (condition, ...expected) => {
    expect(selected(MIXED, `$[?(${condition})].i`)).toEqual(expected);
  });

  it.each([
    ["@.t[*]", "[1,2,4]", "[1,2,4]"],
    ["@.t[*] == 5", "[1,2]", "[2]"],
    ["@.t[*] != 5", "[3,4]", "[]"],
    ["@.t[*] > 4 && @.t[*] < 2", "[1]", "[]"],
    ["@.t[*] == $[*].i", "[1]", "[]"],
    ["@.t[*] =~ 'b'", "[4]", "[]"],
    ["@.t == 5", "[]", "[]"],
  ])("compare operands with several values: %s", (condition, ...expected) => {
    expect(selected(LISTS, `$[?(${condition})].i`)).toEqual(expected);
  });

  it.each([
    ["^\\w+$", "Müller", true, false],
    ["^[[:alpha:]]+$", "abc", true, false],
    ["a.b", "a\rb", true, false],
    ["(?i)ա", "Ա", true, false],
    ["\\bcat\\b", "a cat", true, ERROR],
    ["a{1000}", "a".repeat(1000), true, ERROR],
    ["[a", "a", false, ERROR],
  ])("match the pattern %s", (pattern, text, ...expected) => {
    const replies = selected(JSON.stringify([text]), `$[?(@ =~ ${JSON.stringify(pattern)})]`);
    expect(replies.map((reply) => (reply === ERROR ? reply : reply !== "[]"))).toEqual(expected);
  });

  it("use the latest semantics in a read outside the log", () => {
    expect(run(start(FIRST_SEMANTICS, "[{}]"), "get", "k", "$[?(@.a != 1)]")).toBe("[{}]");
  });
});

describe("paths", () => {
  const DOCUMENT = '{"a":{"b":[1,2]},"@id":3,"\\\\q":4,"\'":5,"é":6,"s":"7"}';

  it.each([
    ["$.a .b [0] ", "[1]", ERROR],
    ["$. a. b", "[[1,2]]", ERROR],
    ["$.é", "[6]", "[6]"],
    ["$['\\'']", "[5]", "[5]"],
    ['$[?(@ =~ "\\d")]', '["7"]', '["7"]'],
    ["$.a.b[01]", ERROR, "[2]"],
    ["$.a.b[+1]", ERROR, "[2]"],
    ["$.a.b[::02]", ERROR, "[1]"],
    ["$.@id", ERROR, "[3]"],
    ["$.a;b", ERROR, "[]"],
    ['$["\\q"]', ERROR, "[4]"],
    ['$["\\\'"]', ERROR, "[5]"],
    ['$[?(@ =~ "\\b7")]', ERROR, "[]"],
  ])("%s", (path, ...expected) => {
    expect(selected(DOCUMENT, path)).toEqual(expected);
  });

  it.each([
    "$ .a",
    " $.a",
    "$.a.length()",
    "$.a + 1",
    "$[?(@.a in [1])]",
    "$[?(@.a size 1)]",
    "$[?(@.a * 2 == 2)]",
    "$[?(length(@) == 1)]",
    "$[?(@ =~ /a/)]",
    "$[0,'a']",
    "$[::-1]",
  ])("rejects the unsupported syntax %s", (path) => {
    const reply = start(SEMANTICS_OF.redis8, DOCUMENT).run("json.get", "k", path);
    expect((reply as ErrorText).error).toMatch(/^ERR bad path/);
  });

  it.each([
    ["FORMAT STRING $.s", '["7"]', '{"FORMAT":[],"STRING":[],"$.s":["7"]}'],
    ["$.s format EXPAND", ERROR, '{"$.s":["7"],"format":[],"EXPAND":[]}'],
    ["$.s FORMAT", ERROR, '{"$.s":["7"],"FORMAT":[]}'],
    ["$.s $.s", '{"$.s":["7"]}', '["7"]'],
  ])("JSON.GET k %s", (line, ...expected) => {
    expect(selected(DOCUMENT, ...line.split(" "))).toEqual(expected);
  });
});

describe("input that release 0.3.0 accepted is rejected only in log entries of 0.4.0", () => {
  const DOCUMENT = '{"b":[1,2],"@id":3,"\\\\q":4,"format":5}';

  it.each([
    ["get k $.@id", "[3]"],
    ["get k $.b[01]", "[2]"],
    ["get k $.b[+1]", "[2]"],
    ["get k $.{a};b", "[]"],
    ['get k $["\\q"]', "[4]"],
    ['get k $[?(@=~"\\b")]', "[]"],
    ["get k format", "5"],
    ["get k format b", '{"format":5,"b":[1,2]}'],
    ["numincrby k $.@id 1", "[4]"],
    ["mset n $ {} n $.a {} n $.a.b 1", "OK"],
    ["mset k $.b [1,2,3] k $.b[2] 4", "OK"],
  ])("%s", (line, reply) => {
    const [name = "", ...words] = line.split(" ");
    const outcomeAt = (semantics: number): unknown[] => {
      const tester = start(semantics, DOCUMENT);
      return [run(tester, name, ...words), run(tester, "get", words[0]!)];
    };
    const legacy = outcomeAt(SEMANTICS_OF.queuesAndLocks);
    expect(legacy[0]).toBe(reply);
    expect(outcomeAt(SEMANTICS_OF.uniformChecks)).toEqual(legacy);
    expect(outcomeAt(FIRST_SEMANTICS)).toEqual(legacy);
    expect(outcomeAt(SEMANTICS_OF.redis8)[0]).toBe(ERROR);
  });
});

describe("a legacy log entry is charged the same work as in release 0.3.0", () => {
  const rows = Array.from({ length: 60 }, (_, n) => ({ n, s: `a\n${n}`, t: [n, 1] }));
  const DOCUMENT = JSON.stringify({ rows, ["x".repeat(300)]: "y".repeat(9000) });

  it.each<[string, number]>([
    ["del k $.rows[?(!(@.n>5&&@.n<50)||@.t[*]==1)]", 1746],
    ['del k $.rows[?(@.s=~"(?i)^A\\\\s[1-3]+$")]', 1135],
    ['set k $.rows[?(@.s>"a")].n [1,2]', 1202],
    [`set k $.rows[*].s "${"z".repeat(2000)}"`, 1382],
    ['merge k $..t {"a":{"b":null}}', 2532],
    ["mset k $.rows[0].n 1 k $.rows[*].t 2 j $ 3", 1031],
    ["arrappend k $..t 1 2 3", 2234],
    ["get k $['rows','rows'] $.*", 223],
    [`strlen k $.${"x".repeat(300)}`, 127],
    ["objkeys k $..*", 2098],
    ["resp k $", 1689],
  ])("case %#", (line, work) => {
    const [name = "", ...words] = line.split(" ");
    const refusals = [work - 1, work].map((workMax) => {
      const tester = start(SEMANTICS_OF.queuesAndLocks, DOCUMENT);
      tester.context.workMax = workMax;
      return run(tester, name, ...words) === ERROR;
    });
    expect(refusals).toEqual([true, false]);
  });
});
