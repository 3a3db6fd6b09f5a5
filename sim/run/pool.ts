// Runs seeds in parallel child processes. Each process gets the next seed when it has finished one.
import { fork, type ChildProcess } from "node:child_process";
import type { RunSpec, SeedReport } from "./run-seed.ts";
import { LONG_RUN_FLAGS } from "./v8-flags.ts";
import { prepareWorker } from "./worker-bundle.ts";

/** A run that is sent to a child process. */
export interface SeedTask extends RunSpec {
  /** See {@link Omissions}. */
  readonly without: readonly (number | string)[];
  /** The name of the injected bug to enable, or empty for none. */
  readonly bug: string;
}

/** The response of a child process: a report, or the error that aborted the run. */
export type SeedResult =
  | { readonly kind: "report"; readonly report: SeedReport }
  | { readonly kind: "error"; readonly seed: number; readonly text: string };

/** All pools of a process run the same code, even if the sources change in the meantime. */
let workerPath: Promise<string> | undefined;

/** A pool of child processes that run seeds. */
export class SeedPool {
  readonly #jobs: number;

  constructor(jobs: number) {
    this.#jobs = jobs;
  }

  /** Runs tasks until none are left or `onResult` returns false. */
  async run(tasks: Iterator<SeedTask>, onResult: (result: SeedResult) => boolean): Promise<void> {
    let wanted = true;
    const next = (): SeedTask | null => {
      if (!wanted) return null;
      const result = tasks.next();
      return result.done === true ? null : result.value;
    };
    const work = (): Promise<void> =>
      runInChildren(next, (result) => {
        wanted &&= onResult(result);
      });
    await Promise.all(Array.from({ length: this.#jobs }, work));
  }
}

/**
 * Runs tasks in one child process, and replaces it if it exits. The seed that it was running fails.
 */
async function runInChildren(
  next: () => SeedTask | null,
  onResult: (result: SeedResult) => void,
): Promise<void> {
  const path = await (workerPath ??= prepareWorker());
  for (let task = next(); task !== null; task = next())
    await runInChild(path, task, next, onResult);
}

function runInChild(
  path: string,
  first: SeedTask,
  next: () => SeedTask | null,
  onResult: (result: SeedResult) => void,
): Promise<void> {
  const execArgv = [...process.execArgv, ...LONG_RUN_FLAGS];
  const child = fork(path, [], { execArgv, serialization: "advanced" });
  return new Promise((resolve, reject) => {
    let current: SeedTask | null = first;
    const assign = (task: SeedTask | null): void => {
      current = task;
      if (task === null) child.disconnect();
      else child.send(task);
    };
    child.on("message", (message) => {
      onResult(message as SeedResult);
      assign(next());
    });
    child.on("error", reject);
    child.on("exit", () => {
      if (current !== null) {
        const text = `its process ended with ${describeExit(child)}; the reason is above`;
        onResult({ kind: "error", seed: current.seed, text });
      }
      resolve();
    });
    assign(first);
  });
}

function describeExit({ exitCode, signalCode }: ChildProcess): string {
  return signalCode === null ? `status ${exitCode}` : `signal ${signalCode}`;
}
