// Collects the input of VitePress: the README, and everything that can be reached from it by links.
// Pages keep their paths, and a linked file that is not Markdown gets a page that displays it.
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { fileURLToPath } from "node:url";

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
export const pages = join(root, "site", ".build", "pages");

/** Matches the path of a relative link. Code is matched only to skip it. */
const LINK = /(`+).+?\1|(?<=\]\()(?!\w+:)([^)#\s]+)/gs;
const IMAGE = /\.(png|svg)$/;
const LIBRARY_MARKER = /<!-- The site replaces the rest of this page.*/s;
const LANGUAGES = { mjs: "js", service: "ini" };

/** Returns the path of the page or image that represents a file of the repository. */
export function pageOf(path) {
  if (IMAGE.test(path)) return path;
  if (path.endsWith(".md")) return path.replace(/README\.md$/, "index.md");
  return `files/${path.replaceAll(".", "-")}.md`;
}

function write(path, contents) {
  mkdirSync(dirname(join(pages, path)), { recursive: true });
  writeFileSync(join(pages, path), contents);
}

function listing(path, text) {
  const extension = posix.extname(path).slice(1);
  const fence = "`".repeat(5);
  const code = `${fence}${LANGUAGES[extension] ?? extension}\n${text.trimEnd()}\n${fence}`;
  return `# ${posix.basename(path)}\n\nThis is \`${path}\` in the repository.\n\n${code}\n`;
}

/** Writes all pages. `libraryIndex` is the Markdown that lists the library's exports. */
export function collectPages(libraryIndex) {
  const paths = new Set(["README.md"]);
  const follow = (from, link) => {
    const target = posix.join(posix.dirname(from), link);
    const file = join(root, target);
    if (!existsSync(file)) throw new Error(`${from}: dead link ${link}`);
    if (!statSync(file).isFile()) throw new Error(`${from}: link to a file in ${link} instead`);
    paths.add(target);
    return `/${pageOf(target)}`;
  };
  // Iterating over a set also visits the paths that are added along the way.
  for (const path of paths) {
    const contents = readFileSync(join(root, path));
    if (IMAGE.test(path)) write(path, contents);
    else if (!path.endsWith(".md")) write(pageOf(path), listing(path, contents.toString()));
    else {
      const parts = contents.toString().split(LIBRARY_MARKER);
      parts[0] = parts[0].replaceAll(LINK, (all, _, link) => (link ? follow(path, link) : all));
      write(pageOf(path), parts.join(libraryIndex));
    }
  }
  cpSync(join(root, "dashboard/public/favicon.svg"), join(pages, "public/favicon.svg"));
}
