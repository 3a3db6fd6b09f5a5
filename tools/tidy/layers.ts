// Checks the direction of imports: which directory of src/ may import which, and which layers may
// import the real platform implementation in src/platform/system/.
import { importsOf, isTestCode, findingAt, type TidyFinding, type Source } from "./source.ts";

/**
 * The layers, from top to bottom. A file may import from its own layer and from lower rows. Layers
 * in the same row must not import each other.
 */
const LAYERS: readonly (readonly string[])[] = [
  ["index.ts"],
  ["cli"],
  ["daemon"],
  ["import"],
  ["terminal"],
  ["embedded", "adapters"],
  ["bootstrap"],
  ["client"],
  ["http"],
  ["recipes"],
  ["s3"],
  ["backup"],
  ["server"],
  ["cluster"],
  ["replica"],
  ["lua"],
  ["search"],
  ["commands"],
  ["storage"],
  ["raft"],
  ["wal"],
  ["transport"],
  ["resp"],
  ["telemetry"],
  ["platform"],
  ["base"],
];

/** Layers that must not import each other, regardless of their order in `LAYERS`. */
const INDEPENDENT_LAYERS: ReadonlySet<string> = new Set([
  "raft",
  "wal",
  "resp",
  "storage",
  "transport",
]);

/** Layers that assemble the product and choose the platform that it runs on. */
const COMPOSITION_LAYERS: ReadonlySet<string> = new Set([
  "cli",
  "daemon",
  "import",
  "terminal",
  "embedded",
  "bootstrap",
  "client",
]);

/** Checks every import in product code. */
export function checkLayers(sources: readonly Source[]): TidyFinding[] {
  return sources.filter((source) => source.path.startsWith("src/")).flatMap(checkFile);
}

function checkFile(source: Source): TidyFinding[] {
  const found: TidyFinding[] = [];
  if (rankOf(layerOf(source.path)) === -1) {
    const message = `no layer "${layerOf(source.path)}" in tools/tidy/layers.ts; use a listed one`;
    found.push(findingAt(source, 0, message));
  }
  if (isTestCode(source.path)) return found;
  for (const { target, offset } of importsOf(source)) {
    const message = target === null ? null : violationOf(source.path, target);
    if (message !== null) found.push(findingAt(source, offset, message));
  }
  return found;
}

function violationOf(from: string, to: string): string | null {
  if (!to.startsWith("src/"))
    return `imports ${to} from outside src/; move what is shared into src/`;
  if (isTestCode(to))
    return `product code imports test code (${to}); take an interface as an argument`;
  const [upper, lower] = [layerOf(from), layerOf(to)];
  if (to.startsWith("src/platform/system/") && !from.startsWith("src/platform/system/")) {
    if (COMPOSITION_LAYERS.has(upper)) return null;
    return `imports ${to}; take an interface from src/platform/ as an argument`;
  }
  if (upper === lower) return null;
  if (INDEPENDENT_LAYERS.has(upper) && INDEPENDENT_LAYERS.has(lower)) {
    return `${upper}/ imports its sibling ${lower}/; combine them in a higher layer or use base/`;
  }
  if (rankOf(lower) > rankOf(upper)) return null;
  return `${upper}/ imports ${lower}/, which is not lower; use an interface in ${upper}/`;
}

/** A subfolder of src/old-data/ belongs to the layer of the same name. */
function layerOf(path: string): string {
  return path.replace("src/old-data/", "src/").split("/")[1] ?? "";
}

function rankOf(layer: string): number {
  return LAYERS.findIndex((row) => row.includes(layer));
}
