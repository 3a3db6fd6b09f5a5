// Extracts the code blocks from the Markdown of the manual.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../support/lab.ts";

const SECTIONS = ["getting-started", "concepts", "guides", "operations"];
const FENCED = /^([ >]*)(`{3,}|~{3,}) *(\w*).*\n([^]*?)^\1\2$/gm;

/** A fenced code block. */
export interface Block {
  /** The path of the page, relative to the repository. */
  readonly page: string;
  /** The line number of the opening fence. */
  readonly line: number;
  readonly language: string;
  readonly text: string;
}

/** Returns the code blocks of a page, without its diagrams. */
export function blocksOf(
  page: string,
  markdown: string = readFileSync(join(repository, page), "utf8"),
): Block[] {
  if (/```|~~~/.test(markdown.replace(FENCED, ""))) throw new Error(`${page}: unmatched fence`);
  return [...markdown.matchAll(FENCED)]
    .map(({ 1: indent, 3: language, 4: text, index }) => ({
      page,
      line: markdown.slice(0, index).split("\n").length,
      language: language!,
      text: text!.replace(new RegExp(`^${indent}`, "gm"), "").trimEnd(),
    }))
    .filter(({ language }) => language !== "mermaid");
}

/** Returns the code blocks of the README and of every page of the manual. */
export function manualBlocks(): Block[] {
  const files = SECTIONS.flatMap((section) =>
    readdirSync(join(repository, "docs", section), { recursive: true, encoding: "utf8" }).map(
      (name) => `docs/${section}/${name}`,
    ),
  );
  return ["README.md", ...files].flatMap((file) => (file.endsWith(".md") ? blocksOf(file) : []));
}

/** Values for individual blocks, by page and then by a piece of the block's text. */
export type BlockTable<T> = Readonly<Record<string, Readonly<Record<string, T>>>>;

/** Finds the block of each entry. @throws Error unless each entry has one block to itself. */
export function resolveTable<T>(blocks: readonly Block[], table: BlockTable<T>): Map<Block, T> {
  const values = new Map<Block, T>();
  for (const [page, entries] of Object.entries(table)) {
    for (const [piece, value] of Object.entries(entries)) {
      const found = blocks.filter((block) => block.page === page && block.text.includes(piece));
      if (found.length !== 1) throw new Error(`${page}: ${found.length} blocks contain "${piece}"`);
      if (values.has(found[0]!)) throw new Error(`${page}: "${piece}" is a block's second entry`);
      values.set(found[0]!, value);
    }
  }
  return values;
}
