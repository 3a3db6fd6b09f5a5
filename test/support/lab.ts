// One test file's processes and folders: everything that is started here ends with it, in all
// cases.
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { inherited, Program } from "./program.ts";

/** The repository's folder. */
export const repository: string = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const REAPER = join(repository, "bench", "servers", "reaper.mjs");
const IN_MEMORY = "/dev/shm";
/** Enough for the files of tests that run side by side. */
const FREE_BYTES_MIN = 8 * 2 ** 30;

/** The command of this checkout. Earlier releases reject the setting below. */
const OWN_COMMAND = join(repository, "bin", "kvorum");
/** With the default size of 64 MiB, each node writes and syncs 130 MB of empty log at startup. */
const SMALL_SEGMENTS = { KVORUM_DEBUG_SEGMENT_SIZE: "4mb" };

/** Whether folders can be in memory, where the syncs of one test do not delay those of others. */
function hasRoomInMemory(): boolean {
  if (process.env["TMPDIR"] !== undefined || !existsSync("/proc/mounts")) return false;
  const mounts = readFileSync("/proc/mounts", "utf8").split("\n");
  const mount = mounts.findLast((line) => line.includes(` ${IN_MEMORY} tmpfs rw`));
  // Tests install programs, and run them.
  if (mount === undefined || mount.includes("noexec")) return false;
  const { bavail, bsize } = statfsSync(IN_MEMORY);
  return Math.min(bavail * bsize, process.availableMemory()) >= FREE_BYTES_MIN;
}

/** Starts processes and makes folders; {@link close} ends and removes them all. */
export class Lab {
  /** A fresh folder. */
  readonly folder: string;
  readonly #programs = new Set<Program>();
  readonly #reaper: ChildProcess;
  readonly #hasSmallSegments: boolean;
  #folders = 0;

  /**
   * @param place "disk" gives servers a real disk and log segments of the default size, as tests of
   *   durability, faults and times need.
   */
  constructor(place: "disk" | "anywhere" = "anywhere") {
    this.#hasSmallSegments = place === "anywhere";
    const parent = place === "anywhere" && hasRoomInMemory() ? IN_MEMORY : tmpdir();
    this.folder = mkdtempSync(join(parent, "kvorum-test-"));
    // Ends the processes and removes the folder when this one is killed before it can.
    this.#reaper = spawn(process.execPath, [REAPER], {
      detached: true,
      env: inherited,
      stdio: ["pipe", "ignore", "inherit"],
    });
    this.#reaper.unref();
    this.#tell("folder", this.folder);
  }

  /** A fresh folder inside {@link folder}. */
  freshFolder(name: string): string {
    const path = join(this.folder, `${name}-${this.#folders++}`);
    mkdirSync(path);
    return path;
  }

  /** Starts a process in a process group of its own. */
  start(command: string, args: readonly string[], environment?: NodeJS.ProcessEnv): Program {
    const isSmall = this.#hasSmallSegments && [command, ...args].includes(OWN_COMMAND);
    const program = new Program(command, args, { ...(isSmall && SMALL_SEGMENTS), ...environment });
    this.#programs.add(program);
    this.#tell("group", program.pid);
    void this.#forget(program);
    return program;
  }

  /** Kills what still runs and removes the folder. */
  async close(): Promise<void> {
    await Promise.all([...this.#programs].map((program) => program.kill()));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 20 });
    this.#tell("folder-removed", this.folder);
    this.#reaper.stdin?.end();
  }

  async #forget(program: Program): Promise<void> {
    await program.ended;
    this.#programs.delete(program);
    this.#tell("group-ended", program.pid);
  }

  #tell(verb: string, what: string | number): void {
    this.#reaper.stdin?.write(`${verb}\t${what}\n`);
  }
}
