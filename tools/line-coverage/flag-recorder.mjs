// Imported after strip-types.mjs by each process of a measured simulation. It instruments the
// modules of src/, and writes records like those of recorder.cjs when the process exits.
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { register } from "node:module";
import { join } from "node:path";
import { FLAGS, instrument } from "./instrument.mjs";

const ROOT = new URL("../../", import.meta.url).href;
const AS_HOOKS = "?hooks";
const scripts = [];

if (!import.meta.url.endsWith(AS_HOOKS)) {
  register(import.meta.url + AS_HOOKS);
  process.on("exit", save);
}

/** The Node.js module hook that loads a module's source text. */
export async function load(url, context, loadOther) {
  const loaded = await loadOther(url, context);
  if (!url.startsWith(`${ROOT}src/`) || !url.endsWith(".ts")) return loaded;
  const [path, { length }] = [url.slice(ROOT.length), loaded.source];
  const { code, ranges } = instrument(path, loaded.source);
  const own = JSON.stringify(import.meta.url.slice(0, -AS_HOOKS.length));
  const script = JSON.stringify({ path, length, ranges });
  const head = `import { flagsOf as $flagsOf } from ${own}; const ${FLAGS} = $flagsOf(${script});`;
  return { ...loaded, source: head + code };
}

/** Returns the flags of a module that is being loaded. */
export function flagsOf(script) {
  const flags = new Uint8Array(script.ranges.length);
  scripts.push({ ...script, flags });
  return flags;
}

function save() {
  const records = scripts.map(({ path, length, ranges, flags }) => {
    const counted = ranges.map(([start, end], at) => [start, end, flags[at]]);
    return { path, length, ranges: [[0, length, 1], ...counted] };
  });
  writeFileSync(
    join(process.env.COVERAGE_RECORDS, `${randomUUID()}.json`),
    JSON.stringify(records),
  );
}
