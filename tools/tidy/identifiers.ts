// Names that pages put in backticks are in the code: a rename that leaves a page behind is found.
// It compares words, and does not resolve them: a name that is still used elsewhere passes.
import { endsOf, isPage, matchesOf, OWN_TEST, withFolders } from "./links.ts";
import type { TextFile } from "./repository.ts";
import type { Finding, Source } from "./source.ts";

/** Right all the same: made by the build, put together at run time, or of other programs. */
const NOT_IN_CODE: ReadonlySet<string> = new Set([
  "dist/",
  "dist/command/",
  "EVALSHA_RO",
  "local_lock",
  "rename_from",
  "SO_REUSEPORT",
]);
/** It tells of earlier releases, too. */
const CHANGELOG = "CHANGELOG.md";

/** Fenced blocks match as well, and are passed over: examples make up their own names. */
const SPAN = /```.*?```|`([^`]+)`/gs;
const WORD = /[A-Za-z_]\w*/g;
/** Not a word of English, nor a command: `camelCase`, `PascalCase` or `with_underscores`. */
const IDENTIFIER = /^[A-Z][a-z]|[a-z][A-Z]|[^\W_]_[^\W_]/;
/** `name`, `#name()`, `Class.member` or `call(arguments)`, as all of a span. */
const NAME = /^#?([A-Za-z_]\w*(?:\.#?[A-Za-z_]\w*)*)(?:\(.*\))?$/s;
const MEMBER = /^([A-Z][a-z]\w*)\.#?(\w+)$/;
const FOLDER = /^([a-z][\w-]*(?:\/[\w-]+)*)\/$/;

/** Checks identifiers and folders that pages name. */
export function checkIdentifiers(
  files: readonly TextFile[],
  sources: readonly Source[],
): Finding[] {
  const code = new Map(sources.map((source) => [source.path, withoutComments(source)]));
  const wordsOfFiles = files
    .filter((file) => !isPage(file) && file.path !== OWN_TEST)
    .map(({ path, text }) => new Set((code.get(path) ?? text).match(WORD)));
  const folders = new Set(files.flatMap(({ path }) => withFolders(path).flatMap(endsOf)));
  const areTogether = (...names: string[]): boolean =>
    wordsOfFiles.some((words) => names.every((name) => words.has(name)));
  const isThere = (span: string): boolean => {
    if (NOT_IN_CODE.has(span)) return true;
    const folder = FOLDER.exec(span)?.[1];
    if (folder !== undefined) return folders.has(folder);
    const name = NAME.exec(span)?.[1] ?? "";
    const member = MEMBER.exec(name);
    if (member !== null) return areTogether(member[1]!, member[2]!);
    return name.split(/\.#?/).every((word) => !IDENTIFIER.test(word) || areTogether(word));
  };
  return files
    .filter((file) => isPage(file) && file.path !== CHANGELOG)
    .flatMap(({ path, text }) =>
      matchesOf(text, SPAN)
        .filter(({ match: [, span] }) => span !== undefined && !isThere(span))
        .map(({ line, match: [, span] }) => ({
          path,
          line,
          message: `${span} is not in the code; rename it, or add it to NOT_IN_CODE of tidy`,
        })),
    );
}

/** A name that only comments still have is gone. */
function withoutComments({ text, comments }: Source): string {
  const starts = [0, ...comments.map(({ end }) => end)];
  return starts.map((start, at) => text.slice(start, comments[at]?.start)).join(" ");
}
