// Disk faults for real nodes that use the disk engine: bit flips in value files, and full file
// systems.
import { execFileSync } from "node:child_process";
import { closeSync, fstatSync, openSync, readdirSync, readSync, rmSync, statfsSync } from "node:fs";
import { statSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { codeOf } from "../../../src/base/errors.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import type { NemesisContext } from "../context.ts";
import { type ActiveFault, type Fault, fault } from "./fault.ts";

const BALLAST = "ballast";
const MIB = 1024 * 1024;
/** Small data sets get fewer flips, so that no value is likely to be corrupt on all replicas. */
const MEGABYTES_PER_FLIP = 200;
const FLIPS_MAX = 10;
const FULL_MS = 20_000;
/** The time within which nodes detect that disk space is free again. */
const SPACE_DETECTED_MS = 15_000;

/** Flips bits in the value files of all running nodes. */
export const BIT_FLIPS: Fault = fault("bit flips", 1, ({ cluster, settings }, _, random) => {
  const count = Math.min(FLIPS_MAX, Math.ceil(settings.megabytes / MEGABYTES_PER_FLIP));
  const flipped = cluster.nodes.map(({ data }) => flipBits(data, count, random));
  return { what: `${flipped.join(", ")} bits`, undo: null };
});

function fillDisks(context: NemesisContext, _: unknown, random: SimRandom): ActiveFault | null {
  const parents = context.cluster.nodes.map(({ data }) => dirname(data));
  const own = context.settings.dir === undefined ? [] : parents.filter(isOwnFileSystem);
  if (own.length === 0) {
    context.report.announce("SKIPPED: full disks need separate file systems; see --dir");
    return null;
  }
  const full = random.chance(0.3) ? own : [random.pick(own)];
  const undo = (): void => {
    for (const directory of full) rmSync(join(directory, BALLAST), { force: true });
  };
  context.lab.onClose(undo);
  context.diskFullUntilMs = performance.now() + FULL_MS + SPACE_DETECTED_MS;
  for (const directory of full) fillUp(directory, random.between(8, 64) * MIB);
  return { what: full.join(", "), undo };
}

export const FULL_DISK: Fault = fault("full disk", 1, fillDisks, "none", [FULL_MS, FULL_MS]);

/**
 * Flips `count` random bits in the value files of a data directory. Returns how many were flipped.
 */
function flipBits(data: string, count: number, random: SimRandom): number {
  const directory = join(data, "values");
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const files = names.filter((name) => name.endsWith(".values"));
  let flipped = 0;
  for (let left = count; left > 0 && files.length > 0; left--) {
    if (flipIn(join(directory, random.pick(files)), random)) flipped++;
  }
  return flipped;
}

/** Flips one random bit. Returns false if the file is empty or has just been removed. */
function flipIn(path: string, random: SimRandom): boolean {
  let file: number;
  try {
    file = openSync(path, "r+");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return false;
    throw error;
  }
  const at = Math.floor(random.fraction() * fstatSync(file).size);
  const byte = Buffer.alloc(1);
  const hasByte = readSync(file, byte, 0, 1, at) === 1;
  if (hasByte) writeSync(file, Buffer.of(byte[0]! ^ 1), 0, 1, at);
  closeSync(file);
  return hasByte;
}

/**
 * Whether a directory is a mount point. Only those are filled, so that nothing else is affected.
 */
function isOwnFileSystem(directory: string): boolean {
  return statSync(directory).dev !== statSync(dirname(directory)).dev;
}

/** Allocates a ballast file that leaves only `leftBytes` of free space. */
function fillUp(directory: string, leftBytes: number): void {
  const { bavail, bsize } = statfsSync(directory);
  const bytes = Math.max(bsize, bavail * bsize - leftBytes);
  execFileSync("fallocate", ["--length", `${bytes}`, join(directory, BALLAST)]);
}
