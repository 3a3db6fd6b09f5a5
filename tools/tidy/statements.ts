// Two kinds of statement that oxlint has no rule for: re-exports, and `catch` blocks that contain
// only a comment.
import {
  child,
  children,
  findingAt,
  isProduct,
  walk,
  type TidyFinding,
  type Source,
} from "./source.ts";

/** The entry points of the package, and of code that is loaded on demand. */
const ENTRIES = new Set(["src/index.ts", "src/cluster/search/engine.ts"]);

/** Checks re-exports in src/ and `catch` blocks in product code. */
export function checkStatements(sources: readonly Source[]): TidyFinding[] {
  const modules = sources.filter(({ path }) => path.startsWith("src/") && !ENTRIES.has(path));
  const catching = sources.filter(({ path, text }) => isProduct(path) && text.includes("catch"));
  return [...modules.flatMap(checkReExports), ...catching.flatMap(checkCatches)];
}

function checkReExports(source: Source): TidyFinding[] {
  const message =
    "only an entry point may re-export; import the name from the file that declares it";
  return children(source.program, "body")
    .filter((node) => node.type.startsWith("Export") && node["source"])
    .map((node) => findingAt(source, node.start, message));
}

/** Unlike oxlint's `no-empty`, this check does not accept a comment in place of a statement. */
function checkCatches(source: Source): TidyFinding[] {
  const message = "an empty catch hides a failure; handle the error or let it propagate";
  const found: TidyFinding[] = [];
  walk(source.program, (node) => {
    if (node.type === "CatchClause" && children(child(node, "body"), "body").length === 0) {
      found.push(findingAt(source, node.start, message));
    }
  });
  return found;
}
