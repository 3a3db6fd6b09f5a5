// Makes the top-level bindings of the bundled chunks constant again. esbuild turns each top-level
// `const` and `class` into `var`, and V8 reads an imported or exported name through a mutable cell.
// Optimized code must then load and check these values at each use, instead of embedding them.
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { applyEdits, parseModule } from "./module-edits.mjs";

/**
 * Rewrites ES modules that esbuild has generated from this project's sources. No line is added or
 * removed, so source maps keep their line numbers.
 */
export function makeBindingsConstant(files) {
  const chunks = new Map(files.map((file) => [file, readChunk(file)]));
  for (const [file, chunk] of chunks) {
    const edits = chunk.program.body.flatMap((node) => {
      if (node.type === "VariableDeclaration") return declarationEdits(node, chunk);
      if (node.type === "ExportNamedDeclaration") return exportEdits(node, chunk);
      if (node.type !== "ImportDeclaration") return [];
      return importEdits(node, chunks.get(resolve(dirname(file), node.source.value)));
    });
    collectListEdits(chunk.program, chunk.text, edits);
    writeFileSync(file, applyEdits(chunk.text, edits));
  }
}

function readChunk(file) {
  const text = readFileSync(file, "utf8");
  const { program } = parseModule(file, text);
  const assigned = new Set();
  collectAssigned(program, assigned);
  const imported = new Set(
    program.body
      .filter(({ type }) => type === "ImportDeclaration")
      .flatMap(({ specifiers }) => specifiers.map(({ local }) => local.name)),
  );
  // A name that is only passed on may be mutable in the module that declares it.
  const isConstant = ({ local }) => !assigned.has(local.name) && !imported.has(local.name);
  const constantExports = program.body
    .filter(({ type, source }) => type === "ExportNamedDeclaration" && source === null)
    .flatMap(({ specifiers }) => specifiers.filter(isConstant));
  return { text, program, assigned, constantExports };
}

/** Collects the names that are assigned in any scope. In case of doubt, a name stays a variable. */
function collectAssigned(node, names, isTarget = false) {
  if (node === null || typeof node !== "object") return;
  if (isTarget && node.type === "Identifier") names.add(node.name);
  const isPattern = isTarget && node.type !== "MemberExpression";
  const target = targetOf(node);
  for (const key in node) collectAssigned(node[key], names, isPattern || node[key] === target);
}

function targetOf({ type, left, argument }) {
  if (type === "UpdateExpression") return argument;
  const isLoop = type === "ForInStatement" || type === "ForOfStatement";
  if (isLoop) return left.type === "VariableDeclaration" ? null : left;
  return type === "AssignmentExpression" ? left : null;
}

function declarationEdits({ kind, declarations, start }, { assigned }) {
  const isConstant = ({ id, init }) =>
    init !== null && id.type === "Identifier" && !assigned.has(id.name);
  if (kind !== "var" || !declarations.every(isConstant)) return [];
  return [{ start, end: start + kind.length, text: "const" }];
}

/**
 * Turns `const [a, b] = [x, y]` into `const a = x, b = y`. V8 compiles the former into ten times as
 * much bytecode, which runs an iterator until it is optimized, and uses up the budget for inlining.
 */
function collectListEdits(node, text, edits) {
  if (node === null || typeof node !== "object") return;
  if (node.type === "VariableDeclaration" && node.kind !== "var")
    for (const each of node.declarations) edits.push(...listEdits(each, text));
  for (const key in node) collectListEdits(node[key], text, edits);
}

function listEdits({ id, init }, text) {
  if (id.type !== "ArrayPattern" || init?.type !== "ArrayExpression") return [];
  const [names, values] = [id.elements, init.elements];
  const sourceOf = ({ start, end }) => text.slice(start, end);
  // The fields of an object are read before the following values, which must not change them.
  const isPlain = (name, at) =>
    name?.type === "Identifier" ||
    (name?.type === "ObjectPattern" &&
      /^\{[\w$ ,:]*\}$/.test(sourceOf(name)) &&
      values.slice(at + 1).every((value) => /^[\w$.#]+$/.test(sourceOf(value))));
  if (names.length !== values.length || names.length === 0) return [];
  if (values.some((value) => value === null || value.type === "SpreadElement")) return [];
  if (!names.every(isPlain)) return [];
  const blank = (start, end) => ({ start, end, text: text.slice(start, end).replace(/.+/g, "") });
  return [
    blank(id.start, values[0].start),
    ...values.map(({ start }, at) => ({ start, end: start, text: `${sourceOf(names[at])} = ` })),
    blank(values.at(-1).end, init.end),
  ];
}

/** Exports a copy of each constant, so that the chunk's own code does not read it from a cell. */
function exportEdits({ specifiers, start }, { constantExports }) {
  return specifiers
    .filter((specifier) => constantExports.includes(specifier))
    .flatMap((specifier) => {
      const { name } = specifier.exported;
      return [
        { start, end: start, text: `const ${name}$out = ${specifier.local.name}; ` },
        { start: specifier.start, end: specifier.end, text: `${name}$out as ${name}` },
      ];
    });
}

/**
 * Copies each imported constant. This is safe because chunks never import each other in a cycle.
 */
function importEdits({ specifiers, end }, exporter) {
  const constants = new Set(exporter?.constantExports.map(({ exported }) => exported.name));
  return specifiers
    .filter(({ imported }) => constants.has(imported?.name))
    .flatMap(({ imported, local: { name }, ...range }) => [
      { start: range.start, end: range.end, text: `${imported.name} as ${name}$in` },
      { start: end, end, text: ` const ${name} = ${name}$in;` },
    ]);
}
