// Pins the table of features. Its numbers are stored and sent between nodes, so never edit those of
// a release.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import {
  commandSupports,
  entrySupports,
  LEVEL_OF,
  LEVELS,
  levelSupports,
  semanticsAt,
} from "./features.ts";

test("each feature keeps its level", () => {
  const pinned = `
    2 limitedWork checkedTokens 3 scripts pubSub 4 hashInsertionOrder 5 slotMigration
    6 replicaPlacement shardStatus loadReports
    7 longOperations longMessages replyParts partialSubscriptions resumableSnapshots sessionEnds
      redis8Payloads
    8 leaderCoordination outcomes exactlyOnceRetries
    9 hybridTimestamps changeFeed valueRepair keptShardStatus successors readPipelines
      replicationFactor
    10 queuesAndLocks json atomicTxns 11 redis8 loggedReads lostShards
    12 shardSplits pagedCollections leafTransfers keyLockingFlag
    13 uniformChecks loggedJsonReads accessLeases pipelineBudgets crossSlotHistory valueParts
      feedHolds producerPauses lostKeys
    14 commandTxns txnMarkers migrationMarkers orderedRetries scanWithType replacedDestinations
      colocation deltaSnapshots leaderQueries clockOnDemand quiescence keylessTokens
    15 clockRewinds expiryBySlot boundedSnapshots evaluationUndo repeatedSources yieldingReads
      watchedExpiries search pipelineReplies ignoredCursors
    16 previews`;
  const words = LEVELS.slice(1).flatMap(({ level, features }) => [`${level}`].concat(features));
  expect(words).toEqual(pinned.trim().split(/\s+/));
  expect(Object.keys(LEVEL_OF)).toEqual(LEVELS.flatMap(({ features }) => features));
  expect([0, 7, 8].map((level) => levelSupports(level, "outcomes"))).toEqual([false, false, true]);
});

test("each level keeps the semantics version of its entries", () => {
  expect(LEVELS.map(({ level }) => semanticsAt(level)).join(" ")).toBe(
    "1 1 1 3 3 3 4 5 5 6 7 7 8 9 10 10",
  );
  expect([1, 2].map((version) => entrySupports(version, "limitedWork"))).toEqual([false, true]);
});

test("each released level names the first release that has it", () => {
  const text = readFileSync(new URL("../../releases.json", import.meta.url), "utf8");
  const releases = JSON.parse(text) as { version: string; level: number }[];
  for (const { level, release } of LEVELS.slice(0, releases.at(-1)!.level))
    expect(release).toBe(releases.find((each) => each.level >= level)!.version);
});

test("a command lacks a feature only in an older log entry", () => {
  expect(commandSupports({ index: 1, semantics: 6 }, "redis8")).toBe(false);
  expect(commandSupports({ index: 1, semantics: 7 }, "redis8")).toBe(true);
  expect(commandSupports({ index: 0, semantics: 1 }, "redis8")).toBe(true);
});
