// Tests the command line of the simulator, which the test tiers use to run whole seeds.
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** Runs the simulator, and returns its exit status and output. */
function simulate(...args: string[]): Promise<{ readonly status: number; readonly text: string }> {
  const command = ["sim/main.ts", ...args];
  return new Promise((resolve) => {
    execFile(process.execPath, command, { cwd: ROOT }, (error, out, err) => {
      const status = error === null ? 0 : typeof error.code === "number" ? error.code : -1;
      resolve({ status, text: out + err });
    });
  });
}

test("runs seeds and prints a summary", async () => {
  const { status, text } = await simulate(
    "--short",
    "--seeds",
    "2",
    "--commands",
    "20",
    "--jobs",
    "1",
  );
  expect(text).toContain("seeds        2, 0 failed, 0 undecided");
  expect(status).toBe(0);
});

test("exits with 1 if no seed finds an injected bug", async () => {
  const { status, text } = await simulate("--bug", "voteInsideLease", "--seeds", "0");
  expect(text).toContain("voteInsideLease: found by 0 of 0 seeds");
  expect(status).toBe(1);
});

test("reports invalid arguments", async () => {
  const { status, text } = await simulate("--seeds", "some");
  expect({ status, text }).toEqual({
    status: 2,
    text: 'sim: --seeds must be a non-negative number, not "some"\n',
  });
});
