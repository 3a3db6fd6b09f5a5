// A vitest reporter that writes the results as JSON for the test runner. Unlike vitest's own JSON
// reporter, it records the whole duration of each file and whether a failure was a timeout.
import { writeFileSync } from "node:fs";
import type { SerializedError, TestCase, TestModule } from "vitest/node";

/** One failure of a test, of a hook, or of loading a file. */
export interface Failure {
  /** Empty for a failure outside of a test. */
  readonly test: string;
  readonly message: string;
  /**
   * Whether a process, a reply or a page did not arrive in time. Other failures may be wrong
   * results.
   */
  readonly isTimeout: boolean;
}

/** The results of one test file. */
export interface FileResult {
  /** Relative to the root of the repository. */
  readonly path: string;
  readonly project: string;
  /** Includes imports and hooks. */
  readonly durationMs: number;
  readonly passed: readonly string[];
  readonly skipped: readonly string[];
  readonly failures: readonly Failure[];
  /** Whether the worker process ended before the file did. */
  readonly isUnfinished: boolean;
}

/** The results of one run of vitest. */
export interface VitestReport {
  readonly files: readonly FileResult[];
  /** Errors that belong to no file, such as unhandled rejections. */
  readonly errors: readonly string[];
}

/** The variable that names the file to write. */
export const REPORT_VARIABLE = "TEST_REPORT_FILE";

/** Loaded by `vitest --reporter`, which requires a default export. */
export default class ResultReporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const report: VitestReport = { files: modules.map(resultOf), errors: unhandled.map(textOf) };
    writeFileSync(process.env[REPORT_VARIABLE]!, JSON.stringify(report));
  }
}

function resultOf(module: TestModule): FileResult {
  const names = (state: "passed" | "skipped"): string[] =>
    [...module.children.allTests(state)].map(({ fullName }) => fullName);
  const outside = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
  const { collectDuration, duration } = module.diagnostic();
  return {
    path: module.relativeModuleId,
    project: module.project.name,
    durationMs: Math.round(collectDuration + duration),
    passed: names("passed"),
    skipped: names("skipped"),
    failures: [
      ...outside.map((error) => failureOf("", error)),
      ...[...module.children.allTests("failed")].flatMap(failuresOf),
    ],
    isUnfinished: module.state() === "pending" || module.state() === "queued",
  };
}

function failuresOf(test: TestCase): Failure[] {
  return (test.result().errors ?? []).map((error) => failureOf(test.fullName, error));
}

/** Vitest's own time limit does not count: it can end a test that is polling a wrong result. */
function failureOf(test: string, error: SerializedError): Failure {
  return { test, message: textOf(error), isTimeout: error.name === "TimeoutError" };
}

function textOf({ message, stack = "" }: SerializedError): string {
  return stack.includes(message) ? stack : `${message}\n${stack}`;
}
