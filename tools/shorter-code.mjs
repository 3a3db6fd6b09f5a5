// Rewrites patterns of the bundled server that are slow to load, or until V8 has optimized them.
// See docs/decisions/0066-keep-the-work-of-a-round-small.md. It also minifies the code.
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { applyEdits, parseModule } from "./module-edits.mjs";

/**
 * The modules whose `#private` members become properties. These are enumerable, so the library's
 * classes, which applications may log or serialize, keep their private members.
 */
const INTERNAL = /^(?:cluster|lua|platform|raft|replica|resp|server\/core|storage|transport|wal)\//;
/** esbuild puts such a comment before the code of each module. */
const MODULE_COMMENT = /^\/\/ \.build\/compiled\/(.*)$/gm;

/** Rewrites ES modules in place. No line is added or removed. */
export function shortenCode(files) {
  // Each class has its own suffix, because a subclass may reuse a private name.
  let classes = 0;
  for (const file of files) {
    const text = readFileSync(file, "utf8");
    const modules = [...text.matchAll(MODULE_COMMENT)];
    const isInternal = ({ start }) =>
      INTERNAL.test(modules.findLast(({ index }) => index < start)?.[1] ?? "");
    const { program, comments } = parseModule(file, text);
    const edits = comments.flatMap((comment) => commentEdits(comment, text));
    const visit = (node, parent, names) => {
      if (node === null || typeof node !== "object") return;
      if (node.type === "ClassBody")
        names = withMembers(names, node, isInternal(node) ? (classes++).toString(36) : null);
      else if (node.type === "PrivateIdentifier") edits.push(...memberEdits(node, parent, names));
      else if (node.type === "ExpressionStatement") edits.push(...invariantEdits(node.expression));
      else if (node.type === "ImportDeclaration") edits.push(...builtinEdits(node, text));
      for (const key in node) visit(node[key], node, names);
    };
    visit(program, null, new Map());
    writeFileSync(file, applyEdits(text, edits));
  }
}

/** Shortens the names of local variables. Functions and classes keep theirs, for stack traces. */
export function shortenLocals(text) {
  // The minifier would also rename private methods, so they are disguised as public ones.
  const source = text.replaceAll(/#(?=[a-z_])/gi, "_PRIVATE_");
  const { code, errors } = createRequire(import.meta.url)("vite").minifySync("chunk.mjs", source, {
    module: true,
    compress: false,
    mangle: { toplevel: false, keepNames: true },
    codegen: { removeWhitespace: false, legalComments: "inline" },
  });
  if (errors.length > 0) throw new Error(errors[0].message);
  return code.replaceAll("_PRIVATE_", "#");
}

/** Makes an ES module faster to parse. It keeps licenses and the comments that name modules. */
export function minify(text) {
  const { code } = createRequire(import.meta.url)("esbuild").transformSync(
    shortenLocals(text.replaceAll(MODULE_COMMENT, "//! .build/compiled/$1")),
    { minifyWhitespace: true, lineLimit: 200 },
  );
  return code.replaceAll(/\n?\/\/! (?=\.build\/compiled\/)/g, "\n// ");
}

/** Empties the lines of an indented comment. Licenses and hints for bundlers stay. */
function commentEdits({ value, start, end }, text) {
  const lineStart = text.lastIndexOf("\n", start) + 1;
  if (!/^ +$/.test(text.slice(lineStart, start)) || /^\s*[!@#]/.test(value)) return [];
  return [{ start: lineStart, end, text: value.replaceAll(/[^\n]/g, "") }];
}

/** Adds the new names of a class's private members, which are null if they stay private. */
function withMembers(outer, { body }, suffix) {
  const names = new Map(outer);
  for (const { key } of body)
    if (key?.type === "PrivateIdentifier") names.set(key.name, suffix && `${key.name}$${suffix}`);
  return names;
}

/** The compiler has already checked that only the class itself uses the member. */
function memberEdits({ name, start, end }, parent, names) {
  const plain = names.get(name);
  if (plain === null) return [];
  const isBrandCheck = parent.type === "BinaryExpression";
  return [{ start, end, text: isBrandCheck ? `"${plain}"` : plain }];
}

/** An `import` of a built-in module evaluates all of its lazy members, which loads more modules. */
function builtinEdits({ source, specifiers, start, end }, text) {
  if (!source.value.startsWith("node:")) return [];
  const module = `process.getBuiltinModule(${source.raw})`;
  const constants = specifiers.map(
    ({ local, imported }) =>
      `const ${local.name} = ${module}${imported ? `.${imported.name}` : ""};`,
  );
  return [
    { start, end, text: constants.join("") + text.slice(start, end).replaceAll(/[^\n]/g, "") },
  ];
}

/** Turns `invariant(condition, rule)` into `(condition) || invariant(false, rule)`. */
function invariantEdits({ type, callee, arguments: args }) {
  if (type !== "CallExpression" || callee.name !== "invariant") return [];
  const { end } = args[0];
  return [
    { start: callee.start, end: callee.end, text: "" },
    { start: end, end, text: ") || invariant(false" },
  ];
}
