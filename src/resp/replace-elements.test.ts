// Tests that elements are replaced at the right offsets, whatever precedes them.
import { expect, test } from "vitest";
import { replaceElements } from "./replace-elements.ts";

test.each([
  ...["$-1", "*-1", "*0", "_", ":-3", ":3", ",1.5", "#t", "-ERR 1", "$0\r\n", "$5\r\n+OK\r\n"],
  ...["=5\r\ntxt:a", "%1\r\n+a\r\n~2\r\n:1\r\n*1\r\n$2\r\n*9"],
])("keeps the element %j", (kept) => {
  const array = (first: string, second: string): Buffer =>
    Buffer.from(["*5", kept, first, kept, second, kept, ""].join("\r\n"));
  const replacements = new Map([1, 3].map((index) => [index, Buffer.from(`:${index}\r\n`)]));
  expect(replaceElements(array("+OK", "+OK"), replacements)).toEqual(array(":1", ":3"));
});
