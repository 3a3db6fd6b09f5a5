// Clock faults for real nodes, which are injected by preloading Debian's libfaketime.
import { existsSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { SKEW_MS_MAX } from "../../faults/clocks.ts";
import type { NemesisContext } from "../context.ts";
import { type ActiveFault, fault, type FaultSchedule } from "./fault.ts";

const LIBRARY = "libfaketimeMT.so.1";
const LIBRARY_ROOTS = ["/usr/lib", "/usr/lib64", "/usr/local/lib"];
/** The directory in which libfaketime leaves files behind when a process is killed. */
const SHARED_MEMORY = "/dev/shm";
/** The maximum deviation of a clock's rate from 1. Leader leases tolerate a difference of 10%. */
const DRIFT_MAX = 0.05;
/** The library rereads its timestamp file once per second. */
const STROBE_EVERY_MS = 1_100;

/**
 * Returns the library's path, or null if it is not installed. `KVORUM_FAKETIME` overrides the
 * search.
 */
export function findFaketime(): string | null {
  const configured = process.env["KVORUM_FAKETIME"];
  const paths = configured === undefined ? LIBRARY_ROOTS.flatMap(pathsBelow) : [configured];
  return paths.find((path) => existsSync(path)) ?? null;
}

/** Debian installs the library in a subdirectory for each architecture. */
function pathsBelow(root: string): string[] {
  const directories = existsSync(root) ? readdirSync(root) : [];
  return [".", ...directories].map((directory) => join(root, directory, "faketime", LIBRARY));
}

/** Controls the clocks of three nodes. */
export class FakeClocks {
  /** The command prefix with which to start each node, by node index. */
  readonly commandPrefixes: readonly string[][];
  readonly #library: string;
  readonly #directory: string;

  constructor(library: string, directory: string) {
    this.#library = library;
    this.#directory = directory;
    this.commandPrefixes = [[], [], []];
    for (const index of this.commandPrefixes.keys()) this.setRate(index, 1);
  }

  /** Offsets a node's wall clock by `ms`. Its monotonic clock is not affected. */
  jump(index: number, ms: number): void {
    this.#writeTimestampFile(index, `${ms < 0 ? "" : "+"}${(ms / 1000).toFixed(3)}`);
  }

  /** Sets the rate of both clocks of a node, from its next start. `jump` requires a rate of 1. */
  setRate(index: number, rate: number): void {
    const own = rate === 1 ? ["FAKETIME_DONT_FAKE_MONOTONIC=1"] : [];
    const file = this.#writeTimestampFile(index, `+0 x${rate.toFixed(4)}`);
    const library = [`LD_PRELOAD=${this.#library}`, `FAKETIME_TIMESTAMP_FILE=${file}`];
    const settings = ["FAKETIME_CACHE_DURATION=1", "NO_FAKE_STAT=1", ...own];
    this.commandPrefixes[index]!.splice(0, Infinity, "env", ...library, ...settings);
  }

  /** Corrects all clocks. A drifting clock is corrected when its node next starts. */
  reset(): void {
    for (const index of this.commandPrefixes.keys()) this.setRate(index, 1);
  }

  /** Removes the files that the library left behind for a process that has exited. */
  cleanUp(pid: number): void {
    for (const name of [`faketime_shm_${pid}`, `sem.faketime_sem_${pid}`]) {
      rmSync(join(SHARED_MEMORY, name), { force: true });
    }
  }

  /** Writes a node's timestamp file. The write is atomic, because the node may read at any time. */
  #writeTimestampFile(index: number, text: string): string {
    const file = join(this.#directory, `node-${index}`);
    writeFileSync(`${file}.new`, `${text}\n`);
    renameSync(`${file}.new`, file);
    return file;
  }
}

function jump(
  context: NemesisContext,
  [index = 0]: readonly number[],
  random: SimRandom,
): ActiveFault {
  const ms = random.between(-SKEW_MS_MAX, SKEW_MS_MAX);
  context.clocks!.jump(index, ms);
  return { what: `off by ${ms} ms`, undo: () => context.clocks!.jump(index, 0) };
}

/** Makes a wall clock jump back and forth. */
function strobe(
  context: NemesisContext,
  [index = 0]: readonly number[],
  random: SimRandom,
): ActiveFault {
  const jumpAgain = (): void => {
    context.clocks!.jump(index, random.between(-SKEW_MS_MAX, SKEW_MS_MAX));
  };
  const timer = setInterval(jumpAgain, STROBE_EVERY_MS);
  const undo = (): void => {
    clearInterval(timer);
    context.clocks!.jump(index, 0);
  };
  return { what: "jumps back and forth", undo };
}

/** Changes the rate of both clocks. The node is restarted, so that no process sees a clock step. */
async function drift(
  context: NemesisContext,
  [index = 0]: readonly number[],
  random: SimRandom,
): Promise<ActiveFault> {
  const rate = 1 + (random.fraction() * 2 - 1) * DRIFT_MAX;
  await restart(context, index, rate);
  return { what: `runs at ${rate.toFixed(3)}`, undo: () => restart(context, index, 1) };
}

async function restart(context: NemesisContext, index: number, rate: number): Promise<void> {
  await context.cluster.kill(index);
  context.clocks!.setRate(index, rate);
  context.start([index]);
}

export const CLOCK_FAULTS: FaultSchedule = {
  faults: [
    fault("clock jump", 3, jump, "one", [1_500, 8_000]),
    fault("clock strobe", 2, strobe, "one", [3_000, 8_000]),
    fault("clock drift", 3, drift, "one", [3_000, 12_000]),
  ],
};
