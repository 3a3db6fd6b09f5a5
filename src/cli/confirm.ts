// The confirmation prompt for destructive operations, and the output of results as text or JSON.
import { createInterface } from "node:readline";
import type { Command } from "commander";
import { DbError } from "../base/errors.ts";

/** The parsed values of `--yes`, `--dry-run` and `--json`. */
export interface ConfirmFlags {
  readonly yes: boolean;
  readonly dryRun: boolean;
  readonly json: boolean;
}

/** Prints a result to standard output: `value` as JSON with `--json`, and otherwise `text`. */
export function printResult(
  { json }: { readonly json: boolean },
  value: unknown,
  text: string,
): void {
  process.stdout.write(`${json ? JSON.stringify(value, null, 2) : text}\n`);
}

/** Adds `--yes`, `--dry-run` and `--json`. */
export function addConfirmFlags(command: Command): Command {
  return command
    .option("-y, --yes", "skip the confirmation prompt", false)
    .option("--dry-run", "show what would happen without changing anything", false)
    .option("--json", "print the result as JSON", false);
}

/**
 * Shows the effect of an operation and prompts for confirmation. A dry run only shows the effect.
 *
 * @param effect A clause such as `node 3 will be removed`.
 * @returns Whether to proceed.
 * @throws DbError `NOT_CONFIRMED` if the user declines, or if standard input is not a terminal
 *   and `--yes` is not set.
 */
export async function confirm(effect: string, flags: ConfirmFlags): Promise<boolean> {
  const { yes, dryRun } = flags;
  if (dryRun) {
    printResult(flags, { done: false, effect }, `dry run: ${effect}`);
    return false;
  }
  if (yes) return true;
  if (!process.stdin.isTTY) {
    const advice = "Cannot ask for confirmation without a terminal. Pass --yes to proceed";
    throw new DbError("NOT_CONFIRMED", `${effect}. ${advice}`);
  }
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  // Ctrl-C and Ctrl-D close the interface without an answer.
  const answer = await new Promise<string>((resolve) => {
    lines.once("close", () => resolve("")).question(`${effect}. Continue? [y/N] `, resolve);
  });
  lines.close();
  if (/^y(es)?$/i.test(answer.trim())) return true;
  throw new DbError("NOT_CONFIRMED", "canceled, so nothing was changed");
}
