// `kvorum top`: a live view of the cluster, redrawn every second until the user presses q.
import { setTimeout as pause } from "node:timers/promises";
import type { Command } from "commander";
import { addHttpFlags, httpAddressOf, type HttpFlags } from "../connect-flags.ts";
import { type TopSample, TopReader } from "./top-reader.ts";
import { rateOf, topScreen } from "./top-screen.ts";

const PERIOD_MS = 1_000;
const RATES_MAX = 60;

/** The keys that quit: q, Ctrl-C, and Escape when it is not part of an escape sequence. */
const QUIT_KEYS: ReadonlySet<string> = new Set(["q", "\x03", "\x1b"]);
/** Switches to the alternate screen and hides the cursor. `LEAVE_SCREEN` restores both. */
const ENTER_SCREEN = "\x1b[?1049h\x1b[?25l";
const LEAVE_SCREEN = "\x1b[?25h\x1b[?1049l";
/** Synchronized output: a terminal that supports it draws everything between these at once. */
const [BEGIN_FRAME, END_FRAME] = ["\x1b[?2026h\x1b[H", "\x1b[J\x1b[?2026l"];

const EXAMPLES = `
Examples:
  kvorum top -p 7000
  kvorum top -p 7000 --once > now.txt   write one screen to a file

BUSY is the share of time that the node's main thread was busy. LAG is how far
the node is behind the leader's Raft log, in bytes or seconds. In a sharded
cluster, the ROLE "leader 2/6" means that the node leads two of six shards.
The four busiest shards are listed, with their average load of about 15 seconds.
Press q to quit.`;

/** Adds `kvorum top` to the program. */
export function addTopCommand(program: Command): void {
  addHttpFlags(program.command("top"))
    .summary("monitor nodes, shards, latency and hot keys")
    .option("--once", "print one screen and exit", false)
    .option("--json", "print the data once as JSON and exit", false)
    .addHelpText("after", EXAMPLES)
    .action(async (flags: HttpFlags & { readonly once: boolean; readonly json: boolean }) => {
      const isLive = process.stdout.isTTY && process.stdin.isTTY && !flags.once && !flags.json;
      if (isLive) await watch(flags);
      else process.stdout.write(`${await renderOnce(flags, flags.json)}\n`);
    });
}

async function renderOnce(flags: HttpFlags, isJson: boolean): Promise<string> {
  const sample = await new TopReader(await httpAddressOf(flags)).read();
  if (!isJson) {
    const size = { columns: Infinity, rows: Infinity };
    const history = { writes: new Map(), rates: [rateOf(sample)], ageMs: 0, problem: "" };
    return topScreen(sample, history, size).join("\n");
  }
  const { cluster, hotKeys } = sample;
  const nodes = Object.fromEntries(sample.stats);
  const shardLoads = Object.fromEntries(sample.shardLoads);
  return JSON.stringify({ cluster, nodes, hotKeys, shardLoads }, null, 2);
}

async function watch(flags: HttpFlags): Promise<void> {
  const reader = new TopReader(await httpAddressOf(flags));
  let sampledMs = performance.now();
  // The first read happens before the screen switch, so a failure is reported as a normal error.
  let sample = await reader.read();
  process.stdin.setRawMode(true).on("data", (keys: Buffer) => {
    if (QUIT_KEYS.has(keys.toString().toLowerCase())) process.exit(0);
  });
  for (const signal of ["SIGTERM", "SIGQUIT"] as const) process.on(signal, () => process.exit(0));
  process.on("exit", () => process.stdout.write(LEAVE_SCREEN));
  process.stdout.write(ENTER_SCREEN);
  let [writes, rates, problem]: [TopSample["writes"], number[], string] = [
    new Map(),
    [rateOf(sample)],
    "",
  ];
  const show = (): void => {
    const history = { writes, rates, problem, ageMs: performance.now() - sampledMs };
    draw(topScreen(sample, history, process.stdout));
  };
  process.stdout.on("resize", show);
  // Redraw even while no node replies, so that the displayed age keeps increasing.
  setInterval(show, PERIOD_MS);
  for (;;) {
    show();
    await pause(PERIOD_MS);
    const nowMs = performance.now();
    try {
      const next = await reader.read();
      writes = sample.writes;
      rates = [...rates, rateOf(next)].slice(-RATES_MAX);
      [sample, sampledMs, problem] = [next, nowMs, ""];
    } catch (error) {
      problem = error instanceof Error ? error.message : String(error);
    }
  }
}

function draw(lines: readonly string[]): void {
  process.stdout.write(
    `${BEGIN_FRAME}${lines.map((line) => `${line}\x1b[K`).join("\r\n")}${END_FRAME}`,
  );
}
