// Checks search results against the writes. A search is one read of every key. Each key has one
// writer at a time, so its states form a sequence, and a read must fit one position in each.
import type { CheckResult, Finding } from "./history.ts";

/** The content of a key, as a number from which the workload derives it, or null if it has none. */
export type Version = number | null;

/** An atomic change. Those of one key must be listed in the order in which they take effect. */
export interface DocumentWrite {
  readonly invokedAt: number;
  /** Infinity if the write may take effect at any later time, or never. */
  readonly returnedAt: number;
  readonly changes: ReadonlyMap<string, Version>;
}

/** What a query asks for. */
export interface DocumentQuery {
  readonly text: string;
  matches(key: string, version: number): boolean;
  /** The number of rows after which the reply ends. */
  readonly limit: number;
  /** If set, the rows ascend by this value, and then by key. */
  rank?(version: number): number;
  /** If set, the rows may also be the first by this value, as the sketches of `HNSW` select. */
  sketchRank?(version: number): number;
  /** Whether the total counts only the rows, as with `KNN`. */
  readonly countsRows?: boolean;
}

/** A returned document. Its version is null if the query asked for no fields. */
export interface Row {
  readonly key: string;
  readonly version: Version;
}

/** A successful query. */
export interface DocumentRead {
  readonly invokedAt: number;
  readonly returnedAt: number;
  readonly query: DocumentQuery;
  readonly total: number;
  readonly rows: readonly Row[];
}

/** How many of its writes each key of a group has seen. */
type Cut = readonly number[];

/** Whether a reply allows a key to have had a version. */
type Allows = (key: string, version: Version) => boolean;

/** A read, and the earliest state of a group that explains it. */
interface PlacedRead {
  readonly read: DocumentRead;
  readonly allows: Allows;
  readonly cut: Cut;
  /** What this read and all that returned before it have seen. */
  readonly seen: Cut;
}

type Ranking = "rank" | "sketchRank";
type Range = readonly [least: number, most: number];

const FINDINGS_MAX = 5;
const SHOWN_WRITES = 4;

/**
 * Checks that each read sees all keys of a group at one instant while it runs, that these instants
 * have one order, that it sees each write whole across the groups, and that its total fits.
 *
 * @param groupOf Returns the same name for keys that are always in the same shard.
 */
export function checkSearchResults(
  writes: readonly DocumentWrite[],
  reads: readonly DocumentRead[],
  groupOf: (key: string) => string,
): CheckResult {
  const keys = new Set(writes.flatMap(({ changes }) => [...changes.keys()]));
  const groups = [...new Set([...keys].map(groupOf))].map(
    (name) =>
      new Group(
        [...keys].filter((key) => groupOf(key) === name),
        writes,
        true,
      ),
  );
  const whole = new Group([...keys], writes, false);
  const findings: Finding[] = [];
  for (const read of reads.toSorted((a, b) => a.returnedAt - b.returnedAt)) {
    const finding =
      checkShape(read, keys) ?? checkStates(read, groups) ?? checkStates(read, [whole]);
    if (finding !== null) findings.push({ ...finding, text: `${describe(read)}\n${finding.text}` });
    if (findings.length === FINDINGS_MAX) break;
  }
  return { checkedCount: reads.length, findings, undecided: [] };
}

function checkShape({ query, rows, total }: DocumentRead, keys: Set<string>): Finding | null {
  for (const [at, row] of rows.entries()) {
    const text = row.key;
    if (rows.findIndex(({ key }) => key === row.key) < at)
      return { rule: "a key appears twice", text };
    if (!keys.has(row.key)) return { rule: "a key was never written", text };
    if (at > 0 && query.rank !== undefined && !precedes(query, rows[at - 1]!, row))
      return { rule: "the rows are out of order", text };
  }
  const isRight = rows.length === (query.countsRows ? total : Math.min(total, query.limit));
  if (isRight && rows.length <= query.limit) return null;
  return { rule: "the total and the rows disagree", text: `the limit is ${query.limit}` };
}

function checkStates(read: DocumentRead, groups: readonly Group[]): Finding | null {
  const allows = allowedBy(read);
  let [least, most] = [0, 0];
  for (const group of groups) {
    const result = group.place(read, allows);
    if ("rule" in result) return result;
    least += result[0];
    most += result[1];
  }
  if (read.query.countsRows || (least <= read.total && read.total <= most)) return null;
  return { rule: "the total is wrong", text: `it must be from ${least} to ${most}` };
}

function precedes(query: DocumentQuery, a: Row, b: Row, by: Ranking = "rank"): boolean {
  const difference = query[by]!(a.version!) - query[by]!(b.version!);
  return difference === 0 ? a.key < b.key : difference < 0;
}

function allowedBy({ query, rows, total }: DocumentRead): Allows {
  const returned = new Map(rows.map(({ key, version }) => [key, version]));
  const last = rows.at(-1);
  const isTruncated = query.countsRows ? rows.length === query.limit : rows.length < total;
  return (key, version) => {
    const isMatch = version !== null && query.matches(key, version);
    if (returned.has(key)) return isMatch && (returned.get(key) ?? version) === version;
    if (!isMatch) return true;
    if (!isTruncated) return false;
    const row = { key, version };
    if (last === undefined || !query.rank || precedes(query, last, row)) return true;
    return !!query.sketchRank && rows.every((each) => precedes(query, each, row, "sketchRank"));
  };
}

/** The history of keys whose writes every read sees whole. */
class Group {
  readonly #keys: readonly string[];
  /** The writes of each key. */
  readonly #writes: readonly (readonly DocumentWrite[])[];
  /** For each write, the keys that it changes, and their positions after it. */
  readonly #effects = new Map<DocumentWrite, [at: number, position: number][]>();
  /** In the order in which they returned. */
  readonly #placed: PlacedRead[] = [];
  readonly #hasOneInstant: boolean;

  /** @param hasOneInstant Otherwise, a read may see independent concurrent writes in any order. */
  constructor(keys: readonly string[], writes: readonly DocumentWrite[], hasOneInstant: boolean) {
    this.#hasOneInstant = hasOneInstant;
    this.#keys = keys;
    this.#writes = keys.map((key) => writes.filter(({ changes }) => changes.has(key)));
    for (const [at, own] of this.#writes.entries())
      for (const [index, write] of own.entries())
        this.#effects.set(write, [...(this.#effects.get(write) ?? []), [at, index + 1]]);
  }

  /** Adds the read that returned next. Returns how many of the keys it may have counted. */
  place(read: DocumentRead, allows: Allows): Range | Finding {
    const cut = this.#earliestCut(read, allows, this.#seenBefore(read.invokedAt));
    if (typeof cut === "number")
      return { rule: "no state explains a result", text: this.#describeKey(cut, read) };
    const seen = join(cut, this.#placed.at(-1)?.seen ?? cut);
    const placed = { read, allows, cut, seen };
    for (let at = this.#placed.length - 1; this.#hasOneInstant && at >= 0; at--) {
      const other = this.#placed[at]!;
      if (other.read.returnedAt < read.invokedAt) break;
      if (!this.#mayFollow(placed, other) && !this.#mayFollow(other, placed))
        return { rule: "two results have no order", text: describe(other.read) };
    }
    this.#placed.push(placed);
    return this.#countRange(placed);
  }

  #mayFollow({ read, allows, cut }: PlacedRead, earlier: PlacedRead): boolean {
    if (cut.every((position, at) => position >= earlier.cut[at]!)) return true;
    return typeof this.#earliestCut(read, allows, earlier.cut) !== "number";
  }

  #seenBefore(time: number): Cut {
    const last = this.#placed.findLast(({ read }) => read.returnedAt < time);
    return last?.seen ?? this.#keys.map(() => 0);
  }

  /**
   * Returns the earliest state from `floor` on that explains the read, or the key for which there
   * is none. A state with a write also has everything that ended before that write began.
   */
  #earliestCut(read: DocumentRead, allows: Allows, floor: Cut): Cut | number {
    let cut = [...floor];
    let instant = read.invokedAt;
    for (let isStable = false; !isStable;) {
      const before = [...cut];
      for (const [at, position] of this.#hasOneInstant ? cut.entries() : [])
        instant = Math.max(instant, this.#writes[at]![position - 1]?.invokedAt ?? instant);
      cut = join(cut, this.#seenBefore(instant));
      for (const [at, own] of this.#writes.entries()) {
        for (;;) {
          const next = own[cut[at]!];
          const hasEnded = next !== undefined && next.returnedAt < instant;
          if (!hasEnded && allows(this.#keys[at]!, this.#versionAt(at, cut[at]!))) break;
          if (next === undefined || next.invokedAt > read.returnedAt) return at;
          this.#include(next, cut);
        }
      }
      isStable = cut.every((position, at) => position === before[at]);
    }
    return cut;
  }

  /** Adds a write to a state, after the earlier writes of all its keys. */
  #include(write: DocumentWrite, cut: number[]): void {
    for (const [at, position] of this.#effects.get(write)!) {
      while (cut[at]! < position - 1) this.#include(this.#writes[at]![cut[at]!]!, cut);
      cut[at] = Math.max(cut[at]!, position);
    }
  }

  /**
   * Bounds the number of matches in two ways: by the states that each key may have had, and by the
   * net effect of each write that may have been applied. Only the latter is tight for a rename.
   */
  #countRange({ read, allows, cut }: PlacedRead): Range {
    const effects = new Map<DocumentWrite, number>();
    let [earliest, least, most] = [0, 0, 0];
    for (const [at, key] of this.#keys.entries()) {
      const countAt = (position: number): number => {
        const version = this.#versionAt(at, position);
        return Number(version !== null && read.query.matches(key, version));
      };
      const counts = [countAt(cut[at]!)];
      for (let position = cut[at]! + 1; ; position++) {
        const write = this.#writes[at]![position - 1];
        if (write === undefined || write.invokedAt > read.returnedAt) break;
        effects.set(write, (effects.get(write) ?? 0) + countAt(position) - countAt(position - 1));
        if (allows(key, this.#versionAt(at, position))) counts.push(countAt(position));
      }
      earliest += counts[0]!;
      least += Math.min(...counts);
      most += Math.max(...counts);
    }
    const applying = (pick: typeof Math.min): number =>
      [...effects.values()].reduce((sum, effect) => sum + pick(effect, 0), earliest);
    return [Math.max(least, applying(Math.min)), Math.min(most, applying(Math.max))];
  }

  #versionAt(at: number, position: number): Version {
    return this.#writes[at]![position - 1]?.changes.get(this.#keys[at]!) ?? null;
  }

  #describeKey(at: number, read: DocumentRead): string {
    const own = this.#writes[at]!;
    const lines = own
      .filter(({ invokedAt }) => invokedAt <= read.returnedAt)
      .slice(-SHOWN_WRITES)
      .map((write) => `  ${timesOf(write)} ${[...write.changes].map(describePair).join(" ")}`);
    return [`the last writes of ${this.#keys[at]}:`, ...lines].join("\n");
  }
}

function join(a: Cut, b: Cut): number[] {
  return a.map((position, at) => Math.max(position, b[at]!));
}

function describePair([key, version]: readonly [string, Version]): string {
  return `${key}=${version}`;
}

function timesOf({ invokedAt, returnedAt }: DocumentWrite | DocumentRead): string {
  return `${invokedAt.toFixed(1)}..${returnedAt.toFixed(1)}`;
}

function describe(read: DocumentRead): string {
  const rows = read.rows.map(({ key, version }) => describePair([key, version]));
  return `${timesOf(read)} ${read.query.text} -> ${read.total} [${rows.join(" ")}]`;
}
