// Infers the version order of each list from its longest read, and finds the anomalies that do not
// need the dependency graph.
import { invariant } from "../../src/base/invariant.ts";
import { type Finding, tookEffect } from "./history.ts";
import {
  appendsTo,
  printTransaction,
  readsOf,
  type ListRead,
  type ListTransaction,
} from "./list-transactions.ts";

/** The version order, reads and writers of one list. */
export interface ListVersions {
  readonly key: string;
  /** The longest list that was read. Every other read must be a prefix of it. */
  readonly order: readonly number[];
  readonly reads: readonly ListRead[];
  /** The transaction that appended each element, whatever its outcome. */
  readonly writers: ReadonlyMap<number, ListTransaction>;
}

interface MutableListVersions {
  order: readonly number[];
  readonly reads: ListRead[];
  readonly writers: Map<number, ListTransaction>;
}

/** Groups the reads and appends of a history by key. */
export function versionsOf(history: readonly ListTransaction[]): ListVersions[] {
  const lists = new Map<string, MutableListVersions>();
  const listOf = (key: string): MutableListVersions => {
    let list = lists.get(key);
    if (list === undefined) lists.set(key, (list = { order: [], reads: [], writers: new Map() }));
    return list;
  };
  for (const transaction of history) {
    for (const step of transaction.action) {
      if (step.kind === "read") continue;
      const { writers } = listOf(step.key);
      invariant(
        !writers.has(step.element),
        "each element is appended to a list only once in a run",
      );
      writers.set(step.element, transaction);
    }
    for (const read of readsOf(transaction)) {
      const list = listOf(read.key);
      list.reads.push(read);
      if (read.list.length > list.order.length) list.order = read.list;
    }
  }
  return Array.from(lists, ([key, { order, reads, writers }]) => ({ key, order, reads, writers }));
}

/** Checks that the reads agree on one version order. Without one, no edges can be inferred. */
export function checkOrder({ key, order, reads }: ListVersions): Finding[] {
  const longest = reads.find(({ list }) => list === order);
  const findings: Finding[] = [];
  const repeated = order.find((element, index) => order.indexOf(element) !== index);
  if (longest !== undefined && repeated !== undefined) {
    findings.push(finding("duplicate element", `${repeated} is in ${key} twice`, [longest]));
  }
  for (const read of reads) {
    if (read.list.every((element, index) => order[index] === element)) continue;
    const text = `one of these lists in ${key} should be the beginning of the other`;
    findings.push(finding("incompatible order", text, [read, longest!]));
  }
  return findings;
}

/** Finds elements that were read but should not have been, and elements that are missing. */
export function checkElements(versions: ListVersions): Finding[] {
  return [
    ...checkSources(versions),
    ...checkIntermediate(versions),
    ...checkTorn(versions),
    ...checkLost(versions),
  ];
}

/** Finds aborted reads (G1a), and elements that no transaction appended. */
function checkSources({ key, order, reads, writers }: ListVersions): Finding[] {
  return order.flatMap((element) => {
    const writer = writers.get(element);
    if (writer !== undefined && writer.outcome !== "failed") return [];
    const seenBy = reads.filter(({ list }) => list.includes(element)).slice(0, 1);
    if (writer === undefined) {
      return [finding("element never appended", `${element} was never appended to ${key}`, seenBy)];
    }
    return [finding("G1a", `${element} in ${key} is of a failed transaction`, seenBy, [writer])];
  });
}

/** Finds intermediate reads (G1b), which see only some of another transaction's appends. */
function checkIntermediate({ key, reads, writers }: ListVersions): Finding[] {
  return reads.flatMap((read) => {
    const last = read.list.at(-1);
    const writer = last === undefined ? undefined : writers.get(last);
    if (writer === undefined || writer === read.transaction) return [];
    if (appendsTo(writer, key).at(-1) === last) return [];
    const text = `${key} is read in the middle of a transaction, after ${last}`;
    return [finding("G1b", text, [read], [writer])];
  });
}

/** Checks that the visible appends of a transaction are a prefix of its appends, in order. */
function checkTorn({ key, order, writers }: ListVersions): Finding[] {
  const indexes = new Map(order.map((element, index) => [element, index]));
  return [...new Set(writers.values())].flatMap((writer) => {
    const appends = appendsTo(writer, key);
    const seenAt = appends.map((element) => indexes.get(element) ?? Infinity);
    // An element that was never read has the index Infinity, and may follow any other.
    const isTorn = seenAt.some(
      (index, at) => at > 0 && index !== Infinity && index < seenAt[at - 1]!,
    );
    if (!isTorn) return [];
    const text = `${appends.join(" ")} should be together and in this order in ${key}`;
    return [finding("torn transaction", text, [], [writer])];
  });
}

/** Finds acknowledged elements that are in no read, although a read was invoked afterward. */
function checkLost({ key, order, reads, writers }: ListVersions): Finding[] {
  const seen = new Set(order);
  const latest = reads.reduce<ListRead | null>(
    (best, read) =>
      best === null || read.transaction.invokedAt > best.transaction.invokedAt ? read : best,
    null,
  );
  if (latest === null) return [];
  return Array.from(writers).flatMap(([element, writer]) => {
    const isLost =
      tookEffect(writer.outcome) &&
      !seen.has(element) &&
      writer.returnedAt < latest.transaction.invokedAt;
    if (!isLost) return [];
    return [finding("lost element", `${element} is missing in ${key}`, [latest], [writer])];
  });
}

/**
 * Checks internal consistency. A read must agree with the earlier reads and appends of its
 * transaction, and must not see the later appends.
 */
export function checkInternal(transaction: ListTransaction): Finding[] {
  const reads = readsOf(transaction);
  const found = new Map<string, readonly number[]>();
  const appended = new Map<string, number[]>();
  for (const { kind, key, ...step } of transaction.action) {
    const own = appended.get(key) ?? [];
    appended.set(key, own);
    if (kind === "append") {
      own.push((step as { element: number }).element);
      continue;
    }
    const read = reads.shift();
    if (read === undefined) return [];
    const all = new Set(appendsTo(transaction, key));
    const others = found.get(key) ?? read.list.filter((element) => !all.has(element));
    found.set(key, others);
    if (!isSameList(read.list, [...others, ...own])) {
      const text = `a transaction should see its own reads and appends of ${key}`;
      return [finding("internal", text, [read])];
    }
  }
  return [];
}

function isSameList(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((element, index) => element === b[index]);
}

function finding(
  rule: string,
  text: string,
  reads: readonly ListRead[],
  writers: readonly ListTransaction[] = [],
): Finding {
  const transactions = new Set([...writers, ...reads.map(({ transaction }) => transaction)]);
  const lines = Array.from(transactions, (one) => `  ${printTransaction(one)}`);
  return { rule, text: [text, ...lines].join("\n") };
}
