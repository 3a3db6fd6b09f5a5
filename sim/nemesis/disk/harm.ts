// What happens to the files of nodes on disk: bytes flip, and the room beside them goes.
import { execFileSync } from "node:child_process";
import { closeSync, fstatSync, openSync, readdirSync, readSync, rmSync, statfsSync } from "node:fs";
import { statSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { codeOf } from "../../../src/base/errors.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";

const BALLAST = "ballast";

/** Flips a bit in each of some files of values; returns in how many. */
export function flipBits(data: string, count: number, random: SimRandom): number {
  const folder = join(data, "values");
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const files = names.filter((name) => name.endsWith(".values"));
  let flipped = 0;
  for (let left = count; left > 0; left--) {
    if (flipIn(join(folder, files[random.between(0, files.length - 1)]!), random)) flipped++;
  }
  return flipped;
}

/** False: it is empty, or has just gone. */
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
  const isThere = readSync(file, byte, 0, 1, at) === 1;
  if (isThere) writeSync(file, Buffer.of(byte[0]! ^ 1), 0, 1, at);
  closeSync(file);
  return isThere;
}

/** Only such a folder is filled: nobody else is hurt. */
export function isOwnFileSystem(folder: string): boolean {
  return statSync(folder).dev !== statSync(dirname(folder)).dev;
}

/** Takes all room but so many bytes. */
export function fillUp(folder: string, leftBytes: number): void {
  const { bavail, bsize } = statfsSync(folder);
  const bytes = Math.max(bsize, bavail * bsize - leftBytes);
  execFileSync("fallocate", ["--length", `${bytes}`, join(folder, BALLAST)]);
}

/** Gives it back. */
export function makeRoom(folder: string): void {
  rmSync(join(folder, BALLAST), { force: true });
}
