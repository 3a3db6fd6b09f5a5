// Generates the reference of the library. TypeDoc does not support the project's version of
// TypeScript, so it reads the built declarations with an older one.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Application, Converter, ReflectionKind } from "typedoc";
import { pages, root } from "./pages.mjs";

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const entries = Object.entries(manifest.exports).filter(([, { types }]) => types !== undefined);

/** A page names its base type once, so its members need not repeat it. */
const INHERITED_FROM = /^#+ (Inherited from|Implementation of)\n\n.+\n(.+\n)*/gm;
/** Without defaults or descriptions, this table only repeats the signature. */
const TYPE_PARAMETERS = /^#+ Type Parameters\n\n\| Type Parameter \|\n(.+\n)*/gm;

const OPTIONS = {
  entryPoints: entries.map(([, { types }]) => join(root, types).replaceAll("\\", "/")),
  tsconfig: join(import.meta.dirname, "tsconfig.api.json"),
  plugin: ["typedoc-plugin-markdown", "typedoc-plugin-missing-exports"],
  out: join(pages, "api"),
  name: "Library API",
  readme: "none",
  entryFileName: "index",
  logLevel: "Warn",
  disableSources: true,
  excludeExternals: true,
  excludeProtected: true,
  placeInternalsInOwningModule: true,
  sort: ["source-order"],
  sortEntryPoints: false,
  validation: { notDocumented: true },
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  expandObjects: true,
  expandParameters: true,
  parametersFormat: "table",
  typeDeclarationFormat: "table",
  pageTitleTemplates: { member: "{name}" },
};

/** Names each module as it is imported. */
function nameModules({ project }) {
  for (const module of project.children) {
    const [path] = entries.find(([, { types }]) => types === `./dist/${module.name}.d.ts`);
    module.name = manifest.name + path.slice(1);
  }
}

/** Turns the paths of pages, and names such as `Database.queue`, into links. */
function linkComments(project) {
  const main = project.getChildByName([manifest.name]);
  const link = (part) => {
    if (part.kind === "text") {
      return { ...part, text: part.text.replaceAll(/docs\/[\w/-]+\.md(#[\w-]+)?/g, "[$&](/$&)") };
    }
    const name = part.kind === "code" ? /^`([\w.]+)`$/.exec(part.text)?.[1] : undefined;
    const target = /^([A-Z]|open$|connect$)/.test(name ?? "") && main.getChildByName(name);
    return target ? { kind: "inline-tag", tag: "@linkcode", text: name, target } : part;
  };
  for (const { comment } of Object.values(project.reflections)) {
    if (comment === undefined) continue;
    comment.summary = comment.summary.map(link);
    for (const tag of comment.blockTags) tag.content = tag.content.map(link);
  }
}

/** Returns the heading under which the index lists an export. */
function groupOf(member) {
  if (member.kindOf(ReflectionKind.Function | ReflectionKind.Class)) return "Functions and classes";
  if (member.children?.some((child) => child.kindOf(ReflectionKind.Method))) return "Objects";
  return member.name.endsWith("Options") ? "Options" : "Other types and values";
}

/** Lists the exports of a module, each with the first sentence of its comment. */
function indexOf(module, exported, urls) {
  const row = (member) => {
    const { summary } = member.comment ?? member.signatures.at(-1).comment;
    const text = summary.map((part) => (part.target ? `\`${part.text}\`` : part.text)).join("");
    const [sentence] = text.replaceAll("\n", " ").split(/(?<=\.) /);
    return `| [${member.name}](/api/${urls.get(member)}) | ${sentence} |`;
  };
  const table = (list) => ["| Name | Description |", "| --- | --- |", ...list.map(row)].join("\n");
  const members = module.children
    .filter((member) => exported.has(member) && !member.isDeprecated())
    .toSorted((a, b) => groupOf(a).localeCompare(groupOf(b)) || a.name.localeCompare(b.name));
  if (module.name !== manifest.name) return [`## ${module.name}`, table(members)];
  const groups = [...new Set(members.map(groupOf))].flatMap((group) => [
    `### ${group}`,
    table(members.filter((member) => groupOf(member) === group)),
  ]);
  return [`## ${module.name}`, ...groups];
}

/** Writes a page for each type and returns their index. Throws if anything is undocumented. */
export async function generateLibrary() {
  const app = await Application.bootstrapWithPlugins(OPTIONS);
  const exported = new Set();
  // This runs before the plugin adds the types that the exports only mention.
  const noteExports = ({ project }) => {
    for (const member of project.children.flatMap(({ children }) => children)) exported.add(member);
  };
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, noteExports, Infinity);
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, nameModules);
  const urls = new Map();
  app.renderer.on("endPage", (page) => {
    urls.set(page.model, page.url);
    if (page.model.parent?.kindOf(ReflectionKind.Module) !== true) return;
    const origin = exported.has(page.model) ? "Exported by" : "Used, but not exported, by";
    const line = `[Library API](/docs/reference/library.md) · ${origin} \`${page.model.parent.name}\``;
    page.contents = page.contents
      .replaceAll(INHERITED_FROM, "")
      .replaceAll(TYPE_PARAMETERS, "")
      .replace("\n", `\n\n${line}\n`);
  });
  const project = await app.convert();
  if (project === undefined) throw new Error("TypeDoc cannot read the declarations in dist/.");
  app.validate(project);
  linkComments(project);
  await app.generateOutputs(project);
  if (app.logger.hasErrors() || app.logger.hasWarnings()) {
    throw new Error("The library reference is incomplete. Fix the doc comments named above.");
  }
  return project.children.flatMap((module) => indexOf(module, exported, urls)).join("\n\n");
}
