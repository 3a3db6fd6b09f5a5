// Parses the output of Redis's test suite and the list of expected failures, and compares them.

/**
 * @typedef {"always" | "with shards" | "on disk"} Scope
 * @typedef {{ kind: "differs" | "skipped", scope: Scope, name: string }} Excuse
 * @typedef {{ isSharded: boolean, isOnDisk: boolean }} Mode
 * @typedef {{ status: string, name: string | null, text: string }} Result `name` is null for a
 *   failure outside a test, which ends a block of tests or the whole unit.
 * @typedef {{ passed: number, differing: number, skipped: number, problems: string[] }} Verdict
 */

const REASON = /^(differs|skipped)(?: (with shards|on disk))?: \S/;
const FAILED = new Set(["err", "exception", "TIMEOUT"]);
const TEXT_SHOWN_MAX = 1_000;

/**
 * Parses expected-failures.txt. A `unit/x` line and a reason apply to the indented names below.
 *
 * @param {string} text
 * @returns {Map<string, Excuse[]>} The excuses of each unit.
 */
export function parseExcuses(text) {
  const units = new Map();
  let [excuses, reason] = [];
  for (const line of text.split("\n")) {
    if (line === "" || line.startsWith("#")) continue;
    if (line.startsWith("unit/")) {
      [excuses, reason] = [[], undefined];
      units.set(line, excuses);
    } else if (REASON.test(line)) {
      const [, kind, scope = "always"] = REASON.exec(line);
      reason = { kind, scope };
    } else if (line.startsWith("  ") && reason !== undefined) {
      excuses.push({ ...reason, name: line.trim() });
    } else throw new Error(`expected a unit, a reason, or a test below a reason: ${line}`);
  }
  return units;
}

/**
 * @param {string} output
 * @returns {Result[]}
 */
function resultsIn(output) {
  const [progress] = output.split("\n                   The End");
  return progress.split(/^(?=\[[\w/ ]+\]: )/m).flatMap((part) => {
    const [, status, rest] = /^\[(?:\d+\/\d+ )?(\w+)\]: ([^]*)$/.exec(part) ?? [];
    if (status === undefined) return [];
    const [line] = rest.split("\n");
    const named = FAILED.has(status) ? /^(.*) in tests\/unit\/\S+$/ : /^(.*?)(?: \(\d+ ms\))?$/;
    return [{ status, name: named.exec(line)?.[1].trim() ?? null, text: rest.trim() }];
  });
}

/**
 * Returns the names of the tests with an excuse of one kind that applies in a mode.
 *
 * @param {Excuse[]} excuses
 * @param {Excuse["kind"]} kind
 * @param {Mode} mode
 * @returns {string[]}
 */
export function excusedNames(excuses, kind, { isSharded, isOnDisk }) {
  const applies = { always: true, "with shards": isSharded, "on disk": isOnDisk };
  return excuses
    .filter((each) => each.kind === kind && applies[each.scope])
    .map(({ name }) => name);
}

/**
 * Returns the scope whose excuses a run must need. An excuse for all modes is needed if the default
 * mode needs it.
 *
 * @param {Mode} mode
 * @returns {Scope | null}
 */
function scopeNeededIn({ isSharded, isOnDisk }) {
  if (isSharded) return isOnDisk ? null : "with shards";
  return isOnDisk ? "on disk" : "always";
}

/**
 * Compares the output of one unit with its excuses. The unit is fine if there are no problems.
 *
 * @param {string} output
 * @param {Excuse[]} excuses
 * @param {Mode} mode
 * @returns {Verdict}
 */
export function verdictOf(output, excuses, mode) {
  const results = resultsIn(output);
  const withStatus = (status) => results.filter((each) => each.status === status);
  const excused = new Set(excusedNames(excuses, "differs", mode));
  const failed = results.filter(({ status }) => FAILED.has(status));
  const unexpected = failed.filter(({ name }) => !excused.has(name));
  const [passed, skipped] = [withStatus("ok"), withStatus("skip")];
  const problems = unexpected.map(({ text }) => `FAILED ${text.slice(0, TEXT_SHOWN_MAX)}`);

  const isComplete = withStatus("done").length > 0 && failed.every(({ name }) => name !== null);
  if (!isComplete) problems.push("INCOMPLETE: the unit did not run all its tests");
  if (passed.length + failed.length === 0) problems.push("EMPTY: the unit ran no test");
  for (const { kind, scope, name } of excuses) {
    const isAmong = (some) => some.some((each) => each.name === name);
    // Tests in a loop can share a name. Its excuse is needed if any of them fails.
    if (scope !== scopeNeededIn(mode) || isAmong(kind === "skipped" ? skipped : failed)) continue;
    if (isAmong(passed)) problems.push(`UNNEEDED EXCUSE: the test passed: ${name}`);
    else if (isComplete) problems.push(`UNNEEDED EXCUSE: the unit runs no such test: ${name}`);
  }
  const differing = failed.length - unexpected.length;
  return { passed: passed.length, differing, skipped: skipped.length, problems };
}
