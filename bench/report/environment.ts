// Describes the machine and the versions of a run.
import { execFileSync } from "node:child_process";
import { statfsSync } from "node:fs";
import { availableParallelism, cpus, totalmem } from "node:os";
import type { Contender } from "../servers/server.ts";
import type { Environment } from "./results.ts";

/** File system names by the magic numbers of statfs(2). */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  0xef53: "ext4",
  0x58465342: "xfs",
  0x9123683e: "btrfs",
  0x794c7630: "overlayfs",
  0x2fc12fc1: "zfs",
};

function outputOf(program: string, ...args: string[]): string {
  return execFileSync(program, args, { encoding: "utf8" }).trim();
}

function versionOf(program: string): string {
  try {
    const text = outputOf(program, "--version");
    return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? text;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ENOENT") throw cause;
    throw new RangeError(`${program} was not found. Install it, or leave it out with --peers.`, {
      cause,
    });
  }
}

export function describeEnvironment(directory: string, peers: readonly Contender[]): Environment {
  const { type } = statfsSync(directory);
  return {
    processor: `${cpus()[0]?.model.trim() ?? "unknown"}, ${availableParallelism()} cores`,
    memory: `${(totalmem() / 2 ** 30).toFixed(0)} GiB`,
    "file system": FILE_SYSTEMS[type] ?? `0x${type.toString(16)}`,
    // Kvorum's launcher uses the one on the PATH.
    "Node.js": versionOf("node"),
    ...Object.fromEntries(peers.map(({ name, program }) => [name, versionOf(program)])),
  };
}

/** Returns the commit of the working tree, with a `+` if the product has uncommitted changes. */
export function currentCommit(): string {
  const git = (...args: string[]): string => outputOf("git", "-C", import.meta.dirname, ...args);
  return (
    git("rev-parse", "--short", "HEAD") + (git("status", "--porcelain", ":/src") === "" ? "" : "+")
  );
}
