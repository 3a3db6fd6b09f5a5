// Counts the work that change retention (`changefeed-retention`) adds to pipelined writes.
// The benchmark scenario `changefeed-retention-set` measures the time.
import { afterEach, expect, test, vi } from "vitest";
import { limits } from "../../src/base/limits/limits.ts";
import { OperationRunner } from "../../src/replica/apply/operation-runner.ts";
import { WorkloadConnection } from "../workloads/connection.ts";
import { CLIENT_PORT } from "./server.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

const NODES = 3;
const PIPELINES = 20;
const PIPELINE = 256;
const WRITES = PIPELINES * PIPELINE;
const VALUE = "v".repeat(64);
/** The maximum size of a change record, excluding the arguments of its command. */
const CHANGE_HEAD_BYTES_MAX = 64;

afterEach(() => void vi.restoreAllMocks());

const commands = {
  SET: (at: number): string[] => ["SET", `key:${at}`, VALUE],
  // A few growing hashes, which check that a change does not contain the whole value.
  HSET: (at: number): string[] => ["HSET", `key:${at % 4}`, `field:${at}`, VALUE],
};

async function connect(site: ClusterFixture): Promise<WorkloadConnection> {
  const connection = new WorkloadConnection(site.process);
  expect(await site.run(connection.connect(site.fleet.leader!.name, CLIENT_PORT, 1_000))).toBe(
    true,
  );
  return connection;
}

test.each([
  ["SET", "nobody"],
  ["SET", "a reader"],
  ["HSET", "nobody"],
  ["HSET", "a reader"],
] as const)(
  "pipelines of %s run in batches while their changes are retained for %s",
  async (name, who) => {
    const site = await ClusterFixture.of(NODES);
    const leader = site.fleet.leader!;
    expect(await site.sendTo(leader, "CONFIG", "SET", "changefeed-retention", "64mb")).toBe("OK");
    if (who === "a reader") {
      void site
        .clientAt(leader)
        .call("XREAD", "BLOCK", "0", "STREAMS", "__changes@0__:other*", "$");
    }
    const connection = await connect(site);
    await site.advance(500);
    expect(leader.server!.cluster.node.changeFeed.readers.size).toBe(who === "nobody" ? 0 : 1);
    const alone = vi.spyOn(OperationRunner.prototype, "run");
    const together = vi.spyOn(OperationRunner.prototype, "runSeries");
    const writes = vi.spyOn(leader.host.storage, "write");
    const syncs = vi.spyOn(leader.host.storage, "sync");

    for (let from = 0; from < WRITES; from += PIPELINE) {
      const pipeline = Array.from({ length: PIPELINE }, (_, at) => commands[name](from + at));
      const replies = await site.run(connection.send(pipeline, 5_000));
      expect(replies!.filter(({ kind }) => kind === "error")).toEqual([]);
    }
    await site.until(() => site.fleet.isConverged);

    // The counts include the leader and its followers.
    expect(alone.mock.calls.length).toBeLessThan((NODES * WRITES) / 100);
    expect(together.mock.calls.length).toBeLessThan((NODES * WRITES) / 16);
    const isKept = (words: unknown[]): boolean =>
      words.some((word) => typeof word === "string" && word.includes("/kept/"));
    const { bytes } = leader.server!.cluster.node.retainedChanges;
    const wordBytes = commands[name](WRITES).join("").length;
    expect(bytes).toBeGreaterThan(WRITES * VALUE.length - limits.feedBlockBytes);
    expect(bytes).toBeLessThan(WRITES * (wordBytes + CHANGE_HEAD_BYTES_MAX));
    const keptWrites = writes.mock.calls.filter(isKept).length;
    expect(keptWrites).toBeGreaterThan(0);
    expect(keptWrites).toBeLessThanOrEqual(bytes / limits.feedBlockBytes);
    expect(syncs.mock.calls.filter(isKept)).toEqual([]);
  },
);
