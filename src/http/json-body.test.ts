// Tests that JSON bodies are parsed without changing or dropping anything.
import { expect, test } from "vitest";
import { parseJson } from "./json-body.ts";

const parse = (text: string): unknown => parseJson(Buffer.from(text));

test("returns integers that would be rounded as strings", () => {
  expect(parse('["DEL", 9007199254740993]')).toEqual(["DEL", "9007199254740993"]);
  expect(parse('{"id":-12345678901234567890,"n":[9007199254740991,1]}')).toEqual({
    id: "-12345678901234567890",
    n: [9_007_199_254_740_991, 1],
  });
  expect(parse("9007199254740993")).toBe("9007199254740993");
});

test("returns other numbers that would be rounded as strings", () => {
  const numbers = ["0.1234567890123456789", "-1234567890123456789.5", "1e400", "1E-400"];
  expect(parse(`[${numbers.join()}]`)).toEqual(numbers);
});

test("rejects what JSON.parse would change or drop", () => {
  expect(() => parseJson(Buffer.from('["\xFF"]', "latin1"))).toThrow("not valid UTF-8");
  for (const text of [String.raw`["\ud800"]`, String.raw`{"\ude00\ud83d": 1}`])
    expect(() => parse(text)).toThrow("lone surrogate");
  for (const text of ['[{"a": {"b": 1}, "a" : 2}]', String.raw`{"a": 1, "\u0061": 2}`])
    expect(() => parse(text)).toThrow('"a" occurs twice');
});

test("parses everything else like JSON.parse", () => {
  const long = "1234567890123456789";
  for (const text of [
    `"${long}"`,
    `{"${long}": "a \\" ${long}"}`,
    `[0.30000000000000004, 1.500000000000000000000, 0e999, 1e3, -0, 1.5E+300, true, null]`,
    String.raw`[{"a": {"a": 1}, "b": [{"a": "\ud83d\ude00"}]}, {"a": "\\ud800"}]`,
  ]) {
    expect(parse(text)).toEqual(JSON.parse(text));
  }
  for (const text of [
    `0${long}`,
    `[1 ${long}`,
    `${long}${long}.`,
    `-`,
    `--${long}`,
    `{${long}: 1}`,
  ]) {
    expect(() => parse(text)).toThrow("not valid JSON");
  }
});

test("finds the escape sequences and the end of a string of any length", () => {
  for (let length = 120; length < 140; length++) {
    const text = "x".repeat(length);
    const strings = [text, `${text}"1e400`, `${text}\\`, `\\${text}\n${text}"`];
    const list = JSON.stringify(strings).slice(0, -1);
    expect(parse(`${list},1e400]`)).toEqual([...strings, "1e400"]);
    expect(() => parse(String.raw`["${text}\ud800"]`)).toThrow("lone surrogate");
    expect(() => parse(`["${text}`)).toThrow("not valid JSON");
  }
});
