// Wraps a child process so that tests can wait for specific output or for its exit.
import { type ChildProcess, spawn } from "node:child_process";
import { StringDecoder } from "node:string_decoder";
import { TimeoutError } from "./time-limit.ts";
import { hasProcessGroups, killGroup } from "../../tools/portable.mjs";

const OUTPUT_CHARACTERS_MAX = 4 * 1024 * 1024;
const SHOWN_CHARACTERS = 4000;
const EXIT_MS_MAX = 120_000;

/** How a process exited. */
export interface ExitStatus {
  /** The exit code, or null if a signal terminated the process. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

interface LineWaiter {
  readonly pattern: RegExp;
  readonly resolve: (found: RegExpExecArray) => void;
  readonly reject: (error: Error) => void;
}

/**
 * The environment for programs that tests start. A server would reject the `KVORUM_` variables of
 * the tests. The machine's extra CA certificates are not needed on loopback, and parsing them
 * slows down the start of Node.js.
 */
export const inheritedEnv: NodeJS.ProcessEnv = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !name.startsWith("KVORUM_") && name !== "NODE_EXTRA_CA_CERTS",
  ),
);

/** A child process that is running or has exited. */
export class Program {
  /** The processes that have not exited, oldest first. */
  static readonly running: Set<Program> = new Set();
  readonly pid: number;
  readonly exited: Promise<ExitStatus>;
  /** Standard output and standard error, interleaved in the order of arrival. */
  output = "";
  /** Standard output only. */
  stdout = "";
  readonly #child: ChildProcess;
  readonly #waiters = new Set<LineWaiter>();
  #exitStatus: ExitStatus | null = null;

  constructor(command: string, args: readonly string[], environment: NodeJS.ProcessEnv = {}) {
    const child = spawn(command, args, {
      detached: hasProcessGroups,
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...inheritedEnv, ...environment },
    });
    if (child.pid === undefined) throw new Error(`cannot start ${command}`);
    this.#child = child;
    this.pid = child.pid;
    Program.running.add(this);
    for (const stream of [child.stdout, child.stderr]) {
      const decoder = new StringDecoder("utf8");
      stream.on("data", (bytes: Buffer) => {
        const text = decoder.write(bytes);
        const isKept = stream === child.stdout && this.stdout.length < OUTPUT_CHARACTERS_MAX;
        if (isKept) this.stdout += text;
        this.#onOutput(text);
      });
    }
    // Unlike "exit", "close" is emitted only after all output has been read.
    this.exited = new Promise((resolve) => {
      child.on("close", (code, signal) => {
        this.#exitStatus = { code, signal };
        this.#onExit();
        resolve(this.#exitStatus);
      });
    });
  }

  /** The exit status, or null while the process is running. */
  get exitStatus(): ExitStatus | null {
    return this.#exitStatus;
  }

  /**
   * Waits until the output matches `pattern`. Output since the start of the process counts.
   *
   * @throws Error with the output if the process exits first, or after `timeoutMs`.
   */
  async waitFor(pattern: RegExp, timeoutMs = 120_000): Promise<RegExpExecArray> {
    const found = pattern.exec(this.output);
    if (found !== null) return found;
    if (this.#exitStatus !== null) throw this.#failure(`ended before it printed ${pattern.source}`);
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<RegExpExecArray>((resolve, reject) => {
        this.#waiters.add({ pattern, resolve, reject });
        timer = setTimeout(() => {
          reject(
            new TimeoutError(
              this.#describe(`did not print ${pattern.source} within ${timeoutMs} ms`),
            ),
          );
        }, timeoutMs);
      });
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends a signal to this process but not its group. Does nothing if the process has exited. */
  signal(name: NodeJS.Signals): void {
    if (this.#exitStatus === null) this.#child.kill(name);
  }

  /** Sends SIGKILL to the process group, and resolves when the process has exited. */
  async kill(): Promise<ExitStatus> {
    if (this.#exitStatus === null) killGroup(this.pid);
    return this.exited;
  }

  /** Sends SIGTERM and waits for the exit. @throws Error with the output on a timeout. */
  async terminate(): Promise<ExitStatus> {
    this.signal("SIGTERM");
    return this.waitForExit();
  }

  /** Waits for the process to exit. @throws Error with the output after `timeoutMs`. */
  async waitForExit(timeoutMs: number = EXIT_MS_MAX): Promise<ExitStatus> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        reject(new TimeoutError(this.#describe(`did not end within ${timeoutMs} ms`)));
      }, timeoutMs);
    });
    try {
      return await Promise.race([this.exited, late]);
    } finally {
      clearTimeout(timer);
    }
  }

  #onOutput(text: string): void {
    if (this.output.length < OUTPUT_CHARACTERS_MAX) this.output += text;
    for (const waiter of this.#waiters) {
      const found = waiter.pattern.exec(this.output);
      if (found === null) continue;
      this.#waiters.delete(waiter);
      waiter.resolve(found);
    }
  }

  #onExit(): void {
    Program.running.delete(this);
    for (const waiter of this.#waiters) {
      waiter.reject(this.#failure(`ended before it printed ${waiter.pattern.source}`));
    }
    this.#waiters.clear();
  }

  #failure(what: string): Error {
    return new Error(this.#describe(what));
  }

  #describe(what: string): string {
    const command = this.#child.spawnargs.join(" ");
    const exit = this.#exitStatus === null ? "" : ` (${JSON.stringify(this.#exitStatus)})`;
    return `${command}: ${what}${exit}\n${this.output.slice(-SHOWN_CHARACTERS)}`;
  }
}
