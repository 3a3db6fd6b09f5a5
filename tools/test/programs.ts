// Runs the programs of a test tier. Lines of concurrent programs do not mix, and no program
// outlives the runner.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { IDLE_PREFIX, lowerSessionPriority } from "./idle-priority.ts";
import { hasProcessGroups, killGroup } from "../portable.mjs";

/** The root directory of the repository. */
export const root: string = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** Environment variables that are added to those of the runner. */
export type Variables = Readonly<Record<string, string>>;

/** An idle program gets only the CPU time that no other program wants. */
export type Priority = "normal" | "idle";

/** How a program ended. */
export interface ProgramResult {
  readonly succeeded: boolean;
  /** Its standard output and standard error. */
  readonly lines: readonly string[];
}

/** The process groups that are running. Vitest does not pass a signal on to its workers. */
const groups = new Set<number>();

/** Makes the runner stop its programs when it exits or receives a signal. */
export function stopProgramsOnExit(): void {
  process.on("exit", () => {
    for (const group of groups) killGroup(group);
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => process.exit(128 + constants.signals[signal]));
  }
}

/** Runs a program in the root directory and prints its output. */
export async function runProgram(
  words: readonly string[],
  variables: Variables = {},
  priority: Priority = "normal",
): Promise<ProgramResult> {
  const [command, ...args] = priority === "idle" ? [...IDLE_PREFIX, ...words] : words;
  const env = { ...process.env, ...variables };
  const child = spawn(command!, args, {
    cwd: root,
    env,
    detached: hasProcessGroups,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const { pid } = child;
  if (pid !== undefined) {
    groups.add(pid);
    child.on("exit", () => groups.delete(pid));
  }
  const lines: string[] = [];
  const print = (line: string): void => {
    lines.push(line);
    console.log(line);
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", print);
  child.on("error", (error) => print(error.message));
  if (priority === "idle" && pid !== undefined) {
    lowerSessionPriority(pid).catch((error: unknown) =>
      print(`cannot lower the priority: ${String(error)}`),
    );
  }
  const code = await new Promise((resolve) => child.on("close", resolve));
  return { succeeded: code === 0, lines };
}
