// Defines the import's operations on streams, including the comparison of their groups, delayed
// entries and producers.
import { createHash } from "node:crypto";
import { textOf } from "../resp/reply-reader.ts";
import { numberOf } from "../client/replies.ts";
import { countText } from "./import-progress.ts";
import { bytesOf, type ServerLink } from "./server-link.ts";
import type { ValueElement, RestComparison, ValueType } from "./pages.ts";
import { copyStream, idmpSettingsOf, hasUnlistedNames } from "./stream-copy.ts";
import {
  delayedCountOf,
  entriesOf,
  streamInfoOf,
  type XinfoFields,
  groupsOf,
  hasQueues,
  idOf,
  namesOf,
  partsOf,
  pendingOf,
  releasedOf,
} from "./stream-reads.ts";

/**
 * Retry delays and producer names that expire this soon are not compared, because clocks differ.
 */
const CLOCK_MARGIN_MS = 1_000;

/** The operations of an import on streams. */
export const streams: ValueType = {
  countCommand: "XLEN",
  isIndexed: false,
  hiddenCount: delayedCountOf,
  async *pages(link, key, pageSize) {
    for await (const elements of entriesOf(link, "XRANGE", key, pageSize)) {
      yield { start: 0, end: 0, elements };
    }
  },
  has: (link, key, { elements }) => hasEntries(link, "XRANGE", key, elements),
  copy: copyStream,
  hasUnlistedState: hasUnlistedNames,
  compareRest,
};

async function hasEntries(
  link: ServerLink,
  command: "XRANGE" | "XDELAYED",
  key: Buffer,
  entries: readonly ValueElement[],
): Promise<boolean> {
  const range = [idOf(entries[0]), idOf(entries.at(-1))] as const;
  const { value: found } = await entriesOf(link, command, key, entries.length + 1, range).next();
  if (found?.length !== entries.length) return false;
  return entries.every(
    (entry, at) =>
      entry.length === found[at]!.length && entry.every((word, to) => word.equals(found[at]![to]!)),
  );
}

/** The state of a stream on one server, apart from its entries. */
interface ComparedStream {
  readonly info: XinfoFields;
  readonly delayed: number;
  /** A digest of the groups and their pending entries, without delivery times. */
  readonly groups: string;
  readonly retryDelays: Digest;
  readonly names: Digest | null;
}

/** A hash of a set of items that does not depend on their order. */
class Digest {
  count = 0;
  sum = 0n;

  add(...items: readonly (string | Buffer)[]): void {
    const hash = createHash("sha1");
    for (const word of items) hash.update(`${word.length} `).update(word);
    this.sum += hash.digest().readBigUInt64BE();
    this.count++;
  }
}

async function compareRest(
  source: ServerLink,
  target: ServerLink,
  key: Buffer,
  pageSize: number,
): Promise<RestComparison> {
  const horizonMs = Date.now() + CLOCK_MARGIN_MS;
  const [left, right] = await Promise.all([
    stateOf(source, key, horizonMs),
    stateOf(target, key, horizonMs),
  ]);
  const differs = (difference: string): RestComparison => ({ difference, leftBehind: [] });
  if (left.delayed !== right.delayed) {
    const [there, here] = [left.delayed, right.delayed].map(countText);
    return differs(`delayed entries: ${there} in ${source.name}, ${here} in ${target.name}`);
  }
  if (left.delayed > 0) {
    for await (const entries of entriesOf(source, "XDELAYED", key, pageSize)) {
      if (!(await hasEntries(target, "XDELAYED", key, entries))) {
        return differs("the delayed entries are different");
      }
    }
  }
  if (left.groups !== right.groups) return differs("the consumer groups are different");
  const [leftId, rightId] = [left, right].map(({ info }) => info.get("last-generated-id"));
  if (textOf(leftId) !== textOf(rightId)) return differs("the last ID of the stream is different");
  const others = otherDifferences(left, right, `in ${source.name}`, `in ${target.name}`);
  // These differences count only in a one-time copy between two clusters that can list this state.
  // Otherwise they are expected: Redis has no retry delays, a Redis replica gets no producers, and
  // `--follow` does not get the names of delayed entries.
  const isExact = left.names !== null && right.names !== null && !target.hasDeferredExpiries;
  if (isExact && others.length > 0) return differs(others.join("; "));
  return { difference: null, leftBehind: others };
}

/** Lists the differences in retry delays and producers. None of them loses an entry. */
function otherDifferences(
  left: ComparedStream,
  right: ComparedStream,
  there: string,
  here: string,
): string[] {
  const found: string[] = [];
  const both = (first: number, second: number): string =>
    `${countText(first)} ${there}, ${countText(second)} ${here}`;
  if (left.retryDelays.sum !== right.retryDelays.sum) {
    found.push(`retry delays differ (${both(left.retryDelays.count, right.retryDelays.count)})`);
  }
  const settings = [left, right].map(({ info }) => idmpSettingsOf(info));
  for (const [at, name] of ["IDMP-DURATION", "IDMP-MAXSIZE"].entries()) {
    const [first, second] = settings.map((values) => values[at]!);
    if (first !== second) found.push(`${name} is ${both(first!, second!)}`);
  }
  const count = ({ info }: ComparedStream, name: string): number => numberOf(info.get(name));
  const [producers, names] = [count(left, "pids-tracked"), count(left, "iids-tracked")];
  if (left.names !== null && right.names !== null) {
    if (left.names.sum !== right.names.sum) {
      found.push(
        `producer names of XADD IDMP differ (${both(left.names.count, right.names.count)})`,
      );
    }
  } else if (producers > 0 && count(right, "iids-added") < Math.max(1, names)) {
    found.push(
      `its XADD IDMP producers (${producers}): an entry that they send again is added twice`,
    );
  } else if ((right.names?.count ?? 0) > names) {
    found.push(`producer names of XADD IDMP differ (${both(names, right.names!.count)})`);
  }
  return found;
}

async function stateOf(link: ServerLink, key: Buffer, horizonMs: number): Promise<ComparedStream> {
  const [info, isListed] = await Promise.all([streamInfoOf(link, key), hasQueues(link)]);
  const groups = createHash("sha1");
  const retryDelays = new Digest();
  let hasReleased = false;
  for (const group of await groupsOf(link, key)) {
    const name = bytesOf(group.get("name"));
    groups.update(JSON.stringify([name, textOf(group.get("last-delivered-id"))]));
    for await (const page of pendingOf(link, key, name)) {
      const rows = page.map((each) => [each.id, each.consumer.toString("latin1"), each.deliveries]);
      groups.update(JSON.stringify(rows));
      hasReleased ||= page.some(({ idleMs }) => idleMs < 0);
    }
    if (!isListed || !hasReleased) continue;
    for await (const page of releasedOf(link, key, name)) {
      for (const { id, untilMs } of page)
        if (untilMs > horizonMs) retryDelays.add(name, id, `${untilMs}`);
    }
  }
  return {
    info,
    delayed: await delayedCountOf(link, key),
    groups: groups.digest("hex"),
    retryDelays,
    names: isListed ? await namesDigestOf(link, key, info, horizonMs) : null,
  };
}

async function namesDigestOf(
  link: ServerLink,
  key: Buffer,
  info: XinfoFields,
  horizonMs: number,
): Promise<Digest> {
  const digest = new Digest();
  const [seconds] = idmpSettingsOf(info);
  for await (const page of namesOf(link, key)) {
    for (const { producer, name, id } of page) {
      if (Number(partsOf(id)[0]) + seconds * 1000 > horizonMs) digest.add(producer, name, id);
    }
  }
  return digest;
}
