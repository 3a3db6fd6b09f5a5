// Preloaded into a server. On each SIGWINCH, it writes the work that the process has done since the
// previous signal to the file DATA.work. See meter.ts.
const { readFileSync, renameSync, writeFileSync } = require("node:fs");
const { Session } = require("node:inspector");
const { syncBuiltinESMExports } = require("node:module");
const timers = require("node:timers");
const { getHeapStatistics } = require("node:v8");
const { isMainThread } = require("node:worker_threads");

const COMMIT_NOTICE_MS = 2;

function readCounters() {
  const io = readFileSync("/proc/self/io", "latin1");
  const heap = getHeapStatistics();
  return {
    ms: performance.now(),
    bytes: heap.used_heap_size + heap.external_memory,
    reads: Number(/^syscr: (\d+)/m.exec(io)[1]),
    writes: Number(/^syscw: (\d+)/m.exec(io)[1]),
    iterations: performance.nodeTiming.uvMetricsInfo.loopCount,
  };
}

/**
 * A leader tells its followers the commit index after a few milliseconds. How many operations fit
 * into that time depends on the machine, so such timers are slowed down to the rate of heartbeats.
 */
function stretchShortTimers() {
  const { setTimeout } = timers;
  timers.setTimeout = (run, ms, ...rest) =>
    setTimeout(run, ms === COMMIT_NOTICE_MS ? 100 : ms, ...rest);
  syncBuiltinESMExports();
}

function start() {
  stretchShortTimers();
  const file = `${process.argv[process.argv.indexOf("--data") + 1]}.work`;
  const session = new Session();
  session.connect();
  session.post("Profiler.enable");
  session.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  let before = readCounters();
  process.on("SIGWINCH", () => {
    // The counters are read first and last, so that they exclude the work in between.
    const after = readCounters();
    session.post("Profiler.takePreciseCoverage", (error, coverage) => {
      if (error !== null) throw error;
      const scripts = coverage.result.filter(({ url }) => !url.endsWith("/probe.cjs"));
      writeFileSync(`${file}.next`, JSON.stringify({ before, after, scripts }));
      renameSync(`${file}.next`, file);
    });
    globalThis.gc({ type: "minor" });
    before = readCounters();
  });
}

if (isMainThread) start();
