// Owns the processes and temporary directories of one test file. They are always cleaned up, even
// if the test process is killed.
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { inheritedEnv, Program } from "./program.ts";

/** The root directory of the repository. */
export const repository: string = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const REAPER = join(repository, "bench", "servers", "reaper.mjs");
const TMPFS = "/dev/shm";
/** Enough space for the files of all tests that run concurrently. */
const FREE_BYTES_MIN = 8 * 2 ** 30;

/** The command of this checkout. Earlier releases reject the setting below. */
const OWN_COMMAND = join(repository, "bin", "kvorum");
/** With the default size of 64 MiB, each node writes and syncs 130 MB of empty log at startup. */
const SMALL_SEGMENTS = { KVORUM_DEBUG_SEGMENT_SIZE: "4mb" };

/** Whether test data can be in tmpfs, where the syncs of one test do not delay other tests. */
function hasTmpfsSpace(): boolean {
  if (process.env["TMPDIR"] !== undefined || !existsSync("/proc/mounts")) return false;
  const mounts = readFileSync("/proc/mounts", "utf8").split("\n");
  const mount = mounts.findLast((line) => line.includes(` ${TMPFS} tmpfs rw`));
  // Some tests install programs in their directory and run them.
  if (mount === undefined || mount.includes("noexec")) return false;
  const { bavail, bsize } = statfsSync(TMPFS);
  return Math.min(bavail * bsize, process.availableMemory()) >= FREE_BYTES_MIN;
}

/** Starts processes and creates directories. {@link close} kills and removes all of them. */
export class Lab {
  /** The temporary root directory of this instance. */
  readonly directory: string;
  readonly #programs = new Set<Program>();
  readonly #reaper: ChildProcess;
  readonly #hasSmallSegments: boolean;
  readonly #cleanups: (() => void)[] = [];
  #directories = 0;
  #isClosed = false;

  /**
   * @param storage With "disk", servers use a real disk and WAL segments of the default size, which
   *   durability, fault and timing tests need.
   * @param parent The directory in which to create {@link directory}, instead of the default.
   */
  constructor(storage: "disk" | "anywhere" = "anywhere", parent?: string) {
    this.#hasSmallSegments = storage === "anywhere";
    parent ??= storage === "anywhere" && hasTmpfsSpace() ? TMPFS : tmpdir();
    this.directory = mkdtempSync(join(parent, "kvorum-test-"));
    // The reaper kills the processes and removes the directory if the test process is killed first.
    this.#reaper = spawn(process.execPath, [REAPER], {
      detached: true,
      env: inheritedEnv,
      stdio: ["pipe", "ignore", "inherit"],
    });
    this.#reaper.unref();
    this.#notifyReaper("folder", this.directory);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Registers a function that {@link close} calls. */
  onClose(cleanup: () => void): void {
    this.#cleanups.push(cleanup);
  }

  /** Creates an empty directory inside {@link directory}, and returns its path. */
  freshDirectory(name: string): string {
    const path = join(this.directory, `${name}-${this.#directories++}`);
    mkdirSync(path);
    return path;
  }

  /** Starts a process in its own process group. */
  start(command: string, args: readonly string[], environment?: NodeJS.ProcessEnv): Program {
    const isSmall = this.#hasSmallSegments && [command, ...args].includes(OWN_COMMAND);
    const program = new Program(command, args, { ...(isSmall && SMALL_SEGMENTS), ...environment });
    this.#programs.add(program);
    this.#notifyReaper("group", program.pid);
    void this.#untrackOnExit(program);
    return program;
  }

  /** Kills all processes. Idle clusters of earlier tests would slow down the later ones. */
  async killAll(): Promise<void> {
    await Promise.all([...this.#programs].map((program) => program.kill()));
  }

  /** Kills all remaining processes and removes the directory. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
    await this.killAll();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 20 });
    this.#notifyReaper("folder-removed", this.directory);
    this.#reaper.stdin?.end();
  }

  async #untrackOnExit(program: Program): Promise<void> {
    await program.exited;
    this.#programs.delete(program);
    this.#notifyReaper("group-ended", program.pid);
  }

  #notifyReaper(verb: string, what: string | number): void {
    this.#reaper.stdin?.write(`${verb}\t${what}\n`);
  }
}
