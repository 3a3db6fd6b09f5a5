// Builds the documentation site into site/dist/, and fails if it has a dead link or anchor.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { build } from "vitepress";
import { deadLinks } from "./dead-links.mjs";
import { generateLibrary } from "./library.mjs";
import { collectPages, pages } from "./pages.mjs";

rmSync(pages, { recursive: true, force: true });
collectPages(await generateLibrary());
await build(import.meta.dirname);
const dead = deadLinks(join(import.meta.dirname, "dist"));
for (const message of dead) console.error(message);
console.log(`site: built in site/dist/; dead links and anchors: ${dead.length}`);
process.exitCode = dead.length === 0 ? 0 : 1;
