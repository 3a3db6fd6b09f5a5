// The archives in this directory: data directories and backups that releases have written, with
// the replies that those releases gave. `make-data.ts` creates them.
import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import { brotliCompressSync, brotliDecompressSync, constants, gzipSync } from "node:zlib";
import { type Lab, repository } from "../support/lab.ts";

const ARCHIVE_BYTES_MAX = 500_000;
/** A preload script that hides the name of this machine. */
const NEUTRAL_HOST = `import os from "node:os"; import { syncBuiltinESMExports } from "node:module";
os.hostname = () => "localhost"; syncBuiltinESMExports();`;

/** The path of an archive or of a JSON record. */
export function archivePath(file: string): string {
  return join(import.meta.dirname, file);
}

/** The three logs of a cluster are nearly the same, but too far apart for the window of gzip. */
const isBrotli = (name: string): boolean => name.startsWith("cluster-");
const BROTLI = {
  params: { [constants.BROTLI_PARAM_LGWIN]: 24, [constants.BROTLI_PARAM_QUALITY]: 7 },
};

/** The path of the archive with this name. */
export function packedPath(name: string): string {
  return archivePath(`${name}.tar.${isBrotli(name) ? "br" : "gz"}`);
}

/** Takes a backup with a release. The cluster stores its host and path, so both are neutral. */
export async function backUp(command: string, port: number, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  const preload = ["--import", `data:text/javascript,${encodeURIComponent(NEUTRAL_HOST)}`];
  const args = [command, "backup", `/proc/self/cwd/${basename(directory)}`, "-p", `${port}`];
  await promisify(execFile)(process.execPath, [...preload, ...args], { cwd: dirname(directory) });
}

/**
 * Packs a directory as a new archive.
 *
 * @throws Error if the archive exists, is too large, or has a path or the name of this machine.
 */
export function pack(lab: Lab, name: string, directory: string): void {
  // The disk engine's `reserve` file is large and incompressible, and a server recreates it.
  const options = ["--sparse", "--exclude=LOCK", "--exclude=reserve", "--owner=0", "--group=0"];
  const tar = execFileSync("tar", ["-c", ...options, "-C", directory, "."], { maxBuffer: 2 ** 30 });
  const local = [lab.directory, repository, `${hostname()}:`, ` on ${hostname()}`];
  const found = local.find((text) => tar.includes(text) && !text.includes("localhost"));
  if (found !== undefined) throw new Error(`${name} contains "${found}"`);
  const packed = isBrotli(name) ? brotliCompressSync(tar, BROTLI) : gzipSync(tar);
  if (packed.length > ARCHIVE_BYTES_MAX) throw new Error(`${name} has ${packed.length} bytes`);
  writeFileSync(packedPath(name), packed, { flag: "wx" });
}

/** Unpacks an archive such as `data-87d41bd-disk` into a new directory, and returns its path. */
export function unpack(lab: Lab, name: string): string {
  const directory = lab.freshDirectory(name);
  const path = packedPath(name);
  if (isBrotli(name)) {
    const input = brotliDecompressSync(readFileSync(path));
    execFileSync("tar", ["-xf", "-", "-C", directory], { input });
  } else execFileSync("tar", ["-xzf", path, "-C", directory]);
  return directory;
}

/** Reads the recorded replies with this name. */
export function recorded(name: string): unknown {
  return JSON.parse(readFileSync(archivePath(`${name}.json`), "utf8"));
}
