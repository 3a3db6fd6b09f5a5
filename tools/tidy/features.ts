// The server's core knows no feature: it imports none, neither itself nor through other files.
import { findingAt, importsOf, isProduct, type Finding, type Source } from "./source.ts";

const SERVER = "src/server/";
const CORE = `${SERVER}core/`;
const FEATURES = `${SERVER}features/`;

/** Checks every import of the core, those of types too. */
export function checkCore(sources: readonly Source[]): Finding[] {
  const server = sources.filter(({ path }) => path.startsWith(SERVER) && isProduct(path));
  const byPath = new Map(server.map((source) => [source.path, source]));

  /** The files from this one to a feature; null: it leads to none, but perhaps by the core. */
  const wayFrom = (path: string | null, seen: Set<string>): string[] | null => {
    if (path === null || path.startsWith(CORE) || seen.has(path)) return null;
    if (path.startsWith(FEATURES)) return [path];
    seen.add(path);
    const source = byPath.get(path);
    for (const { target } of source === undefined ? [] : importsOf(source)) {
      const way = wayFrom(target, seen);
      if (way !== null) return [path, ...way];
    }
    return null;
  };

  const core = server.filter(({ path }) => path.startsWith(CORE));
  return core.flatMap((source) =>
    importsOf(source).flatMap(({ target, offset }) => {
      const way = wayFrom(target, new Set());
      if (way === null) return [];
      const message = `the core reaches a feature (${way.join(" -> ")}); give it a hook`;
      return [findingAt(source, offset, message)];
    }),
  );
}
