// Runs a short program to its end.
import { execFile } from "node:child_process";
import { inherited } from "./program.ts";
import { TimeoutError } from "./time-limit.ts";

const RUN_MS_MAX = 120_000;

/** The standard output of a program that must exit with 0. */
export function outputOf(command: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(command, args, { timeout: RUN_MS_MAX, env: inherited }, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else if (error.killed !== true) reject(error);
      else reject(new TimeoutError(`${command} hung after this output:\n${stdout}${stderr}`));
    });
  });
}
