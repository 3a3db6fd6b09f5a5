// Checks that identifiers in backticks in the documentation exist in the code, to catch pages that
// a rename missed. It compares words without resolving them, so a name that is used elsewhere
// passes.
import { pathSuffixes, isPage, matchesOf, OWN_TEST, pathPrefixes } from "./links.ts";
import type { TextFile } from "./repository.ts";
import type { TidyFinding, Source } from "./source.ts";

/**
 * Valid names that are created by the build, assembled at run time, or belong to other programs.
 */
const NOT_IN_CODE: ReadonlySet<string> = new Set([
  "dist/",
  "dist/command/",
  "EVALSHA_RO",
  "KV_REST_API_TOKEN",
  "KV_REST_API_URL",
  "automaticDeserialization",
  "readYourWrites",
  "local_lock",
  "start_period",
  "rename_from",
  "SO_REUSEPORT",
]);
/** The changelog is exempt, because it also describes earlier releases. */
const CHANGELOG = "CHANGELOG.md";

/**
 * Matches inline code. Fenced blocks are matched only to skip them, since examples invent names.
 */
const SPAN = /```.*?```|`([^`]+)`/gs;
const WORD = /[A-Za-z_]\w*/g;
/**
 * Matches `camelCase`, `PascalCase` and `with_underscores`, but not plain words or command names.
 */
const IDENTIFIER = /^[A-Z][a-z]|[a-z][A-Z]|[^\W_]_[^\W_]/;
/** Matches a whole code span of the form `name`, `#name()`, `Class.member` or `call(arguments)`. */
const NAME = /^#?([A-Za-z_]\w*(?:\.#?[A-Za-z_]\w*)*)(?:\(.*\))?$/s;
const MEMBER = /^([A-Z][a-z]\w*)\.#?(\w+)$/;
const DIRECTORY = /^([a-z][\w-]*(?:\/[\w-]+)*)\/$/;

/** Checks the identifiers and directories that pages mention. */
export function checkIdentifiers(
  files: readonly TextFile[],
  sources: readonly Source[],
): TidyFinding[] {
  const code = new Map(sources.map((source) => [source.path, withoutComments(source)]));
  const wordsOfFiles = files
    .filter((file) => !isPage(file) && file.path !== OWN_TEST)
    .map(({ path, text }) => new Set((code.get(path) ?? text).match(WORD)));
  const directories = new Set(
    files.flatMap(({ path }) => pathPrefixes(path).flatMap(pathSuffixes)),
  );
  const appearInOneFile = (...names: string[]): boolean =>
    wordsOfFiles.some((words) => names.every((name) => words.has(name)));
  const existsInCode = (span: string): boolean => {
    if (NOT_IN_CODE.has(span)) return true;
    const directory = DIRECTORY.exec(span)?.[1];
    if (directory !== undefined) return directories.has(directory);
    const name = NAME.exec(span)?.[1] ?? "";
    const member = MEMBER.exec(name);
    if (member !== null) return appearInOneFile(member[1]!, member[2]!);
    return name.split(/\.#?/).every((word) => !IDENTIFIER.test(word) || appearInOneFile(word));
  };
  return files
    .filter((file) => isPage(file) && file.path !== CHANGELOG)
    .flatMap(({ path, text }) =>
      matchesOf(text, SPAN)
        .filter(({ match: [, span] }) => span !== undefined && !existsInCode(span))
        .map(({ line, match: [, span] }) => ({
          path,
          line,
          message: `${span} is not in the code; correct it, or add it to NOT_IN_CODE in tidy`,
        })),
    );
}

/** Removes comments, so that a name which survives only in a comment counts as missing. */
function withoutComments({ text, comments }: Source): string {
  const starts = [0, ...comments.map(({ end }) => end)];
  return starts.map((start, at) => text.slice(start, comments[at]?.start)).join(" ");
}
