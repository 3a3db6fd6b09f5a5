// The memory alerts of deploy/prometheus, over the metrics of simulated nodes with either engine.
import { afterAll, describe, expect, test } from "vitest";
import { type Scrape, checkAlerts } from "../../test/telemetry/alert-rules.ts";
import { Lab } from "../../test/support/lab.ts";
import { isInstalled } from "../../test/support/redis-server.ts";
import { MonitoredFixture, scrapeFleet } from "./testing/monitored-fixture.ts";

const LIMIT_BYTES = 1_000_000;
const MINUTE = 60;
const VALUE = "v".repeat(1_000);
const BATCH = 20;

const lab = new Lab();
afterAll(() => lab.close());

function liveBytes(found: Scrape): number {
  return Number([...found].find(([name]) => name.startsWith('kvorum_data_bytes{state="live"'))![1]);
}

/** Returns a function that writes the next batch of new keys. */
function writerOf(site: MonitoredFixture): () => Promise<number> {
  let keys = 0;
  return () => site.pipeline(Array.from({ length: BATCH }, () => ["SET", `k${keys++}`, VALUE]));
}

/**
 * Evaluates the rules with one scrape repeated for 20 minutes. Memory alerts fire after 5 minutes.
 */
function evaluate(
  scrape: Scrape,
  alerts: readonly string[],
  early: readonly string[] = [],
): Promise<string> {
  const expected = { [4 * MINUTE]: early, [10 * MINUTE]: [...early, ...alerts] };
  return checkAlerts(lab.directory, [{ scrape, minutes: 20 }], expected);
}

describe.skipIf(!isInstalled("promtool"))("alerts on memory", () => {
  test("the memory engine raises an alert above 90% of its limit", async () => {
    const site = await MonitoredFixture.of(1, { maxMemoryBytes: LIMIT_BYTES });
    const write = writerOf(site);
    const below = await site.scrapeWhen((found) => liveBytes(found) > 0.8 * LIMIT_BYTES, write);
    expect(await evaluate(below, [])).toContain("SUCCESS");
    const near = await site.scrapeWhen((found) => liveBytes(found) > 0.9 * LIMIT_BYTES, write);
    expect(await evaluate(near, ["KvorumMemoryNearLimit"])).toContain("SUCCESS");
  });

  test("the disk engine raises an alert only if offloading does not free enough", async () => {
    const site = await MonitoredFixture.of(1, { onDisk: "all", maxMemoryBytes: LIMIT_BYTES });
    const write = writerOf(site);
    for (let batch = 0; batch < 100; batch++) expect(await write()).toBe(BATCH);
    const full = await site.scrapeWhen((found) => liveBytes(found) > 0.9 * LIMIT_BYTES, write);
    expect(await evaluate(full, [])).toContain("SUCCESS");

    // This limit is below what the engine keeps in memory when it has offloaded all that it can.
    await site.command("CONFIG SET maxmemory 1000");
    await site.advance(5_000);
    expect(await site.sendTo(site.leader, "SET", "more", VALUE)).toMatch(/^OOM/);
    const found = scrapeFleet(site.fleet);
    expect(await evaluate(found, ["KvorumValuesStay"], ["KvorumCriticalProblem"])).toContain(
      "SUCCESS",
    );
  });
});
