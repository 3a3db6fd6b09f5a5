// Turns TypeScript and JavaScript blocks into programs, for the compiler and for Node.js.
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { transformSync } from "esbuild";
import { type Expression, parseSync, Visitor } from "oxc-parser";
import { type Lab, repository } from "../support/lab.ts";
import type { Block } from "./blocks.ts";

const MODULES = join(repository, "node_modules");
const LITERAL = /^(?:[[{"']|-?\d|(?:true|false|null|undefined)\b)/;
const SENTENCE = /^[A-Z].* .*\.$/;
const COMPILER_OPTIONS = {
  module: "nodenext",
  target: "esnext",
  lib: ["esnext"],
  types: ["node"],
  strict: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  verbatimModuleSyntax: true,
  skipLibCheck: true,
  noEmit: true,
};

/** The code around a block, which the page leaves to the reader. It can use `assert`. */
export interface Scaffold {
  /** Declares the names that the block uses. By default, `db` is connected to the server. */
  readonly prologue?: string;
  /** Checks the effects of the block. */
  readonly epilogue?: string;
}

export function isProgram({ language }: Block): boolean {
  return language === "ts" || language === "js";
}

/** Lets programs in a directory import the built package and the development dependencies. */
export function linkPackages(directory: string): void {
  const modules = join(directory, "node_modules");
  mkdirSync(modules);
  symlinkSync(repository, join(modules, "kvorum"));
  for (const name of readdirSync(MODULES)) symlinkSync(join(MODULES, name), join(modules, name));
}

function headerOf({ text }: Block, { prologue = "", epilogue = "" }: Scaffold): string {
  const code = [prologue, text, epilogue].join("\n");
  const needsDb = /\bdb\b/.test(code) && !/\bdb =/.test(code);
  const db = 'const db = await (await import("kvorum")).connect("kvorum://127.0.0.1:6379");';
  return `import assert from "node:assert/strict";\n${needsDb ? db : ""}\n${prologue}`;
}

/** Returns the compiler's errors, with page and line. JavaScript is checked like TypeScript. */
export async function typeErrors(
  lab: Lab,
  blocks: readonly Block[],
  scaffolds: ReadonlyMap<Block, Scaffold>,
): Promise<string> {
  const directory = lab.freshDirectory("types");
  linkPackages(directory);
  const headers = blocks.map((block) => headerOf(block, scaffolds.get(block) ?? {}));
  for (const [at, { text }] of blocks.entries()) {
    writeFileSync(join(directory, `${at}.mts`), `${headers[at]}\n${text}\n`);
  }
  // This package is not installed, so only Kvorum's side of its example is checked.
  writeFileSync(join(directory, "absent.d.ts"), 'declare module "unstorage";');
  const config = join(directory, "tsconfig.json");
  writeFileSync(config, JSON.stringify({ compilerOptions: COMPILER_OPTIONS }));
  const compiler = lab.start(join(MODULES, ".bin", "tsc"), ["-p", config, "--pretty", "false"]);
  const { code } = await compiler.waitForExit();
  if (code !== 0 && compiler.output === "") throw new Error("tsc failed without a message");
  return compiler.output.replace(/^.*?(\d+)\.mts\((\d+),\d+\)/gm, (_, at: string, row: string) => {
    const { page, line } = blocks[Number(at)]!;
    return `${page}:${line + Number(row) - headers[Number(at)]!.split("\n").length}`;
  });
}

/** Returns the literal with which a comment such as `1, the number of subscribers` starts. */
function literalOf(comment: string): string {
  const literal = [...comment.matchAll(/,? |$/g)]
    .map(({ index }) => comment.slice(0, index))
    .find((start) => parseSync("value.js", `(${start})`).errors.length === 0);
  if (literal === undefined) throw new Error(`"// ${comment}" does not start with a valid value`);
  return literal;
}

/**
 * Turns the comments that show results into assertions. A comment after a statement shows its value
 * if it starts with a literal. After `console.log`, it shows the output unless it is a sentence.
 */
function withAssertions({ language, text }: Block): { code: string; comments: number[] } {
  const parsed = parseSync(`example.${language}`, text, { sourceType: "module" });
  if (parsed.errors.length > 0) throw new Error(parsed.errors[0]!.message);
  const valuesByEnd = new Map<number, Expression | null>();
  new Visitor({
    ExpressionStatement: ({ end, expression }) => void valuesByEnd.set(end, expression),
    VariableDeclaration: ({ end, declarations }) =>
      void valuesByEnd.set(end, declarations.at(-1)!.init),
  }).visit(parsed.program);
  const edits: [at: number, inserted: string][] = [];
  const comments: number[] = [];
  for (const { start, value } of parsed.comments) {
    const comment = value.trim();
    const node = valuesByEnd.get(text.slice(0, start).trimEnd().length);
    if (!node) continue;
    if (text.startsWith("console.log(", node.start) && !SENTENCE.test(comment)) {
      edits.push([
        node.start + "console.log".length,
        `.shows(${start}, ${JSON.stringify(comment)})`,
      ]);
    } else if (LITERAL.test(comment)) {
      edits.push([node.start, `shows(${start}, ${literalOf(comment)}, `], [node.end, ")"]);
    } else continue;
    comments.push(start);
  }
  let code = text;
  for (const [at, inserted] of edits.sort(([one], [other]) => other - one)) {
    code = code.slice(0, at) + inserted + code.slice(at);
  }
  return { code, comments };
}

/** Returns JavaScript that runs a block, and fails unless its comments show the real results. */
export function programOf(
  block: Block,
  scaffold: Scaffold,
  localize: (source: string) => string,
): string {
  const { code, comments } = withAssertions(block);
  const source = `
    import { format as formatLog } from "node:util";
    const unchecked = new Set(${JSON.stringify(comments)});
    function shows(comment, shown, actual) {
      assert.deepEqual(actual, shown);
      unchecked.delete(comment);
      return actual;
    }
    console.log.shows = (comment, shown) => (...args) => shows(comment, shown, formatLog(...args));
    ${headerOf(block, scaffold)}
    ${code}
    ${scaffold.epilogue ?? ""}
    assert.equal(unchecked.size, 0, "a statement whose result is shown did not run");`;
  const options = { loader: "ts", target: "node26", format: "esm" } as const;
  // Fragments leave their connections open. The exit follows the disposal of `await using`.
  return `${transformSync(localize(source), options).code}\nprocess.exit();`;
}
