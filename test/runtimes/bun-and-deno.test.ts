// Runs the installed package under Bun and Deno, and under Node.js for comparison.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { Lab, repository } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import { repeats } from "../support/scale.ts";
import { Runtime, testLibrary, testOperations, testServer, testSync } from "./describe-runtime.ts";
import { installProject } from "./project.ts";

const PROGRAMS = join(repository, ".build", "runtimes", "node_modules", ".bin");
const OFFLINE = ["env", "DENO_NO_UPDATE_CHECK=1", "DO_NOT_TRACK=1"];

const lab = new Lab();
const directory = installProject(lab);
afterAll(() => lab.close());

describe("node", () => {
  const runtime = new Runtime(lab, directory, [process.execPath]);
  testLibrary(runtime);

  test("the library works without optional interfaces", async () => {
    expect(await runtime.run("bare.mjs")).toBe("hello\n");
  });

  test("the installed command applies the memory settings if Node.js has execve", async () => {
    const { pid } = (await runtime.serve("--http", "no")).server.program;
    const has = (file: string, text: string) => readFileSync(`/proc/${pid}/${file}`).includes(text);
    expect(has("cmdline", "--max-semi-space-size=4")).toBe("execve" in process);
    expect(has("environ", "MALLOC_MMAP_THRESHOLD_=65536")).toBe("execve" in process);
  });
});

for (const [name, args] of Object.entries({ bun: [], deno: ["run", "-A"] })) {
  describe.runIf(isInstalled(join(PROGRAMS, name)))(`under ${name}`, () => {
    const runtime = new Runtime(lab, directory, [...OFFLINE, join(PROGRAMS, name), ...args]);
    testLibrary(runtime);
    testSync(runtime);
    testServer(runtime);
    for (const declare of repeats(testOperations)) declare(runtime);
  });
}
