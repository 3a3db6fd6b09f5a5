// Tests edge cases of the script libraries against the results that Redis returns.
import { beforeAll, expect, test } from "vitest";
import { RespWriter } from "../../resp/writer.ts";
import { type FunctionEngine, loadScriptEngine } from "../script-engine.ts";
import { FakeScriptHost } from "../testing/fake-script-host.ts";
import { scriptArgsOf } from "../testing/script-args.ts";

let engine: FunctionEngine;

beforeAll(async () => {
  engine = await loadScriptEngine({ memoryBytesMax: 64 * 1024 * 1024 });
});

/** Returns all results of an expression as one string. */
function results(expression: string): string {
  const script = `local function show(...)
      local shown = {...}
      for i = 1, select("#", ...) do shown[i] = tostring(shown[i]) end
      return table.concat(shown, " ")
    end
    return show(${expression})`;
  const writer = new RespWriter(1024);
  engine.run(
    { source: Buffer.from(script), ...scriptArgsOf([], []) },
    new FakeScriptHost(),
    writer,
  );
  const [first = "", text = ""] = writer.take().toString("latin1").split("\r\n");
  return first.startsWith("-") ? first : text;
}

const deep = (open: string, close: string): string =>
  `("${open}"):rep(7000) .. ("${close}"):rep(7000)`;

test.each([
  [`string.find("abc", "()%1")`, "nil"],
  [`string.find("abab", "(ab)%1")`, "1 4 ab"],
  [`string.format("%.0d", -0.5)`, ""],
  [`string.format("%#.0o|%5.0x|%.0d", 0, -0.5, 7)`, "0|     |7"],
  [`string.sub("/", 1e19, 33)`, "/"],
  [`tonumber("0x")`, "nil"],
  [`tonumber(" 0x10 ")`, "16"],
  [`tonumber("0x", 16)`, "nil"],
  [`tonumber("0x1f", 16), tonumber(" -10 ", 2), tonumber("1 1", 10)`, "31 1.844674407371e+19 nil"],
  [`bit.tohex(0, 1.5)`, "00"],
  [`bit.tohex(255), bit.tohex(255, -4)`, "000000ff 00FF"],
  [`cmsgpack.unpack("\\207" .. ("\\255"):rep(8))`, "-1"],
  [`cmsgpack.unpack_limit("\\1\\2\\3", 0, 1)`, "1"],
  [`cmsgpack.unpack_limit("\\1\\2\\3", 1, 1)`, "2 2"],
  [`cmsgpack.unpack_limit("\\1\\2\\3", 0, 0)`, "1 2 3"],
  [`cjson.decode("-.5")`, "-0.5"],
  [`cjson.decode("0x1p4"), cjson.decode("0x.8")`, "16 0.5"],
  [`tostring(cjson.decode("nan(1)")):gsub("-", "")`, "nan 0"],
  [`cjson.decode("12\\0 anything")`, "12"],
  [`cjson.decode("[1, 23, -4.5e1, 0, 123456789012345678]")[5]`, "1.2345678901235e+17"],
  [`#cjson.decode('"\\\\u00e9\\\\n\\\\ud83d\\\\ude00"')`, "7"],
  [`cjson.decode_max_depth(100000), type(cjson.decode(${deep("[", "]")}))`, "100000 table"],
  [`cjson.encode({[3] = 1}), cjson.encode({1, a = 2})`, `[null,null,1] {"1":1,"a":2}`],
  [`cjson.encode({{}, {{}}, {a = {1, {b = 2}}}, "x"})`, `[{},[{}],{"a":[1,{"b":2}]},"x"]`],
  [`struct.unpack("i1fc0b", "\\255\\0\\128\\22\\128\\128\\127\\3")`, "-1  -128 7"],
  [
    `struct.unpack(">i8I8", struct.pack(">i8I8", -2^53 - 2, -1))`,
    "-9.007199254741e+15 1.844674407371e+19 17",
  ],
  [`struct.unpack("<i5i3I10", struct.pack("<i5i3I10", -2^33, -2.9, 258))`, "-8589934592 -2 258 19"],
  [`struct.pack("<i9", -1):byte(8, 9)`, "255 0"],
  [
    `cjson.encode({12.5, -0.0001, 0.00001, 0.1 + 0.2, 1e14, 1e21})`,
    "[12.5,-0.0001,1e-05,0.3,1e+14,1e+21]",
  ],
  [
    `cjson.encode_number_precision(3), cjson.encode({12.5, 1234, 0.125})`,
    "3 [12.5,1.23e+03,0.125]",
  ],
  [`("ab"):gsub(".", function(it) return (it:gsub(".", "%0%0")) end)`, "aabb 2"],
  [`table.concat({[0] = "a", "b", 2.5, -0}, "-", 0, 3)`, "a-b-2.5-0"],
])("%s is %s", (expression, expected) => {
  expect(results(expression)).toBe(expected);
});

test.each([
  [`cjson.decode('"a\\0b"')`, "unexpected end of string"],
  [`cjson.decode(".5")`, "invalid token"],
  [`cjson.decode("[1}")`, "Expected comma or array end but found T_OBJ_END at character 3"],
  [`cjson.decode("[}")`, "Expected value but found T_OBJ_END at character 2"],
  [`cjson.decode('{"a":1,}')`, "Expected object key string but found T_OBJ_END at character 8"],
  [`cjson.decode_invalid_numbers(false), cjson.decode("-0x1")`, "invalid number"],
  [`table.concat({1, {}, 3})`, "invalid value (table) at index 2 in table for 'concat'"],
])("%s fails with: %s", (expression, problem) => {
  expect(results(expression)).toContain(problem);
});
