// The alert of deploy/prometheus for a standby cluster, over the metrics of a simulated one.
import { afterAll, expect, test } from "vitest";
import { checkAlerts } from "../../test/telemetry/alert-rules.ts";
import { Lab } from "../../test/support/lab.ts";
import { isInstalled } from "../../test/support/redis-server.ts";
import { CLIENT_PORT } from "./server.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";
import { scrapeFleet } from "./testing/monitored-fixture.ts";

const lab = new Lab();
afterAll(() => lab.close());

test.skipIf(!isInstalled("promtool"))("the alert fires while replication is blocked", async () => {
  const primary = await ChangeFeedFixture.withRetention(1);
  const standby = await primary.addCluster(1);
  const replicate = async (value: string): Promise<void> => {
    expect(await primary.send("SET", "marker", value)).toBe("OK");
    await standby.poll("it arrives", async () => (await standby.send("GET", "marker")) === value);
  };
  const address = `${primary.fleet.names[0]!}:${CLIENT_PORT}`;
  expect(await standby.send("KV.FOLLOW", "START", address)).toBe("OK");
  await replicate("1");
  const scrapes = [scrapeFleet(standby.fleet)];

  expect(await primary.send("CONFIG", "SET", "changefeed-retention", "no")).toBe("OK");
  await standby.poll("replication is blocked", async () => {
    return (await standby.replicationField("following_connected")) === "0";
  });
  scrapes.push(scrapeFleet(standby.fleet));

  expect(await primary.send("CONFIG", "SET", "changefeed-retention", "1mb")).toBe("OK");
  await replicate("2");
  scrapes.push(scrapeFleet(standby.fleet));

  const phases = scrapes.map((scrape) => ({ scrape, minutes: 3 }));
  const expected = { 170: [], 350: ["KvorumSecondRegionBehind"], 530: [] };
  expect(await checkAlerts(lab.directory, phases, expected)).toContain("SUCCESS");
});
