// Which tests a change can touch, for `npm test -- --changed`. Imports do not say all: tests start
// the built product and other programs, and read pages and data. In doubt a test runs.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";

/** All tests depend on these, and on what they use. */
const OF_ALL = ["package.json", "package-lock.json", "vitest.config.ts"];
/** It reads every file. */
const ALWAYS = "tools/tidy.test.ts";

/** Lines of comments, and imports of types. */
const NO_CODE = /^ *(?:\/\/|\/?\*).*$|^import type [^;]*;/gm;
const IMPORTS = /\b(?:from|import)\s*\(?"(\.[^"]*)"/g;
/** The end of a path in a text: a module that is started as a program, or as a thread. */
const NAMED_MODULES = /((?:[\w-]+\/)*[\w-]+)\.(ts|mjs|js)["'`]/g;
const READS_OR_STARTS = /"node:(?:fs|fs\/promises|child_process)"/;
const NAMES_PAGES = /\.md\b|["'`/]docs["'`/]/;

const isTest = (path: string): boolean => path.endsWith(".test.ts");
const isPage = (path: string): boolean => path.endsWith(".md");
const isModule = (path: string): boolean => /\.(?:tsx?|mjs)$/.test(path);
const isConfiguration = (path: string): boolean => /^tsconfig.*\.json$/.test(path);

/** Whether only modules use it that import or name it: it is not built, and is no example. */
function isTestCode(path: string): boolean {
  return (
    isModule(path) && /^(?:test|sim|bench)\/|^tools\/.*\.ts$|\/testing\/|\.test\.ts$/.test(path)
  );
}

/** Changed files in a repository. */
export class Change {
  readonly paths: readonly string[];
  /** The files of tests that it can touch. */
  readonly tests: readonly string[];
  /** The changed files, and the modules that import or name one, directly or through others. */
  readonly users: ReadonlySet<string>;

  /** @param sources The text of each module, by its path. */
  constructor(sources: ReadonlyMap<string, string>, paths: readonly string[]) {
    this.paths = paths;
    const code = new Map([...sources].map(([path, text]) => [path, text.replace(NO_CODE, "")]));
    const usersOf = usersIn(code, paths);
    const direct = withUsers(paths, usersOf);
    const isOfAll = OF_ALL.some((path) => direct.has(path)) || paths.some(isConfiguration);
    this.users = isOfAll ? new Set(sources.keys()) : direct;
    const hasPage = paths.some(isPage);
    const hasOther = paths.some((path) => !isPage(path) && !isTestCode(path));
    const mayRead = (text: string): boolean =>
      (hasPage && NAMES_PAGES.test(text)) || (hasOther && READS_OR_STARTS.test(text));
    const readers = [...code.keys()].filter((path) => isTestCode(path) && mayRead(code.get(path)!));
    const touched = withUsers([...this.users, ...readers, ALWAYS], usersOf);
    this.tests = [...sources.keys()].filter((path) => isTest(path) && touched.has(path)).toSorted();
  }

  /**
   * What is not committed, and what was committed since this branch left `base`.
   *
   * @throws Error when git knows no such commit.
   */
  static since(root: string, base: string): Change {
    const git = (...args: string[]): string =>
      execFileSync("git", args, { cwd: root, encoding: "utf8", stdio: "pipe" });
    const list = (command: string, ...args: string[]): string[] =>
      git(command, "-z", ...args)
        .split("\0")
        .slice(0, -1);
    const fork = git("merge-base", "--end-of-options", base, "HEAD").trim();
    const untracked = list("ls-files", "--others", "--exclude-standard");
    const changed = list("diff", "--name-only", "--no-renames", fork);
    const sources = new Map<string, string>();
    for (const path of [...list("ls-files"), ...untracked].filter(isModule)) {
      const file = posix.join(root, path);
      if (existsSync(file)) sources.set(path, readFileSync(file, "utf8"));
    }
    return new Change(sources, [...changed, ...untracked]);
  }
}

/** For each file the modules that import or name it; `changed` may be gone, and still be used. */
function usersIn(
  code: ReadonlyMap<string, string>,
  changed: readonly string[],
): Map<string, string[]> {
  const users = new Map<string, string[]>();
  const add = (path: string, user: string): void => {
    const known = users.get(path);
    if (known === undefined) users.set(path, [user]);
    else known.push(user);
  };
  const modules = [...new Set([...code.keys(), ...changed])].filter((path) => !isTest(path));
  for (const [user, text] of code) {
    for (const [, path] of text.matchAll(IMPORTS)) add(posix.join(user, "..", path!), user);
    const isProduct = user.startsWith("src/") && !isTestCode(user);
    for (const [, stem, ending] of text.replace(IMPORTS, "").matchAll(NAMED_MODULES)) {
      // The product names its threads as they are called once they are compiled.
      const end = `/${stem}.${isProduct ? "ts" : ending}`;
      for (const path of modules) if (`/${path}`.endsWith(end)) add(path, user);
    }
  }
  return users;
}

function withUsers(paths: readonly string[], users: ReadonlyMap<string, string[]>): Set<string> {
  const found = new Set(paths);
  for (const path of found) for (const user of users.get(path) ?? []) found.add(user);
  return found;
}
