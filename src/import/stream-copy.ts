// Copies a stream in pages, with its groups, pending entries, retry delays, delayed entries and
// producer names (the idempotency IDs of XADD IDMP).
import { DURATION, MAX_SIZE } from "../commands/streams/producers.ts";
import { itemsOf, textOf } from "../resp/reply-reader.ts";
import { fieldsOf, numberOf } from "../client/replies.ts";
import { stagingKeyLost } from "./staging-key.ts";
import { bytesOf, type ServerLink, type CommandArg } from "./server-link.ts";
import type { ValueElement, PagedCopy } from "./pages.ts";
import {
  delayedAfter,
  entriesOf,
  streamInfoOf,
  type XinfoFields,
  groupsOf,
  hasQueues,
  idOf,
  namesOf,
  partsOf,
  type PendingStreamEntry,
  pendingOf,
  rankOf,
  releasedOf,
} from "./stream-reads.ts";

/** Whether a stream has producer names that only DUMP can read, because the server is a Redis. */
export async function hasUnlistedNames(link: ServerLink, key: Buffer): Promise<boolean> {
  if (await hasQueues(link)) return false;
  return numberOf((await streamInfoOf(link, key)).get("pids-tracked")) > 0;
}

/**
 * Copies a stream to the temporary key. Groups and producers come before the entries, because they
 * need placeholder entries. As a result, a job that the source delivers during the copy is
 * delivered again instead of being lost.
 */
export async function copyStream(copy: PagedCopy): Promise<void> {
  const { source, target, key, pageSize, staging } = copy;
  const isListed = await hasQueues(source);
  // Only a group can create an empty stream.
  await target.call("XGROUP", "CREATE", staging.name, "import", "0", "MKSTREAM");
  await target.call("XGROUP", "DESTROY", staging.name, "import");
  await copy.endPage([]);
  for (const group of await groupsOf(source, key)) await copyGroup(copy, group, isListed);
  const info = await streamInfoOf(source, key);
  await copyProducers(copy, info, isListed);
  const lastId = textOf(info.get("last-generated-id"));
  let length = 0;
  for await (const entries of entriesOf(source, "XRANGE", key, pageSize, ["-", lastId])) {
    await writePage(
      copy,
      entries.map((entry) => ["XADD", staging.name, ...entry]),
      entries,
    );
    length += entries.length;
  }
  if (numberOf(await target.call("XLEN", staging.name)) !== length) throw stagingKeyLost();
  const [added, deleted] = ["entries-added", "max-deleted-entry-id"].map((name) =>
    textOf(info.get(name)),
  );
  const counters = added === "" ? [] : ["ENTRIESADDED", added!, "MAXDELETEDID", deleted!];
  await target.call("XSETID", staging.name, lastId, ...counters);
  await copyDelayed(copy, lastId);
}

async function writePage(
  copy: PagedCopy,
  commands: readonly (readonly CommandArg[])[],
  entries: readonly ValueElement[] = [],
): Promise<void> {
  await Promise.all(commands.map((args) => copy.target.send(args)));
  await copy.endPage(entries);
}

/**
 * Runs commands that require their entries to exist. A pending entry or a producer name outlives a
 * trimmed or deleted entry, so the temporary key gets placeholders, and is emptied again afterward.
 */
function writeWithPlaceholders(
  copy: PagedCopy,
  items: readonly { readonly id: string }[],
  commands: readonly (readonly CommandArg[])[],
): Promise<void> {
  const { name } = copy.staging;
  const ranks = new Map(items.map(({ id }) => [id, rankOf(id)]));
  const ids = [...ranks].sort(([, left], [, right]) => (left < right ? -1 : 1));
  return writePage(copy, [
    ...ids.map(([id]) => ["XADD", name, id, "", ""]),
    ...commands,
    ["XTRIM", name, "MAXLEN", "0"],
    ["XSETID", name, "0-0", "ENTRIESADDED", "0"],
  ]);
}

async function copyGroup(copy: PagedCopy, info: XinfoFields, isListed: boolean): Promise<void> {
  const { source, target, key } = copy;
  const [stagingName, group] = [copy.staging.name, bytesOf(info.get("name"))];
  const read = textOf(info.get("entries-read"));
  const counter = read === "" ? [] : ["ENTRIESREAD", read];
  const lastId = textOf(info.get("last-delivered-id"));
  await target.call("XGROUP", "CREATE", stagingName, group, lastId, ...counter);
  const consumers = itemsOf(await source.call("XINFO", "CONSUMERS", key, group)).map(fieldsOf);
  await writePage(
    copy,
    consumers.map((each) => [
      "XGROUP",
      "CREATECONSUMER",
      stagingName,
      group,
      bytesOf(each.get("name")),
    ]),
  );
  const nack = (id: string, deliveries: string, ...options: string[]): CommandArg[] =>
    ["XNACK", stagingName, group, "FAIL", "IDS", "1", id, "RETRYCOUNT", deliveries].concat(options);
  const claim = ({ id, consumer, idleMs, deliveries }: PendingStreamEntry): CommandArg[] => {
    if (idleMs < 0) return nack(id, deliveries, "FORCE");
    const options = ["IDLE", String(idleMs), "RETRYCOUNT", deliveries, "FORCE", "JUSTID"];
    return ["XCLAIM", stagingName, group, consumer, "0", id, ...options];
  };
  for await (const page of pendingOf(source, key, group)) {
    await writeWithPlaceholders(copy, page, page.map(claim));
  }
  if (!isListed) return;
  // Releasing the entries again sets their retry delays and the order of their next delivery.
  for await (const page of releasedOf(source, key, group)) {
    await writePage(
      copy,
      page.map(({ id, deliveries, untilMs }) => nack(id, deliveries, "AT", String(untilMs))),
    );
  }
}

async function copyProducers(copy: PagedCopy, info: XinfoFields, isListed: boolean): Promise<void> {
  const { source, target, key, staging } = copy;
  const [duration, size] = idmpSettingsOf(info);
  if (duration !== DURATION.usual || size !== MAX_SIZE.usual) {
    const settings = ["IDMP-DURATION", String(duration), "IDMP-MAXSIZE", String(size)];
    await target.call("XCFGSET", staging.name, ...settings);
  }
  if (!isListed) return;
  for await (const page of namesOf(source, key)) {
    await writeWithPlaceholders(
      copy,
      page,
      page.map(({ producer, name, id }) => ["XIDMPRECORD", staging.name, producer, name, id]),
    );
  }
}

/** The values of XCFGSET. A server without that command counts as having the defaults. */
export function idmpSettingsOf(info: XinfoFields): [seconds: number, names: number] {
  return [
    numberOf(info.get("idmp-duration")) || DURATION.usual,
    numberOf(info.get("idmp-maxsize")) || MAX_SIZE.usual,
  ];
}

async function copyDelayed(copy: PagedCopy, lastId: string): Promise<void> {
  const { source, key, pageSize, staging } = copy;
  let [greatest, last] = [0n, 0n];
  for await (const entries of delayedAfter(source, key, pageSize, lastId)) {
    const commands = entries.map((entry) => {
      const [ms, sequence] = partsOf(idOf(entry));
      last = sequence;
      if (sequence > greatest) greatest = sequence;
      return ["XADD", staging.name, "AT", String(ms), ...entry];
    });
    await writePage(copy, commands, entries);
  }
  if (last === greatest) return;
  // New delayed entries continue the sequence of the one that was added last. It must be the
  // greatest, or they would overtake older entries of the same millisecond.
  const ms = String(Number.MAX_SAFE_INTEGER);
  await writePage(copy, [
    ["XADD", staging.name, "AT", ms, `${ms}-${greatest}`, "", ""],
    ["XDEL", staging.name, `${ms}-${greatest}`],
  ]);
}
