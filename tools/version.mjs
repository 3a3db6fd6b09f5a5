// Copies the version in package.json into the files that must contain it literally. `npm version`
// runs this script. With `--check` it changes nothing and fails if a file is out of date.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./build.mjs";

/** Each match of a pattern is exactly the version. */
const VERSION_PATTERNS = {
  "src/base/release.ts": /(?<=^export const release = ")[^"]+/gm,
  "deploy/Dockerfile": /(?<=org\.opencontainers\.image\.version=")[^"]+/g,
  "deploy/compose.yaml": /(?<=image: kvorum:)\S+/g,
  "deploy/helm/kvorum/Chart.yaml": /(?<=^(?:version|appVersion): )\S+/gm,
  "deploy/kubernetes/kvorum.yaml": /(?<=image: kvorum:)\S+/g,
};

const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const isCheck = process.argv.includes("--check");

function fail(message) {
  console.error(message);
  process.exitCode = 1;
}

for (const [file, pattern] of Object.entries(VERSION_PATTERNS)) {
  const text = readFileSync(join(root, file), "utf8");
  const found = text.match(pattern);
  const stale = found?.find((each) => each !== version);
  if (found === null) fail(`${file} has no version that matches ${pattern}.`);
  else if (stale === undefined) continue;
  else if (isCheck) fail(`${file} has ${stale} instead of ${version}. Run: node tools/version.mjs`);
  else writeFileSync(join(root, file), text.replace(pattern, version));
}
