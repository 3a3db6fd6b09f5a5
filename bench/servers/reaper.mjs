// Cleans up after a benchmark process, however that process dies. Reads process groups and
// directories from standard input, and kills and removes them when the input closes.
//
// It runs in its own process group, so that Ctrl-C does not reach it. It is plain JavaScript
// because every test file starts one, and compiling it would take most of its run time.
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { killGroup } from "../../tools/portable.mjs";

const groups = new Set();
const directories = new Set();

for await (const line of createInterface({ input: process.stdin })) {
  const [verb, what = ""] = line.split("\t");
  if (verb === "group") groups.add(Number(what));
  else if (verb === "group-ended") groups.delete(Number(what));
  else if (verb === "folder") directories.add(what);
  else if (verb === "folder-removed") directories.delete(what);
}
for (const group of groups) killGroup(group);
for (const directory of directories)
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 });
