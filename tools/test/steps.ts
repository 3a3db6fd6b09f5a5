// The kinds of step that test tiers consist of: a program that must succeed, and a run of vitest.
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Priority, root, runProgram, type Variables } from "./programs.ts";
import { type FileResult, REPORT_VARIABLE, type VitestReport } from "./reporter.ts";
import type { Tally } from "./tally.ts";

const VITEST = join(root, "node_modules", "vitest", "vitest.mjs");
const REPORTER = join(root, "tools", "test", "reporter.ts");
const REPORTS = join(root, ".build", "reports");
const OUTPUT_LINES_SHOWN = 30;
/** Projects that depend on real time. The others are deterministic, so a rerun proves nothing. */
const REAL_TIME_PROJECTS = new Set(["smoke", "process", "timed"]);

/** Which tests a run of vitest includes. */
export interface Selection {
  /** Projects of vitest.config.ts. By default all. */
  readonly projects?: readonly string[];
  /** Path filters and other arguments of vitest. */
  readonly args?: readonly string[];
}

/**
 * Whether a file may run a second time: it uses real time and all its failures are timeouts, or its
 * worker process died before any test had failed.
 */
export function mayRerun({ project, failures, isUnfinished }: FileResult): boolean {
  if (failures.length === 0) return isUnfinished;
  return failures.every(({ isTimeout }) => isTimeout) && REAL_TIME_PROJECTS.has(project);
}

/** Runs steps with one set of environment variables, and counts their results. */
export class Steps {
  readonly tally: Tally;
  readonly #variables: Variables;
  readonly #endMs: number;

  /** @param endMs The value of `performance.now()` after which steps are skipped. */
  constructor(tally: Tally, variables: Variables, endMs: number = Infinity) {
    this.tally = tally;
    this.#variables = variables;
    this.#endMs = endMs;
  }

  /** The environment of the programs that these steps start. */
  get environment(): NodeJS.ProcessEnv {
    return { ...process.env, ...this.#variables };
  }

  /** Steps with more variables, whose results go to the same tally. */
  with(variables: Variables): Steps {
    return new Steps(this.tally, { ...this.#variables, ...variables }, this.#endMs);
  }

  /** Runs a program that must exit with 0, and returns whether it did. */
  async check(name: string, command: readonly string[], priority?: Priority): Promise<boolean> {
    return this.#timed(name, async () => {
      const { succeeded, lines } = await runProgram(command, this.#variables, priority);
      if (succeeded) this.tally.pass();
      else this.tally.fail(name, lines.slice(-OUTPUT_LINES_SHOWN).join("\n"));
      return succeeded;
    });
  }

  /** Runs tests. A file that only timed out or lost its worker runs once more, alone. */
  async test(name: string, selection: Selection): Promise<boolean> {
    return this.#timed(name, async () => {
      const { files, errors } = await this.#vitest(name, selection);
      // Each worker that died has left one error, and one file whose rerun or failure replaces it.
      let hasPassed = errors.length <= files.filter(({ isUnfinished }) => isUnfinished).length;
      if (!hasPassed) for (const error of errors) this.tally.fail(name, error);
      for (const file of files) {
        const final = mayRerun(file) ? await this.#rerun(name, file, selection) : file;
        this.tally.addFile(name, final);
        hasPassed &&= final.failures.length === 0;
      }
      return hasPassed;
    });
  }

  /** The result of the second run if it passed, and otherwise the failures of both runs. */
  async #rerun(name: string, first: FileResult, selection: Selection): Promise<FileResult> {
    const cause = first.isUnfinished ? "lost its worker process" : "timed out";
    console.log(`rerun  ${first.path}, because it ${cause}`);
    const alone = { ...selection, projects: [first.project], args: [first.path] };
    const { files, errors } = await this.#vitest(`${name} rerun`, alone);
    const second = files.find(({ path }) => path === first.path);
    if (second?.failures.length === 0 && !second.isUnfinished && errors.length === 0) {
      this.tally.addFlaky(`${first.path} ${cause}`);
      return second;
    }
    const outside = [`it ${cause}`, ...errors].map((message) => ({
      test: "",
      message,
      isTimeout: false,
    }));
    return { ...first, failures: [...first.failures, ...(second?.failures ?? []), ...outside] };
  }

  async #vitest(name: string, selection: Selection): Promise<VitestReport> {
    const { projects = [], args = [] } = selection;
    const file = join(REPORTS, `${name.replaceAll(/\W+/g, "-")}.json`);
    mkdirSync(REPORTS, { recursive: true });
    rmSync(file, { force: true });
    const options = ["--reporter=default", `--reporter=${REPORTER}`];
    if (!process.stdout.isTTY) options.push("--no-color");
    options.push(...projects.map((project) => `--project=${project}`));
    const variables = { ...this.#variables, [REPORT_VARIABLE]: file };
    const { succeeded } = await runProgram(
      [process.execPath, VITEST, "run", ...options, ...args],
      variables,
    );
    if (!existsSync(file)) return { files: [], errors: ["vitest ended without a report"] };
    const report = JSON.parse(readFileSync(file, "utf8")) as VitestReport;
    if (report.files.length === 0) return { files: [], errors: ["no test file matches"] };
    const hasCause = report.errors.length > 0 || report.files.some((one) => one.failures.length);
    return succeeded || hasCause ? report : { ...report, errors: ["vitest exited with an error"] };
  }

  async #timed(name: string, step: () => Promise<boolean>): Promise<boolean> {
    const startMs = performance.now();
    if (startMs >= this.#endMs) {
      console.log(`no time for ${name}`);
      return false;
    }
    const hasPassed = await step();
    const seconds = Math.round((performance.now() - startMs) / 1000);
    console.log(`${hasPassed ? "ok    " : "FAILED"} ${name} (${seconds} s)`);
    return hasPassed;
  }
}
