// Preloaded into each process and thread of measured tests. It writes V8's block coverage of
// Kvorum's own code to the directory COVERAGE_RECORDS. NODE_V8_COVERAGE would also write the source
// maps of all modules for each process, and nothing for a process that is killed.
const { randomUUID } = require("node:crypto");
const { renameSync, writeFileSync } = require("node:fs");
const { Session } = require("node:inspector");
const nodePath = require("node:path");
const { pathToFileURL } = require("node:url");

const { COVERAGE_RECORDS, COVERAGE_EVERY_MS } = process.env;
const ROOT = pathToFileURL(nodePath.join(__dirname, "..", "..", "/")).href;

const session = new Session();
/** The length of each script, which V8 reports only once, as the range of its top-level code. */
const lengths = new Map();

function recordOf({ scriptId, url, functions }) {
  const path = url.startsWith(ROOT) ? url.slice(ROOT.length) : "";
  if (!/^(?:src|dist)\//.test(path)) return [];
  const ranges = functions.flatMap((one) => one.ranges);
  if (!lengths.has(scriptId)) lengths.set(scriptId, ranges[0].endOffset);
  const triples = ranges.map(({ startOffset, endOffset, count }) => [
    startOffset,
    endOffset,
    count,
  ]);
  return [{ path, length: lengths.get(scriptId), ranges: triples }];
}

/** Writes what has run since the previous call. A session in the same thread replies at once. */
function save() {
  session.post("Profiler.takePreciseCoverage", (error, coverage) => {
    if (error !== null) throw error;
    const records = coverage.result.flatMap(recordOf);
    if (records.length === 0) return;
    const file = nodePath.join(COVERAGE_RECORDS, randomUUID());
    writeFileSync(file, JSON.stringify(records));
    renameSync(file, `${file}.json`);
  });
}

if (COVERAGE_RECORDS !== undefined) {
  session.connect();
  session.post("Profiler.enable");
  session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
  process.on("exit", save);
  if (COVERAGE_EVERY_MS !== undefined) setInterval(save, Number(COVERAGE_EVERY_MS)).unref();
  // Vitest ends its workers with this signal, which by default skips the exit handlers.
  if (/vitest.dist.workers/.test(process.argv[1] ?? "")) {
    process.on("SIGTERM", () => process.exit());
  }
}
