// Starts and stops the processes of a benchmark. Each child leads its own process group, so killing
// it also kills its descendants. A reaper process cleans up if this process dies first.
import { type ChildProcess, spawn } from "node:child_process";
import { openSync, closeSync, readFileSync, mkdtempSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Lab } from "../../test/support/lab.ts";
import { runningPids } from "../proc.ts";

const REAPER = join(dirname(fileURLToPath(import.meta.url)), "reaper.mjs");
const TMPFS_MAGIC = 0x01021994;
const LOG_TAIL_CHARS = 2000;

/** A started process and its log file. */
export interface Child {
  readonly pid: number;
  /** Resolves when the process has exited. */
  readonly exited: Promise<void>;
  /** Returns everything that the process has written to standard output and standard error. */
  log(): string;
  /** Returns false once the process has exited. */
  isAlive(): boolean;
}

/** The child processes and the temporary directory of one benchmark run. */
export class Children {
  /** A fresh directory on a real disk, which contains all data directories. */
  readonly directory: string;
  readonly #reaper: ChildProcess;
  readonly #children = new Set<Child>();
  #lab: Lab | null = null;
  #logCount = 0;

  /** @param parent The parent of the fresh directory. See {@link diskDirectory}. */
  constructor(parent?: string) {
    this.directory = mkdtempSync(join(diskDirectory(parent), "kvorum-bench-"));
    this.#reaper = spawn(process.execPath, [REAPER], {
      detached: true,
      stdio: ["pipe", "ignore", "inherit"],
    });
    this.#reaper.unref();
    this.#notifyReaper("folder", this.directory);
  }

  /** The lab for Kvorum clusters. It is on the same disk, and {@link close} closes it. */
  get lab(): Lab {
    return (this.#lab ??= new Lab("disk", dirname(this.directory)));
  }

  /** Starts `command` in its own process group. */
  start(command: string, args: readonly string[], environment?: Record<string, string>): Child {
    const logPath = join(this.directory, `log-${this.#logCount++}.txt`);
    const log = openSync(logPath, "a");
    const env = { ...process.env, ...environment };
    const stdio = ["ignore", log, log] as const;
    const process_ = spawn(command, args, { detached: true, stdio: [...stdio], env });
    closeSync(log);
    const { pid } = process_;
    if (pid === undefined) throw new Error(`cannot start ${command}`);
    this.#notifyReaper("group", pid);
    let isAlive = true;
    const exited = new Promise<void>((resolve) => {
      process_.on("exit", () => {
        isAlive = false;
        resolve();
      });
    });
    const child: Child = {
      pid,
      exited,
      log: () => readFileSync(logPath, "utf8"),
      isAlive: () => isAlive,
    };
    this.#children.add(child);
    return child;
  }

  /** Kills a child and its whole process group with SIGKILL. */
  async kill(child: Child): Promise<void> {
    const tree = child.isAlive() ? runningPids([child.pid]) : [];
    for (const target of [-child.pid, ...tree]) signal(target, "SIGKILL");
    await child.exited;
    this.#children.delete(child);
    this.#notifyReaper("group-ended", child.pid);
  }

  /** Kills the remaining children, removes the directory, and lets the reaper exit. */
  async close(): Promise<void> {
    await this.#lab?.close();
    await Promise.all([...this.#children].map((child) => this.kill(child)));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 20 });
    this.#notifyReaper("folder-removed", this.directory);
    this.#reaper.stdin?.end();
  }

  #notifyReaper(verb: string, what: string | number): void {
    this.#reaper.stdin?.write(`${verb}\t${what}\n`);
  }
}

/**
 * Returns the directory for the data of a benchmark. The default is the system's temporary
 * directory, or /var/tmp if that is on tmpfs.
 *
 * @throws Error if `path` is on tmpfs, where fsync costs nothing.
 */
export function diskDirectory(path: string = isTmpfs(tmpdir()) ? "/var/tmp" : tmpdir()): string {
  if (isTmpfs(path)) throw new Error(`${path} lies in memory: use a folder on a disk`);
  return path;
}

/** Resolves after `ms` milliseconds. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Polls `isDone` until it returns true. An exception counts as false.
 *
 * @throws Error with the last exception and a log tail, if a child exits or the timeout expires.
 */
export async function until(
  what: string,
  children: readonly Child[],
  isDone: () => Promise<boolean>,
  { timeoutMs = 60_000, everyMs = 20 }: { timeoutMs?: number; everyMs?: number } = {},
): Promise<void> {
  const deadline = Date.now() + timeoutMs;
  let lastFailure: unknown = "the answer was no";
  for (;;) {
    try {
      if (await isDone()) return;
    } catch (error) {
      lastFailure = error;
    }
    const dead = children.find((child) => !child.isAlive());
    if (dead !== undefined || Date.now() > deadline) {
      const log = (dead ?? children[0])?.log().slice(-LOG_TAIL_CHARS) ?? "";
      const reason = dead === undefined ? `not within ${timeoutMs} ms` : "the process ended";
      throw new Error(`${what}: ${reason}; ${String(lastFailure)}\n${log}`);
    }
    await pause(everyMs);
  }
}

/** Sends a signal to a process, or to a group if `pid` is negative. Ignores one that has exited. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

function isTmpfs(directory: string): boolean {
  return statfsSync(directory).type === TMPFS_MAGIC;
}
