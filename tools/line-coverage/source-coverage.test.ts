import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { stripTypes } from "../strip-types.mjs";
import { root } from "../test/programs.ts";
import { formatTable, formatUnreached } from "./report.ts";
import { SourceCoverage } from "./source-coverage.ts";
import { executedTokens } from "./tokens.ts";

const SAMPLE = "src/base/testing/coverage-sample.ts";

/** Runs a statement on the sample module in a process with the recorder. */
async function coverageOf(statement: string): Promise<SourceCoverage> {
  const records = mkdtempSync(join(tmpdir(), "coverage-"));
  onTestFinished(() => rmSync(records, { recursive: true }));
  const preload = ["-r", "./tools/line-coverage/recorder.cjs", "--import=./tools/strip-types.mjs"];
  const script = `import("./${SAMPLE}").then((sample) => ${statement})`;
  const env = { ...process.env, NODE_OPTIONS: "", COVERAGE_RECORDS: records };
  execFileSync(process.execPath, [...preload, "-e", script], { cwd: root, env });
  const source = new SourceCoverage(await stripTypes(join(root, SAMPLE)));
  const { length, ranges } = readdirSync(records)
    .flatMap((name) => JSON.parse(readFileSync(join(records, name), "utf8")))
    .find(({ path }) => path === SAMPLE);
  expect(length).toBe(source.length);
  source.add(executedTokens(source.tokens, length, ranges));
  return source;
}

test("counts only lines with code, and adds the results of several runs", async () => {
  const source = await coverageOf("sample.describeSign({ value: 1 })");
  expect(source.lines()).toEqual({ complete: [9, 12, 15], partial: [11], unreached: [13, 18, 19] });
  const sources = new Map([["raft/sample.ts", source]]);
  expect(formatUnreached(sources)).toBe(
    "src/raft/sample.ts: 3 of 7 lines unreached\n" +
      "  unreached: 13 18-19\n  partly reached: 11\n  never called: double\n",
  );
  expect(formatTable(sources)).toMatch(/^raft +7 +3 +57.1% +42.8%$/m);

  const other = await coverageOf("sample.describeSign({ value: -1 }) + sample.double(1)");
  expect(other.restore({ hash: "of other code", executed: source.save().executed })).toBe(false);
  expect(other.lines().unreached).toEqual([15]);
  expect(other.restore(source.save())).toBe(true);
  expect(other.lines()).toMatchObject({ partial: [11], unreached: [] });
});
