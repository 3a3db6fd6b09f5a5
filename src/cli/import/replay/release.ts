// The end of a replay: expiries that were held get their real times, and the position goes.
import { DATABASE_COUNT } from "../../../keyspace/keyspace.ts";
import { numberOf } from "../../replies.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { isWanted, patiently, type TargetPlan } from "../context.ts";
import { keysText } from "../import-progress.ts";
import { Link } from "../link.ts";
import type { Report } from "../report.ts";
import { valueTypes } from "../value-types.ts";
import { scan } from "../walk.ts";
import { isHeld, released } from "./held-expiries.ts";
import type { Journal } from "./journal.ts";

const PAGE_FIELDS = 1_000;
/** Hashes that are looked at side by side. */
const HASHES_MAX = 64;

/** May be broken off and run again. */
export async function release(journal: Journal, plan: TargetPlan, report: Report): Promise<void> {
  journal.course.isEnding = true;
  await journal.store();
  let count = 0;
  report.status = () => ({
    facts: [`setting expiries: looked at ${keysText(count)}`],
    share: null,
  });
  for (let database = 0; database < DATABASE_COUNT; database++) {
    if (!isWanted(plan, database)) continue;
    const link = new Link("Kvorum", journal.target, database);
    try {
      for await (const keys of scan(link, report)) {
        await patiently(report, () => releaseKeys(link, keys));
        count += keys.length;
        report.line.move();
      }
      if (!journal.course.hasTimedFields) continue;
      for await (const keys of scan(link, report, "TYPE", "hash")) {
        for (let at = 0; at < keys.length; at += HASHES_MAX) {
          const some = keys.slice(at, at + HASHES_MAX);
          await Promise.all(some.map((key) => patiently(report, () => releaseFields(link, key))));
        }
      }
    } finally {
      link.close();
    }
  }
  await journal.remove();
}

async function releaseKeys(link: Link, keys: readonly Buffer[]): Promise<void> {
  const [reads, writes] = [new CommandBuffer(), new CommandBuffer()];
  for (const key of keys) reads.add("PEXPIRETIME", key);
  for (const [at, time] of (await link.sendAll(reads)).map(numberOf).entries()) {
    if (isHeld(time)) writes.add("PEXPIREAT", keys[at]!, String(released(time)), "XX", "LT");
  }
  await link.sendAll(writes);
}

async function releaseFields(link: Link, key: Buffer): Promise<void> {
  for await (const { elements } of valueTypes.get("hash")!.pages(link, key, PAGE_FIELDS)) {
    const writes = new CommandBuffer();
    for (const [field, , text] of elements) {
      const time = Number(text ?? 0);
      if (isHeld(time))
        writes.add("HPEXPIREAT", key, String(released(time)), "XX", "FIELDS", "1", field!);
    }
    await link.sendAll(writes);
  }
}
