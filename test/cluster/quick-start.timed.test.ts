// Runs the commands of "Quick start" in README.md in a fresh clone, on free ports, and checks that
// a new user gets results within the time limits.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { Lab, repository } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { timeLimit } from "../support/time-limit.ts";

const FIRST_SET_MS_MAX = 90_000;
const DASHBOARD_MS_MAX = 180_000;

let lab: Lab;

beforeAll(() => {
  lab = new Lab();
});

afterAll(() => lab.close());

/** Returns the shell code blocks in a section of README.md. */
function blocksOf(section: string): string[] {
  const text = readFileSync(join(repository, "README.md"), "utf8");
  const part = text.split(`\n## ${section}\n`)[1]!.split("\n## ")[0]!;
  return [...part.matchAll(/```sh\n(.*?)```/gs)].map((match) => match[1]!.trim());
}

/** Copies the files that a fresh clone would have, so no node_modules and no dist. */
function cloneInto(directory: string): void {
  const args = ["ls-files", "--cached", "--others", "--exclude-standard", "-z"];
  const files = execFileSync("git", args, { cwd: repository, encoding: "utf8" }).split("\0");
  for (const file of files) {
    const path = join(repository, file);
    if (file !== "" && existsSync(path)) cpSync(path, join(directory, file));
  }
}

test("a fresh clone serves a first SET and a three-node dashboard in time", async () => {
  const [both, commands, dev] = blocksOf("Quick start");
  // The other command in this block is `npm test`, which is what runs this test.
  const start = both!.split("\n")[0]!;
  const directory = lab.freshDirectory("clone");
  const startedMs = performance.now();
  cloneInto(directory);
  const port = await freePort([0, 2_000, 10_000]);
  const inClone = (line: string): string[] => ["-c", `cd ${directory} && ${line}`];
  // npm may need the extra certificates to reach its registry.
  const { NODE_EXTRA_CA_CERTS } = process.env;
  const server = lab.start("sh", inClone(start), { KVORUM_PORT: `${port}`, NODE_EXTRA_CA_CERTS });
  await server.waitFor(/\bready on\b/, timeLimit(FIRST_SET_MS_MAX));
  const typed = commands!.replaceAll("kvorum cli", `kvorum cli -p ${port}`);
  const options = { encoding: "utf8", env: inheritedEnv } as const;
  expect(execFileSync("sh", inClone(typed), options)).toBe("OK\nhello world\n");
  const firstSetMs = performance.now() - startedMs;
  // The README says that the data survives `kill -9`, so there is no need for a clean stop.
  await server.kill();

  const first = await freePort([0, 2_000, 7_000, 10_000].flatMap((by) => [by, by + 1, by + 2]));
  const cluster = lab.start("sh", inClone(`exec ${dev!} --port ${first}`));
  const [, ...dashboards] = await cluster.waitFor(
    /dashboard: (\S+) or (\S+) or (\S+)/,
    timeLimit(DASHBOARD_MS_MAX),
  );
  expect(new Set(dashboards).size).toBe(3);
  for (const page of await Promise.all(dashboards.map((url) => fetch(url)))) {
    expect(page.status).toBe(200);
    expect(page.headers.get("content-type")).toContain("text/html");
  }
  const dashboardMs = performance.now() - startedMs;
  await cluster.terminate();
  process.stdout.write(`first SET ${firstSetMs | 0} ms, dashboard ${dashboardMs | 0} ms\n`);
  expect(firstSetMs).toBeLessThan(timeLimit(FIRST_SET_MS_MAX));
  expect(dashboardMs).toBeLessThan(timeLimit(DASHBOARD_MS_MAX));
});
