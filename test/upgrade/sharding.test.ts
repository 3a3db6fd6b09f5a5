// Tests that data from a release without shards can be sharded. Slot migration must first wait 15
// minutes, until the idempotency tokens and stored replies from before the upgrade have expired.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { FIRST_RELEASES } from "../support/releases.ts";
import { type ShardList, runShardCli, reshard } from "../support/shards.ts";
import { describeAll } from "./all-data.ts";

const MINUTE_MS = 60_000;
/** A preload script that sets a node's clock 16 minutes ahead. */
const LATER = `const now = Date.now; Date.now = () => now() + ${16 * MINUTE_MS};`;

const lab = new Lab();
afterAll(() => lab.close());

test.each(FIRST_RELEASES)("data of %s is sharded and merged back", async (release) => {
  const data = lab.freshDirectory("data");
  execFileSync("tar", ["-xzf", join(import.meta.dirname, `data-${release}.tar.gz`), "-C", data]);
  const first = await KvorumServer.start(lab, { data });
  const before = await first.with(describeAll);
  expect(await runShardCli(first.port, "reshard 4 --yes --no-wait")).toContain("started: 4 shards");
  const early = JSON.parse(await runShardCli(first.port, "list --json")) as ShardList;
  const waitMs = early.movesFromMs - Date.now();
  expect(waitMs).toBeGreaterThan(10 * MINUTE_MS);
  expect(waitMs).toBeLessThanOrEqual(15 * MINUTE_MS);
  expect(early.shards.map(({ slotCount }) => slotCount)).toEqual([16384, 0, 0, 0]);
  await first.stop();
  const nodeOptions = ["--import", `data:text/javascript,${encodeURIComponent(LATER)}`];
  const later = await KvorumServer.start(lab, { data, nodeOptions });
  const { shards } = await reshard(later.port, 4);
  expect(shards.map(({ slotCount }) => slotCount)).toEqual([4096, 4096, 4096, 4096]);
  await reshard(later.port, 1);
  expect(await later.with(describeAll)).toEqual(before);
});
