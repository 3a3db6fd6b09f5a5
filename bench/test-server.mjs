// Measures the CPU time that a fresh process needs to import `kvorum/testing` and get a first
// reply, compared with `open`, and the time of a reset. Run `npm run build`, and then this file.
// With NODE_COMPILE_CACHE=DIRECTORY, all processes but the first use a warm compile cache.
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

const PROCESSES = 9;
const RESETS = 50;
/** The work of a small test, before each reset. */
const TEST = [
  ...Array.from({ length: 100 }, (_, at) => `SET key:${at} value EX 60`),
  'SCRIPT LOAD "return 1"',
  "KV.ONCE token INCR counter",
  "ACL SETUSER ann on",
  "CONFIG SET notify-keyspace-events KEA",
];

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Sends inline commands on a new connection, and waits for their replies. */
async function send(port, commands) {
  const socket = createRequire(import.meta.url)("node:net").connect(port, "127.0.0.1");
  socket.write([...commands, "PING", ""].join("\r\n"));
  let replies = "";
  await new Promise((resolve, reject) => {
    socket.on("error", reject).on("data", (bytes) => {
      replies += bytes.toString();
      if (replies.endsWith("+PONG\r\n")) resolve();
    });
  });
  socket.destroy();
  if (/^-/m.test(replies)) throw new Error(replies);
}

async function measure(entry) {
  const startMs = cpuMs();
  const { open, startTestServer } = await import(entry);
  const server = await (startTestServer?.() ?? open(":memory:", { listen: { port: 0 } }));
  await send(server.port, []);
  const figures = { "first reply, CPU": [cpuMs() - startMs] };
  const resets = startTestServer === undefined ? 0 : RESETS;
  for (let round = 0; round < resets; round++) {
    await send(server.port, TEST);
    await server.advance(1_000);
    const [beforeMs, cpuBeforeMs] = [performance.now(), cpuMs()];
    await server.reset();
    const name = round === 0 ? "first reset" : "later resets";
    (figures[`${name}, elapsed`] ??= []).push(performance.now() - beforeMs);
    (figures[`${name}, CPU`] ??= []).push(cpuMs() - cpuBeforeMs);
  }
  await server.close();
  return figures;
}

function compare() {
  const all = new Map();
  for (let run = 0; run < PROCESSES; run++) {
    for (const entry of ["kvorum", "kvorum/testing"]) {
      const output = execFileSync(process.execPath, [fileURLToPath(import.meta.url), entry]);
      for (const [figure, values] of Object.entries(JSON.parse(output.toString()))) {
        const name = `${entry}: ${figure}`;
        all.set(name, [...(all.get(name) ?? []), ...values]);
      }
    }
  }
  for (const [name, values] of all) {
    values.sort((left, right) => left - right);
    const [least, median] = [values[0], values[values.length >> 1]];
    console.log(`${name}: median ${median.toFixed(1)} ms, least ${least.toFixed(1)} ms`);
  }
}

if (process.argv[2] === undefined) compare();
else console.log(JSON.stringify(await measure(process.argv[2])));
