// Preloaded with `node --import` into a server that writes an archive. It lowers two limits of the
// built release, so that a small archive has formats that otherwise need hundreds of megabytes.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  const directory = join(process.argv[1], "../../dist/command");
  const hasLimits = (name) =>
    name.endsWith(".js") && readFileSync(join(directory, name), "utf8").includes("deltaLeavesMin:");
  const chunk = await import(
    pathToFileURL(join(directory, readdirSync(directory).find(hasLimits)))
  );
  const limits = Object.values(chunk).find((each) => typeof each?.deltaLeavesMin === "number");
  Object.assign(limits, { deltaLeavesMin: 4, txnPrepareBytesMax: 20_000 });
}
