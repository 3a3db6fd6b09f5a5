// The entry point of `npm run bench`. docs/reference/benchmarks.md describes the method.
import { writeFileSync } from "node:fs";
import { kvorumPath } from "../test/support/kvorum-server.ts";
import { helpText, type Options, readOptions } from "./options.ts";
import { currentCommit, describeEnvironment } from "./report/environment.ts";
import { generatedFiles } from "./report/pages.ts";
import {
  CURRENT,
  PUBLISHED_RESULTS,
  readResults,
  type Results,
  resumeResults,
} from "./report/results.ts";
import { Run } from "./run.ts";
import { runScenarios } from "./runner.ts";
import { GROUPS, PUBLISHED, select } from "./scenarios/all.ts";
import { diskDirectory } from "./servers/children.ts";
import { etcd } from "./servers/etcd.ts";
import { kvorumBuild } from "./servers/kvorum.ts";
import { kvrocks } from "./servers/kvrocks.ts";
import { redis, valkey } from "./servers/redis.ts";
import { launcherOf } from "./servers/releases.ts";

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function printList(): void {
  for (const [group, scenarios] of Object.entries(GROUPS)) {
    print(group in PUBLISHED ? group : `${group} (only when named)`);
    for (const { name, title } of scenarios)
      print(`  ${name.padEnd(26)}${title.replaceAll("`", "")}`);
  }
}

function writePages(results: Results): void {
  for (const [path, text] of generatedFiles(results)) writeFileSync(path, text);
}

async function measure(options: Options): Promise<boolean> {
  const scenarios = select(options.names);
  const peers = [redis, valkey, kvrocks, etcd].filter(({ product }) =>
    options.peers.includes(product),
  );
  const releases = options.releases.map((name) => ({ name, command: [launcherOf(name)] }));
  const builds = [...releases, ...options.builds].map(({ name, command }) =>
    kvorumBuild(`${CURRENT} ${name}`, command),
  );
  const environment = {
    ...describeEnvironment(diskDirectory(options.directory), peers),
    ...(options.isSmoke && { processor: "unspecified (smoke test)" }),
  };
  const results = resumeResults(options.results, environment);
  const run = new Run(options, [...peers, ...builds, kvorumBuild(CURRENT, [kvorumPath])]);
  const failed = await runScenarios(run, scenarios, results, currentCommit(), print);
  if (options.results === PUBLISHED_RESULTS) writePages(results);
  if (failed.length > 0) print(`These scenarios failed: ${failed.join(" ")}`);
  return failed.length === 0;
}

/** Returns whether everything succeeded. */
async function main(args: readonly string[]): Promise<boolean> {
  if (args[0] === "large") return (await import("./large/run.ts")).runLarge(args.slice(1));
  if (args[0] === "scale-out")
    return (await import("./scale-out/run.ts")).runScaleOut(args.slice(1));
  if (args[0] === "http") return (await import("./http/run.ts")).runHttp(args.slice(1));
  if (args[0] === "clients" || args[0] === "stores")
    return (await import("./clients/run.ts")).runClients(args[0], args.slice(1));
  if (args[0] === "breadth") {
    const isSaved = await (await import("./breadth/run.ts")).runBreadth(args.slice(1));
    if (isSaved) writePages(readResults(PUBLISHED_RESULTS));
    return true;
  }
  const options = readOptions(args);
  if (options.action === "measure") return measure(options);
  if (options.action === "page") writePages(readResults(options.results ?? PUBLISHED_RESULTS));
  else if (options.action === "list") printList();
  else print(helpText);
  return true;
}

try {
  // The clients of a failed scenario may keep reconnecting, which would prevent a normal exit.
  if (!(await main(process.argv.slice(2)))) process.exit(1);
} catch (error) {
  if (!(error instanceof RangeError)) throw error;
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
}
