// Keeps the components of src/cluster/ independent of the node that assembles them.
import { findingAt, importsOf, isProduct, type TidyFinding, type Source } from "./source.ts";

const CLUSTER = "src/cluster/";
const ROOTS = new Set([`${CLUSTER}node.ts`, `${CLUSTER}cluster-node.ts`]);
const MESSAGE = "a component imports the node; pass it the objects that it uses";

/** Checks that no component imports the node, even as a type. */
export function checkCoupling(sources: readonly Source[]): TidyFinding[] {
  return sources
    .filter(({ path }) => isProduct(path) && path.startsWith(CLUSTER) && !ROOTS.has(path))
    .flatMap((source) =>
      importsOf(source)
        .filter(({ target }) => ROOTS.has(target ?? ""))
        .map(({ offset }) => findingAt(source, offset, MESSAGE)),
    );
}
