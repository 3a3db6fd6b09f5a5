// Preloaded into a server, this delays its positioned reads and writes and its syncs by the number
// of milliseconds in the file DATA.delay. While that is Infinity, they hang. See slow-disks.ts.
const fs = require("node:fs");

const POLL_MS = 20;
const file = `${process.argv[process.argv.indexOf("--data") + 1]}.delay`;
const sleeper = new Int32Array(new SharedArrayBuffer(4));

function currentDelayMs() {
  return fs.existsSync(file) ? Number(fs.readFileSync(file, "utf8")) : 0;
}

function later(run) {
  const ms = currentDelayMs();
  if (ms === 0) run();
  else if (ms === Infinity) setTimeout(later, POLL_MS, run);
  else setTimeout(() => run(), ms);
}

function block() {
  let delayMs;
  while ((delayMs = currentDelayMs()) === Infinity) Atomics.wait(sleeper, 0, 0, POLL_MS);
  Atomics.wait(sleeper, 0, 0, delayMs);
}

for (const name of ["read", "write", "fdatasync"]) {
  const [call, callSync] = [fs[name], fs[`${name}Sync`]];
  const isData = (args) => name === "fdatasync" || typeof args[4] === "number";
  fs[name] = (...args) => (isData(args) ? later(() => call(...args)) : call(...args));
  fs[`${name}Sync`] = (...args) => {
    if (isData(args)) block();
    return callSync(...args);
  };
}
require("node:module").syncBuiltinESMExports();
