// Tests where excerpts are cut. In the cases, `|` surrounds each match.
import { expect, test } from "vitest";
import { excerptOf } from "./excerpts.ts";

test.each([
  ["a short text is whole", "one |two| three", 20, "one |two| three"],
  ["an empty text has no parts", "", 20, ""],
  ["without a match, it is the start", "one two three four", 10, "one two…"],
  ["it ends with the text", "one two three four |five|", 12, "…four |five|"],
  ["a long match is whole", "one |extraordinary| two three", 4, "…|extraordinary|…"],
  [
    "different words outweigh repeated ones",
    "|a| |a| |a| one two three four five |a| |boot| six seven eight",
    20,
    "…five |a| |boot| six…",
  ],
  ["a surrogate pair stays whole", "😀😀😀😀|文|😀😀😀😀", 6, "…😀|文|😀…"],
])("%s", (_name, marked, length, expected) => {
  const parts = excerptOf(marked.split("|"), length);
  expect(parts.map(({ text, isMatch }) => (isMatch ? `|${text}|` : text)).join("")).toBe(expected);
});
