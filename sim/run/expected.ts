// Describes the finding that a run with an injected bug is expected to produce.
import type { InvariantName } from "../invariants/names.ts";
import type { RunFinding } from "./report.ts";

/** The rule that every unjustified server exit breaks, whatever caused the exit. */
export type ExitRule = "no unexpected server exit";

/** A rule. An exit also needs its cause, so that an unrelated crash does not match. */
export type ExpectedFinding =
  | { readonly rule: Exclude<InvariantName, ExitRule>; readonly cause?: never }
  | { readonly rule: ExitRule; readonly cause: string };

/** Whether a finding is one of the expected ones. */
export function isExpected(finding: RunFinding, expected: readonly ExpectedFinding[]): boolean {
  return expected.some(({ rule, cause }) => finding.rule === rule && finding.cause === cause);
}

/** The rule of a finding, with the cause if it has one. */
export function formatRule({ rule, cause }: ExpectedFinding | RunFinding): string {
  return cause === undefined ? rule : `${rule} (${cause})`;
}
