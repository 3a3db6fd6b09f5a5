// A project outside the checkout that has the packed package, and runs programs under one runtime.
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { unpackInto } from "../package/packed.ts";
import { type Lab, repository } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { TimeoutError } from "../support/time-limit.ts";

/** The `kvorum` command, relative to the project. */
export const COMMAND = "node_modules/kvorum/bin/kvorum.js";
/** On a busy machine, npm needs minutes to load its modules under Wine. */
const WAIT_MS_MAX = 280_000;

const read = (file: string): string => readFileSync(join(repository, file), "utf8");

/** Installs the package, its locked dependencies and the test programs. Returns the directory. */
export function installProject(lab: Lab): string {
  const directory = lab.freshDirectory("my project");
  const copy = (from: string, to: string): void =>
    cpSync(join(repository, from), join(directory, to), { recursive: true });
  unpackInto(directory);
  const { packages } = JSON.parse(read("package-lock.json"));
  for (const path of Object.keys(packages)) {
    if (path !== "" && !packages[path].dev && !packages[path].devOptional) copy(path, path);
  }
  copy("test/support/certificates", ".");
  copy("test/runtimes/programs", ".");
  const example = /```ts\n([^]*?)```/.exec(read("README.md"))![1]!;
  const files = {
    "package.json": '{ "dependencies": { "kvorum": "*" } }',
    "example.mjs": example,
    "unclosed.mjs": example.replace("await db.close();", "setInterval(() => {}, 1000);"),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  return directory;
}

/** A running program. It writes to a file, because Node.js cannot use Unix pipes under Wine. */
export class LoggedProgram {
  readonly program: Program;
  readonly #log: string;

  constructor(lab: Lab, directory: string, words: readonly string[]) {
    this.#log = join(lab.freshDirectory("output"), "log");
    writeFileSync(this.#log, "");
    this.program = lab.start(
      "sh",
      ["-c", 'cd "$0" && exec "$@" >"$LOG" 2>&1', directory, ...words],
      {
        LOG: this.#log,
        KVORUM_DEBUG_SEGMENT_SIZE: "4mb",
        NODE_OPTIONS: "",
        NO_COLOR: "1",
      },
    );
  }

  get output(): string {
    return readFileSync(this.#log, "utf8");
  }

  async waitFor(pattern: RegExp): Promise<this> {
    const endMs = performance.now() + WAIT_MS_MAX;
    while (!pattern.test(this.output)) {
      if (this.program.exitStatus !== null) throw new Error(`ended early: ${this.output}`);
      if (performance.now() > endMs) throw new TimeoutError(`no ${pattern} in: ${this.output}`);
      await pause(20);
    }
    return this;
  }

  /** Waits for the program to exit with this code, and returns its output. */
  async result(expectedCode = 0): Promise<string> {
    const { code } = await this.program.waitForExit(WAIT_MS_MAX);
    if (code !== expectedCode) throw new Error(`exited with ${code}: ${this.output}`);
    return this.output;
  }
}
