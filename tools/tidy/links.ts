// Files and headings that pages link to or name, and pages that code names, are there.
import { posix } from "node:path";
import type { TextFile } from "./repository.ts";
import type { Finding } from "./source.ts";

/** A place in the repository that a file refers to. */
interface Link {
  readonly line: number;
  /** From the repository's root, without a slash at its end. */
  readonly target: string;
  readonly heading: string | null;
}

const LINK = /\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)/g;
const PAGE_IN_CODE = /(?<![\w/.])(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g;
const SOURCE_IN_PAGE = /`([\w./-]+\.(?:ts|mjs))`/g;
/** Its links and names are made up. */
export const OWN_TEST = "tools/tidy.test.ts";

/** Checks the links of all files. */
export function checkLinks(files: readonly TextFile[]): Finding[] {
  const pages = files.filter(isPage);
  const paths = new Set(files.flatMap(({ path }) => withFolders(path)));
  const ends = new Set(files.flatMap(({ path }) => endsOf(path)));
  const headings = new Map(pages.map(({ path, text }) => [path, headingsOf(text)]));
  const complaintAbout = ({ target, heading }: Link): string | null => {
    if (!paths.has(target)) return missing(target);
    if (heading === null || headings.get(target)?.has(heading) !== false) return null;
    return `${target} has no heading #${heading}; link to one that is there`;
  };
  const named = pages.flatMap(({ path, text }) =>
    matchesOf(text, SOURCE_IN_PAGE)
      .filter(({ match }) => !ends.has(match[1]!))
      .map(({ line, match }) => ({ path, line, message: missing(match[1]!) })),
  );
  const linked = files
    .filter(({ path }) => path !== OWN_TEST)
    .flatMap((file) =>
      linksOf(file).flatMap((link) => {
        const message = complaintAbout(link);
        return message === null ? [] : [{ path: file.path, line: link.line, message }];
      }),
    );
  return [...named, ...linked];
}

function missing(path: string): string {
  return `${path} is not there; name the file as it is now`;
}

/** Whether a file is a page of the documentation. */
export function isPage({ path }: TextFile): boolean {
  return path.endsWith(".md");
}

/** The links of a page within the repository; of another file, the pages that it names. */
export function linksOf(file: TextFile): Link[] {
  const [pattern, folder] = isPage(file) ? [LINK, posix.dirname(file.path)] : [PAGE_IN_CODE, "."];
  return matchesOf(file.text, pattern).map(({ line, match: [, path, heading] }) => ({
    line,
    target: path === "" ? file.path : posix.join(folder, path!).replace(/\/$/, ""),
    heading: heading ?? null,
  }));
}

/** All matches of a pattern, each with the number of the line in which it begins. */
export function matchesOf(text: string, pattern: RegExp): { line: number; match: string[] }[] {
  return [...text.matchAll(pattern)].map((match) => ({
    line: text.slice(0, match.index).split("\n").length,
    match,
  }));
}

/** `a/b/c.ts` as `a`, `a/b` and `a/b/c.ts`. */
export function withFolders(path: string): string[] {
  return path.split("/").map((_, last, parts) => parts.slice(0, last + 1).join("/"));
}

/** `a/b/c.ts` as `a/b/c.ts`, `b/c.ts` and `c.ts`. */
export function endsOf(path: string): string[] {
  return path.split("/").map((_, first, parts) => parts.slice(first).join("/"));
}

/** As sites for repositories name them in addresses. */
function headingsOf(text: string): ReadonlySet<string> {
  const titles = text.replaceAll(/```.*?```/gs, "").matchAll(/^#+ (.*)$/gm);
  const words = [...titles].map(([, title]) => title!.replaceAll(/\]\([^)]*\)/g, "").trim());
  return new Set(
    words.map((title) =>
      title
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}_ -]/gu, "")
        .replaceAll(" ", "-"),
    ),
  );
}
