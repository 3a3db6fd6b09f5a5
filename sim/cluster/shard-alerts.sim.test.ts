// The shard alerts of deploy/prometheus fire in their conditions, and no other alerts do. Simulated
// clusters produce the metrics, and promtool evaluates the rules over them.
import { afterAll, describe, expect, test } from "vitest";
import { slotOf } from "../../src/base/slot.ts";
import { viewOf } from "../../src/base/bytes.ts";
import { type Scrape, checkAlerts } from "../../test/telemetry/alert-rules.ts";
import { Lab } from "../../test/support/lab.ts";
import { isInstalled } from "../../test/support/redis-server.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const MINUTE = 60;
/** Keys that cover all shards. */
const NAMES = Array.from({ length: 60 }, (_, at) => `key:${at}`);
/** With three shards, the system shard owns at least the slots up to this one. */
const SLOT_MAX = 5_000;
const FIRST_SHARD_NAMES = NAMES.filter(
  (name) => slotOf(viewOf(Buffer.from(name)), 0, name.length) <= SLOT_MAX,
);

const lab = new Lab();
afterAll(() => lab.close());

/** The value of a metric that only the system shard's leader reports; -1 if no node does. */
function metricValue(found: Scrape, name: string): number {
  const series = [...found.keys()].find((key) => key.startsWith(`${name}{`));
  return series === undefined ? -1 : Number(found.get(series));
}

/** The index of the node that leads the system shard; -1 if no node does. */
function systemLeaderIn(found: Scrape): number {
  const series = [...found.keys()].find((key) => key.startsWith("kvorum_copies_missing{"));
  return Number(/instance="node(\d+):/.exec(series ?? "")?.[1] ?? 0) - 1;
}

/** Returns the index of the leader's node for each shard. */
function leadersIn(found: Scrape): Map<string, number> {
  const leaders = new Map<string, number>();
  for (const [series, value] of found) {
    const [, shard, node] =
      /^kvorum_raft_leader\{shard="(\d+)",instance="node(\d+):/.exec(series) ?? [];
    if (shard !== undefined && value === "1") leaders.set(shard, Number(node) - 1);
  }
  return leaders;
}

/** Whether every shard has a leader. */
function allHaveLeaders(found: Scrape): boolean {
  const leaders = leadersIn(found);
  const shards = [...found.keys()].flatMap((series) => {
    return /^kvorum_raft_leader\{shard="(\d+)"/.exec(series)?.[1] ?? [];
  });
  return shards.length > 0 && shards.every((shard) => leaders.has(shard));
}

const isFullyReplicated = (found: Scrape): boolean =>
  allHaveLeaders(found) &&
  metricValue(found, "kvorum_copies_missing") === 0 &&
  metricValue(found, "kvorum_shards_without_leader") === 0;

const isHealthy = (found: Scrape): boolean =>
  isFullyReplicated(found) &&
  [...found].every(([series, value]) => !series.startsWith("up{") || value === "1");

/** Whether each of the three nodes leads a shard, as they do a few seconds after a restart. */
const isSpread = (found: Scrape): boolean =>
  isHealthy(found) && new Set(leadersIn(found).values()).size === 3;

/** Starts three nodes with three shards, so that each node leads one shard. */
async function startSharded(): Promise<MonitoredFixture> {
  const site = await MonitoredFixture.of(3);
  await site.reshard(3);
  await site.scrapeWhen(isSpread);
  return site;
}

/** Transfers the leadership of the system shard to another node. */
async function failOver(site: MonitoredFixture): Promise<void> {
  const { leader, fleet } = site;
  await site.command("FAILOVER");
  await site.until(() => fleet.leader !== null && fleet.leader !== leader);
}

describe.skipIf(!isInstalled("promtool"))("alerts on shards", () => {
  test("fire for a leader that changes ten times in ten minutes", async () => {
    const site = await MonitoredFixture.of(3);
    const phases = [{ scrape: await site.scrapeWhen(isHealthy), minutes: 30 }];
    for (let change = 0; change < 10; change++) {
      await failOver(site);
      await site.advance(1_000);
      phases.push({ scrape: await site.scrapeWhen(isHealthy), minutes: 1 });
    }
    const word = await checkAlerts(lab.directory, phases, {
      [29 * MINUTE]: [],
      [35 * MINUTE]: [],
      [40 * MINUTE - 1]: ["KvorumLeaderChanges of shard 1"],
    });
    expect(word).toContain("SUCCESS");
  });

  test("do not fire during a rolling restart", async () => {
    const site = await startSharded();
    const phases = [{ scrape: await site.scrapeWhen(isSpread), minutes: 30 }];
    for (const machine of site.fleet.machines) {
      await site.run(new Promise<void>((resolve) => machine.stop(resolve)));
      phases.push({ scrape: await site.scrapeWhen(allHaveLeaders), minutes: 0.5 });
      machine.start();
      phases.push({ scrape: await site.scrapeWhen(isSpread), minutes: 1 });
    }
    phases.push({ scrape: await site.scrapeWhen(isSpread), minutes: 120 });
    const times = [29, 30.4, 31.4, 31.9, 32.9, 33.4, 34.4, 40, 150];
    const silent = Object.fromEntries(times.map((minutes) => [minutes * MINUTE, []]));
    expect(await checkAlerts(lab.directory, phases, silent)).toContain("SUCCESS");
  });

  test("fire for load that is imbalanced for an hour, across a leader change", async () => {
    const site = await startSharded();
    await site.command("CONFIG SET balance advise");
    const { leader } = site;
    const reads = FIRST_SHARD_NAMES.map((name) => ["GET", name]);
    const burst = Array.from({ length: 20 }, () => reads).flat();
    const load = (): Promise<number> => site.pipeline(burst, leader);
    const isUneven = (found: Scrape): boolean => metricValue(found, "kvorum_balance_wanted") === 1;
    site.busy.set(leader, 0.9);
    const first = await site.scrapeWhen(isUneven, load);
    await failOver(site);
    const second = await site.scrapeWhen(isUneven, load);
    expect(systemLeaderIn(second)).not.toBe(systemLeaderIn(first));
    await site.command("CONFIG SET balance off");
    const off = await site.scrapeWhen((found) => metricValue(found, "kvorum_balance_wanted") === 0);
    // The setting has cleared the metric, although the load is still imbalanced.
    expect(site.leader.server!.resp.node.sharding.advice().change).toBe("even");
    const phases = [
      { scrape: first, minutes: 40 },
      { scrape: second, minutes: 40 },
      { scrape: off, minutes: 90 },
    ];
    const word = await checkAlerts(lab.directory, phases, {
      [59 * MINUTE]: [],
      [61 * MINUTE]: ["KvorumUneven"],
      [81 * MINUTE]: [],
      [169 * MINUTE]: [],
    });
    expect(word).toContain("SUCCESS");
  });

  test("fire for a node that hangs, and clear when it has caught up", async () => {
    const site = await startSharded();
    const well = await site.scrapeWhen(isSpread);
    const place = (systemLeaderIn(well) + 1) % 3;
    // The shard that the node leads gets a new leader, which has no lag on record for that node.
    const others = [...leadersIn(well)].filter(([, leader]) => leader !== place);
    const process = site.fleet.machines[place]!.host.process!;
    process.pause();
    const countBehind = (found: Scrape): number => {
      const lags = [...found].filter(([series]) => /follower_lag_seconds/.test(series));
      return lags.filter(([, seconds]) => Number(seconds) > 10).length;
    };
    const behind = await site.scrapeWhen(
      (found) =>
        countBehind(found) === others.length && metricValue(found, "kvorum_copies_missing") > 0,
      () => site.pipeline(NAMES.map((name) => ["INCR", name])),
    );
    process.resume();
    // Until it receives new heartbeats, the node mistakes the age of the old ones for a clock
    // offset.
    await site.advance(10_000);
    const caughtUp = await site.scrapeWhen((found) => isHealthy(found) && countBehind(found) === 0);
    const phases = [
      { scrape: well, minutes: 10 },
      { scrape: behind, minutes: 20 },
      { scrape: caughtUp, minutes: 20 },
    ];
    const late = ["KvorumNodeDown", ...others.map(([id]) => `KvorumFollowerBehind of shard ${id}`)];
    const word = await checkAlerts(lab.directory, phases, {
      [10 * MINUTE + 50]: [],
      [11 * MINUTE + 10]: ["KvorumNodeDown"],
      [19 * MINUTE]: late,
      [21 * MINUTE]: [...late, "KvorumCopiesMissing"],
      [31 * MINUTE]: [],
    });
    expect(word).toContain("SUCCESS");
  });

  test("fire when a shard's only replica is lost, and when the quorum is lost", async () => {
    const site = await startSharded();
    await site.reshard(3, 1);
    await site.waitFor(() =>
      site.shardingReport.shards.every(({ id, voterIds }) => id === 1 || voterIds.length === 1),
    );
    const well = await site.scrapeWhen(isHealthy);
    const { machines } = site.fleet;
    const survivor = systemLeaderIn(well);
    const place = [...leadersIn(well).values()].find((leader) => leader !== survivor)!;
    machines[place]!.kill();
    const isLost = (found: Scrape): boolean =>
      metricValue(found, "kvorum_shards_without_leader") === 1;
    const phases = [
      { scrape: well, minutes: 10 },
      { scrape: await site.scrapeWhen(isLost), minutes: 20 },
    ];
    const word = await checkAlerts(lab.directory, phases, {
      [10 * MINUTE + 10]: [],
      [10 * MINUTE + 30]: ["KvorumShardLost"],
      [19 * MINUTE]: ["KvorumShardLost", "KvorumNodeDown"],
      [21 * MINUTE]: ["KvorumShardLost", "KvorumNodeDown", "KvorumCopiesMissing"],
    });
    expect(word).toContain("SUCCESS");

    machines[3 - survivor - place]!.kill();
    // Only the system shard has replicas on the failed nodes and on the surviving one.
    const alone = await site.scrapeWhen((found) => systemLeaderIn(found) === -1);
    const next = await checkAlerts(lab.directory, [phases[0]!, { scrape: alone, minutes: 20 }], {
      [10 * MINUTE + 10]: [],
      [10 * MINUTE + 30]: ["KvorumNoLeader of shard 1"],
      [29 * MINUTE]: ["KvorumNoLeader of shard 1", "KvorumNodeDown"],
    });
    expect(next).toContain("SUCCESS");
  });

  test("do not report missing replicas once another node has replaced them", async () => {
    const site = await MonitoredFixture.of(4, { downAfterMs: 3_000 });
    await site.reshard(3, 3);
    const well = await site.scrapeWhen(isHealthy);
    site.fleet.machines[(systemLeaderIn(well) + 1) % 3]!.kill();
    await site.scrapeWhen((found) => metricValue(found, "kvorum_copies_missing") > 0);
    const phases = [
      { scrape: well, minutes: 10 },
      { scrape: await site.scrapeWhen(isFullyReplicated), minutes: 60 },
    ];
    const word = await checkAlerts(lab.directory, phases, { [69 * MINUTE]: ["KvorumNodeDown"] });
    expect(word).toContain("SUCCESS");
  });
});
