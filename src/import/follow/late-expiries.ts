// Redis before 7.0 replicates relative TTLs, so replayed expiration times are late by the
// replication lag or by a whole disconnection. Before the cutover, this file reads the real times
// from Redis.
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { CommandBuffer } from "../command-buffer.ts";
import { type ImportPlan, isDatabaseSelected, withRetries } from "../context.ts";
import { expiryOf, ServerLink } from "../server-link.ts";
import { deferExpiry } from "../replay/deferred-expiries.ts";
import type { ImportReport } from "../import-report.ts";
import { surveySource } from "../survey.ts";
import { scan } from "../walk.ts";

/**
 * Copies the expiration times of all keys from Redis, in the deferred form of
 * `replay/deferred-expiries.ts`. Clients must not write during this call.
 */
export async function resyncExpiries(plan: ImportPlan, report: ImportReport): Promise<void> {
  for (const database of (await surveySource(plan.source)).keys.keys()) {
    if (!isDatabaseSelected(plan, database) || database >= DATABASE_COUNT) continue;
    using source = new ServerLink("Redis", plan.source, database);
    using target = new ServerLink("Kvorum", plan.target, database);
    for await (const keys of scan(source, report)) {
      await withRetries(report, async () => {
        const times = await Promise.all(keys.map((key) => expiryOf(source, key)));
        const writes = new CommandBuffer();
        for (const [at, time] of times.entries()) {
          if (time !== null && time > 0)
            writes.add("PEXPIREAT", keys[at]!, String(deferExpiry(time)), "XX");
        }
        await target.sendAll(writes);
      });
    }
  }
}
