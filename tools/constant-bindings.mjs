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
