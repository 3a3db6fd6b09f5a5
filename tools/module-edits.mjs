// Parses and edits the modules that the build has bundled.
import { createRequire } from "node:module";

/** Returns the syntax tree and the comments of an ES module. */
export function parseModule(file, text) {
  // Loaded here, because the build script must be importable before dependencies are installed.
  const { parseSync } = createRequire(import.meta.url)("oxc-parser");
  const { program, comments, errors } = parseSync(file, text, { sourceType: "module" });
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`);
  return { program, comments };
}

/** Replaces ranges of a text, which must not overlap. */
export function applyEdits(source, edits) {
  let [result, at] = ["", 0];
  for (const { start, end, text } of edits.toSorted((one, other) => one.start - other.start)) {
    result += source.slice(at, start) + text;
    at = end;
  }
  return result + source.slice(at);
}
