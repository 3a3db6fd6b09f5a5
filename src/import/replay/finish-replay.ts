// Finishes a replay: restores the expiration times that it had moved far into the future (see
// `deferred-expiries.ts`), and deletes the import's stored position.
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { numberOf } from "../../client/replies.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { isDatabaseSelected, withRetries, type TargetPlan } from "../context.ts";
import { ELEMENT_EXPIRY_COMMANDS } from "../element-expiry-commands.ts";
import { keysText } from "../import-progress.ts";
import { ServerLink } from "../server-link.ts";
import type { ImportReport } from "../import-report.ts";
import { valueTypes } from "../value-types.ts";
import { scan } from "../walk.ts";
import { isDeferred, realExpiry } from "./deferred-expiries.ts";
import type { ImportJournal } from "./import-journal.ts";

const PAGE_FIELDS = 1_000;
/** The number of values that are processed concurrently. */
const VALUES_MAX = 64;

type TimedType = keyof typeof ELEMENT_EXPIRY_COMMANDS;

/** Restores all expiration times and deletes the position. It can be interrupted and run again. */
export async function finishReplay(
  journal: ImportJournal,
  plan: TargetPlan,
  report: ImportReport,
): Promise<void> {
  journal.state.isEnding = true;
  await journal.store();
  let count = 0;
  report.status = () => ({
    details: [`restoring expiration times: scanned ${keysText(count)}`],
    fraction: null,
  });
  for (let database = 0; database < DATABASE_COUNT; database++) {
    if (!isDatabaseSelected(plan, database)) continue;
    using link = new ServerLink("Kvorum", journal.target, database);
    for await (const keys of scan(link, report)) {
      await withRetries(report, () => restoreKeyExpiries(link, keys));
      count += keys.length;
      report.line.clearWait();
    }
    if (!journal.state.hasTimedFields) continue;
    for (const type of ["hash", "set", "zset"] as const)
      await restoreExpiriesOfType(link, type, report);
  }
  await journal.remove();
}

async function restoreKeyExpiries(link: ServerLink, keys: readonly Buffer[]): Promise<void> {
  const [reads, writes] = [new CommandBuffer(), new CommandBuffer()];
  for (const key of keys) reads.add("PEXPIRETIME", key);
  for (const [at, time] of (await link.sendAll(reads)).map(numberOf).entries()) {
    if (isDeferred(time)) writes.add("PEXPIREAT", keys[at]!, String(realExpiry(time)), "XX", "LT");
  }
  await link.sendAll(writes);
}

async function restoreExpiriesOfType(
  link: ServerLink,
  type: TimedType,
  report: ImportReport,
): Promise<void> {
  for await (const keys of scan(link, report, "TYPE", type)) {
    for (let at = 0; at < keys.length; at += VALUES_MAX) {
      const some = keys.slice(at, at + VALUES_MAX);
      await Promise.all(
        some.map((key) => withRetries(report, () => restoreElementExpiries(link, type, key))),
      );
    }
  }
}

async function restoreElementExpiries(
  link: ServerLink,
  type: TimedType,
  key: Buffer,
): Promise<void> {
  const { write, keyword } = ELEMENT_EXPIRY_COMMANDS[type];
  const { pages, expiryIndex } = valueTypes.get(type)!;
  for await (const { elements } of pages(link, key, PAGE_FIELDS)) {
    const writes = new CommandBuffer();
    for (const element of elements) {
      const time = Number(element[expiryIndex!] ?? 0);
      if (isDeferred(time))
        writes.add(write, key, String(realExpiry(time)), "XX", keyword, "1", element[0]!);
    }
    await link.sendAll(writes);
  }
}
