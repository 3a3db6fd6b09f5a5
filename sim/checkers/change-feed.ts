// Checks that the change feed is a single history for all readers and for the changes that nodes
// retain. Each position identifies one change, and no reader skips a change that it must receive.
import { latin1 } from "../../src/base/bytes.ts";
import { crc32 } from "../../src/base/checksum.ts";
import {
  comparePositions,
  formatChangeId,
  type FeedPosition,
} from "../../src/cluster/changefeed/position.ts";
import type { FeedEvent } from "../../src/cluster/changefeed/feed-types.ts";
import type { RecordedChange } from "../../src/replica/changefeed/change-format.ts";
import type { Finding, CheckResult } from "./history.ts";

/** A summary of a change, without its full values. */
export interface SeenChange {
  readonly at: FeedPosition;
  readonly event: string;
  readonly database: number;
  readonly key: string | null;
  readonly version: string;
  /** The first arguments of the change's command, truncated. Empty if it has no command. */
  readonly args: readonly string[];
  readonly checksum: number;
  /** It was seen in a node's files, in a part that readers may get at an earlier position. */
  readonly mayMove?: boolean;
}

/** A write of a unique value. The times are ranks among the sends and replies of all writes. */
export interface TimedWrite {
  readonly value: string;
  /** Negative if the write may precede any other. */
  sentAt: number;
  acknowledgedAt: number;
}

/** A reader's advance from position `after` to position `until`, with no change between them. */
export interface FeedStep {
  readonly reader: string;
  readonly after: FeedPosition;
  readonly until: FeedPosition;
  /** The change that was delivered at `until`, or null if the reader only advanced its position. */
  readonly delivered: SeenChange | null;
  readonly mustReceive: (change: SeenChange) => boolean;
}

const ARGS_MAX = 3;
const ARG_BYTES_MAX = 40;

/** Returns the summary of a change that the checker records. */
export function summarizeChange(
  at: FeedPosition,
  { event, database, key, version, command }: RecordedChange,
): SeenChange {
  const all = command ?? [];
  const args = all.slice(0, ARGS_MAX).map((arg) => latin1(arg.subarray(0, ARG_BYTES_MAX)));
  const sums = all.map((arg) => crc32(arg, 0, arg.length));
  const checksum = sums.reduce((sum, one) => (Math.imul(sum, 31) + one) | 0, 0);
  return { at, event, database, key: key && latin1(key), version, args, checksum };
}

function formatPosition(position: FeedPosition): string {
  return `${formatChangeId({ position, cursor: null, tag: null })} (shard ${position.shard})`;
}

function textOf({ event, database, key, version, args, checksum }: SeenChange): string {
  return JSON.stringify([event, database, key, version, ...args, checksum]);
}

/** Returns the index of the first change after `position`. `changes` must be sorted. */
function firstIndexAfter(changes: readonly SeenChange[], position: FeedPosition): number {
  let [low, high] = [0, changes.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (comparePositions(changes[middle]!.at, position) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Checks each step against all changes that any reader has seen. */
export function checkFeedSteps(steps: readonly FeedStep[]): CheckResult {
  const findings: Finding[] = [];
  const firsts = new Map<string, FeedStep>();
  for (const step of steps) {
    if (step.delivered === null) continue;
    const positionText = formatPosition(step.until);
    const first = firsts.get(positionText) ?? step;
    firsts.set(positionText, first);
    if (textOf(first.delivered!) === textOf(step.delivered)) continue;
    const both = [first, step].map(
      ({ reader, delivered }) => `${textOf(delivered!)} for ${reader}`,
    );
    findings.push({
      rule: "an ID identifies one change",
      text: `${positionText} is ${both.join(", and ")}`,
    });
  }
  const all = Array.from(firsts.values(), ({ delivered }) => delivered!);
  all.sort((left, right) => comparePositions(left.at, right.at));
  for (const { reader, after, until, delivered, mustReceive } of steps) {
    const end = firstIndexAfter(all, until) - (delivered === null ? 0 : 1);
    const missed = all.slice(firstIndexAfter(all, after), end).find(mustReceive);
    if (missed === undefined) continue;
    const positionText = formatPosition(missed.at);
    const stepText = `${reader} goes from ${formatPosition(after)} to ${formatPosition(until)}`;
    const text =
      `${stepText}; ${firsts.get(positionText)!.reader} has ` +
      `${textOf(missed)} at ${positionText}`;
    findings.push({ rule: "no change is skipped", text });
  }
  return { checkedCount: steps.length, findings, undecided: [] };
}

/**
 * Checks that the version of each key never decreases, in the order in which one reader received
 * the changes.
 */
export function checkKeyVersions(reader: string, changes: readonly SeenChange[]): Finding[] {
  const lasts = new Map<string, SeenChange>();
  for (const change of changes) {
    // SWAPDB moves keys to the other database together with their versions.
    if (change.event === "swapdb") lasts.clear();
    if (change.key === null) continue;
    const name = `${change.database} ${change.key}`;
    const last = lasts.get(name) ?? change;
    lasts.set(name, change);
    const [before, now] = [last, change].map(({ version }) => version.split(".").map(Number));
    if ((now![0]! - before![0]! || now![1]! - before![1]!) >= 0) continue;
    const both = [last, change].map((one) => `${textOf(one)} at ${formatPosition(one.at)}`);
    return [{ rule: "versions never decrease", text: `${reader} gets ${both.join(", then ")}` }];
  }
  return [];
}

/** Checks that no write precedes one that was acknowledged before it was sent. */
export function checkWriteOrder(
  steps: readonly FeedStep[],
  writes: ReadonlyMap<string, TimedWrite>,
): CheckResult {
  const changes = steps
    .flatMap(({ delivered }) => (delivered === null || delivered.mayMove ? [] : [delivered]))
    .filter(({ args }) => writes.has(args[2]!))
    .toSorted((left, right) => comparePositions(left.at, right.at));
  const findings: Finding[] = [];
  let latest: { change: SeenChange; sentAt: number } | null = null;
  for (const change of changes) {
    const { sentAt, acknowledgedAt } = writes.get(change.args[2]!)!;
    if (latest === null || sentAt > latest.sentAt) latest = { change, sentAt };
    if (acknowledgedAt > latest.sentAt) continue;
    const both = [latest.change, change].map(
      (one) => `${textOf(one)} at ${formatPosition(one.at)}`,
    );
    const text = `${both[0]} was sent after the reply to ${both[1]}`;
    findings.push({ rule: "writes arrive in order", text });
  }
  return { checkedCount: changes.length, findings, undecided: [] };
}

/** Checks that no event without `more` lies between the changes of one write. */
export function checkWholeWrites(
  reader: string,
  events: readonly FeedEvent[],
  writes: ReadonlyMap<string, TimedWrite>,
): Finding[] {
  const groups = new Map<string, number>();
  let group = 0;
  for (const { id, event, command, more } of events) {
    const value = event === "set" && command !== null ? latin1(command[2]!) : "";
    if ((groups.get(value) ?? group) !== group)
      return [
        { rule: "a transaction arrives whole", text: `${reader} gets ${value} again at ${id}` },
      ];
    if (writes.has(value)) groups.set(value, group);
    if (!more) group++;
  }
  return [];
}
