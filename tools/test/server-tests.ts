// Finds the tests on which `KVORUM_TEST_ENGINE`, `_SHARDS` and `_NODES` have an effect.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { root } from "./programs.ts";

const TESTS = join(root, "test");
/** Test code imports this module, directly or not, whenever it applies those variables. */
const VARIANTS = join(TESTS, "support", "sharded-mode.ts");

function appliesVariants(file: string, seen: Set<string>): boolean {
  if (file === VARIANTS) return true;
  if (seen.has(file) || !file.startsWith(TESTS) || !existsSync(file)) return false;
  seen.add(file);
  const imports = readFileSync(file, "utf8").matchAll(/ from "(\.[^"]+)";$/gm);
  return [...imports].some(([, path]) => appliesVariants(join(dirname(file), path!), seen));
}

/**
 * Returns the test files that start servers in the selected configuration.
 *
 * @param prefixes The starts of their paths in test/.
 * @throws Error if a prefix has no such file.
 */
export function testsWithServers(prefixes: readonly string[]): string[] {
  const all = readdirSync(TESTS, { recursive: true, encoding: "utf8" })
    .map((path) => path.replaceAll(sep, "/"))
    .filter((path) => path.endsWith(".test.ts"));
  return prefixes.flatMap((prefix) => {
    const paths = all.filter(
      (path) => path.startsWith(prefix) && appliesVariants(join(TESTS, path), new Set()),
    );
    if (paths.length === 0) throw new Error(`no test in test/${prefix} starts a server`);
    return paths.map((path) => `test/${path}`);
  });
}
