// `kvorum backup --history KEY`: prints each change of a key, as text or JSON. The JSON names are
// fixed: `damage` is corruption, the kind `found` is a value that was observed without a change,
// and `returned` is a cross-shard transaction.
import type { BackupDirectory } from "../../backup/backup-directory.ts";
import { type BulkChange, BulkChanges } from "../../backup/bulk-changes.ts";
import { type KeyHistory, type HistoryHost, historyOf } from "../../backup/history.ts";
import type { KeyChange } from "../../backup/key-watcher.ts";
import { timeText } from "../../backup/restore-chain.ts";
import type { Excerpt, ValueSummary } from "../../backup/value-summary.ts";
import { bytesText } from "../../base/sizes.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import { printResult } from "../confirm.ts";
import { EXIT_INCOMPLETE } from "../exit-codes.ts";
import { quoted, readableText } from "../../terminal/reply-format.ts";
import { keyText } from "../../import/context.ts";
import { counted } from "../../import/import-progress.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { type BackupStoreFlags, restoreHost } from "./open-store.ts";
import { bulkChangeJson, bulkChangeText } from "./restore-notices.ts";
import { withWorkDirectory } from "./work-directory.ts";

/** The parsed flags of `kvorum backup --history`. */
export interface HistoryFlags extends BackupStoreFlags {
  readonly since?: number;
  readonly db?: number;
  readonly work?: string;
}

const UNQUOTED_ARG = /^[\w!#-&(-/:-@[\]^{-~]+$/;
const ELEMENT_NAMES: Readonly<Record<string, readonly [string, string]>> = {
  list: ["element", "elements"],
  set: ["member", "members"],
  zset: ["member", "members"],
  hash: ["field", "fields"],
  stream: ["entry", "entries"],
  "ReJSON-RL": ["byte", "bytes"],
};

/** Prints the history of a key, and returns the exit code. */
export async function showHistory(
  directory: BackupDirectory,
  key: Buffer,
  flags: HistoryFlags,
): Promise<number> {
  const bulk = new BulkChanges();
  const progress = new ProgressLine();
  const host: HistoryHost = {
    ...restoreHost(),
    onEntry: bulk.onEntry,
    withDirectory: (use) => withWorkDirectory(flags.work, use),
    onProgress: (done) => progress.show("reading the backup", done),
  };
  const query = { database: flags.db ?? 0, key, sinceMs: flags.since ?? 0 };
  const history = await keepAlive(historyOf(host, directory, query)).finally(() => progress.end());
  const causes = bulk
    .all()
    .filter((each) => each.database === query.database && hasChanged(each, key, history));
  const result = {
    key: readableText(key),
    database: query.database,
    ...historyJson(history),
    bulkChanges: causes.map(bulkChangeJson),
  };
  const warnings = causes.map((each) => `warning: the key was changed by ${bulkChangeText(each)}`);
  printResult(
    flags,
    result,
    [keyText(query.database, key), ...linesOf(history), ...warnings].join("\n"),
  );
  if (history.corruption.length > 0) return 1;
  return history.nextMs === null ? 0 : EXIT_INCOMPLETE;
}

function hasChanged(
  { prefix, fromMs, toMs }: BulkChange,
  key: Buffer,
  history: KeyHistory,
): boolean {
  return (
    key.subarray(0, prefix.length).equals(prefix) &&
    history.changes.some(
      ({ kind, timeMs }) => kind === "command" && fromMs <= timeMs && timeMs <= toMs,
    )
  );
}

/**
 * Returns null for time 0, which means that the shard's log goes back to the cluster's creation.
 */
function beginningText(fromMs: number): string | null {
  return fromMs === 0 ? null : timeText(fromMs);
}

function shownChanges({ changes }: KeyHistory): KeyChange[] {
  return changes.filter(({ timeMs }) => timeMs > 0);
}

function linesOf(history: KeyHistory): string[] {
  const { spans, nextMs, corruption } = history;
  const lines: string[] = [];
  for (const change of shownChanges(history)) {
    const { kind, timeMs, value } = change;
    const before = kind === "found" ? spans.findLast(({ toMs }) => toMs < timeMs) : undefined;
    if (before !== undefined) {
      lines.push(
        `  gap: the backup has no history from ${timeText(before.toMs)} to ${timeText(timeMs)}`,
      );
    }
    lines.push(`${timeText(timeMs)}  ${changeText(change)}  ->  ${valueText(value)}`);
  }
  const [first, last] = [spans[0], spans.at(-1)];
  if (first === undefined || last === undefined)
    lines.push("the backup has no history for this key's hash slot");
  else {
    const count = history.changes.filter(({ kind }) => kind !== "found" && kind !== "moved").length;
    const from = beginningText(first.fromMs) ?? "the creation of the cluster";
    const gaps = spans.length === 1 ? "" : `, with ${counted(spans.length - 1, "gap")}`;
    lines.push(`${counted(count, "change")} from ${from} to ${timeText(last.toMs)}${gaps}`);
  }
  if (nextMs !== null)
    lines.push(`there may be more changes: continue with --since ${timeText(nextMs)}`);
  return [...lines, ...corruption.map(({ message }) => `corrupt: ${message}`)];
}

function changeText({ kind, words, moreWords, within, shard, value }: KeyChange): string {
  if (kind === "found") return "(value at this time)";
  if (kind === "moved") return `(migrated to shard ${shard})`;
  if (kind === "evicted") return "(evicted)";
  if (kind === "expired") return value === null ? "(expired)" : "(fields expired)";
  if (kind === "returned") return "(cross-shard transaction)";
  const more = moreWords === 0 ? "" : ` ... ${moreWords} more`;
  return `${words.map(argText).join(" ")}${more}${within === null ? "" : ` (in a ${within})`}`;
}

function argText(word: Excerpt): string {
  return UNQUOTED_ARG.test(word.text) && !word.isCut ? word.text : quotedText(word);
}

function quotedText({ text, isCut }: Excerpt): string {
  return `${quoted(Buffer.from(text, "latin1"))}${isCut ? "..." : ""}`;
}

function valueText(value: ValueSummary | null): string {
  if (value === null) return "no key";
  const { type, size, elements, expireAtMs } = value;
  const expiry = expireAtMs === null ? "" : `, expires at ${expiryText(expireAtMs)}`;
  if (type === "string") {
    const word = elements[0]![0]!;
    return `${quotedText(word)}${word.isCut ? ` (${bytesText(size)})` : ""}${expiry}`;
  }
  const shown = elements.map((element) => element.map(argText).join("="));
  const some = shown.length === 0 ? "" : `: ${shown.join(" ")}${size > shown.length ? " ..." : ""}`;
  return `${type} of ${counted(size, ...ELEMENT_NAMES[type]!)}${some}${expiry}`;
}

/** An expiration time may be beyond the range of `Date`. */
function expiryText(atMs: number): string {
  return Number.isNaN(new Date(atMs).getTime()) ? `${atMs} ms` : timeText(atMs);
}

function historyJson(history: KeyHistory): object {
  const plain = ({ text, isCut }: Excerpt): string =>
    `${readableText(Buffer.from(text, "latin1"))}${isCut ? "..." : ""}`;
  const changes = shownChanges(history).map((change) => {
    const { timeMs, shard, kind, words, moreWords, within, value } = change;
    const command = kind === "command" ? { command: words.map(plain), moreWords, within } : {};
    const after = value && { ...value, elements: value.elements.map((each) => each.map(plain)) };
    return Object.assign({ time: timeText(timeMs), timeMs, shard, kind }, command, {
      value: after,
    });
  });
  const { spans, nextMs, corruption } = history;
  return {
    known: spans.map(({ fromMs, toMs }) => ({ from: beginningText(fromMs), to: timeText(toMs) })),
    changes,
    next: nextMs === null ? null : timeText(nextMs),
    damage: corruption.map(({ message }) => message),
  };
}
