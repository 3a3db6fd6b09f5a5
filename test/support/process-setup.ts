// Adds the latest output of the running servers to the message of a failed test. A failure that
// depends on timing rarely recurs, so its cause must be in the first report.
import { afterEach } from "vitest";
import { Program } from "./program.ts";

const PROGRAMS_SHOWN = 4;
const LINES_SHOWN = 6;
const CHARACTERS_SHOWN = 240;

afterEach(({ task }) => {
  const [error] = task.result?.errors ?? [];
  if (error === undefined) return;
  const servers = [...Program.running].filter(({ output }) => output.includes('"msg":'));
  for (const { pid, output } of servers.slice(-PROGRAMS_SHOWN)) {
    const lines = output.trimEnd().split("\n").slice(-LINES_SHOWN);
    error.message += lines.map((line) => `\n${pid}: ${line.slice(0, CHARACTERS_SHOWN)}`).join("");
  }
});
