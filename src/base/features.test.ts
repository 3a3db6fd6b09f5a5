// Pins the table of features. Its numbers are stored and sent between nodes, so never edit those of
// a release.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import {
  BASE_LEVEL,
  commandSupports,
  entrySupports,
  LEVEL_OF,
  LEVELS,
  levelSupports,
  semanticsAt,
} from "./features.ts";

test("each feature keeps its level", () => {
  const pinned = `
    2 limitedWork 4 hashInsertionOrder 7 redis8Payloads 8 exactlyOnceRetries
    10 queuesAndLocks json 11 redis8 13 uniformChecks producerPauses lostKeys
    14 txnMarkers migrationMarkers orderedRetries scanWithType replacedDestinations
    15 watchedExpiries pipelineReplies ignoredCursors
    16 revokedLocks previews facets orderedFeed textOptions pollAddresses joinPasswords
      sketches wholeVectors stagedResyncs
      importLocks
      atomicReads indexFailures
      mergedMasters searchWindows defaultDialect txnSessions scanWithUsage nodeTokens
      oversizedData batchedOperations`;
  const words = LEVELS.slice(1).flatMap(({ level, features }) => [`${level}`].concat(features));
  expect(words).toEqual(pinned.trim().split(/\s+/));
  expect(Object.keys(LEVEL_OF)).toEqual(LEVELS.flatMap(({ features }) => features));
  expect([0, 15, 16].map((level) => levelSupports(level, "previews"))).toEqual([
    false,
    false,
    true,
  ]);
});

test("each level keeps the semantics version of its entries", () => {
  expect(LEVELS.map(({ level }) => semanticsAt(level)).join(" ")).toBe("1 2 3 4 5 6 7 8 9 10 11");
  expect([1, 2].map((version) => entrySupports(version, "limitedWork"))).toEqual([false, true]);
});

test("each released level names the first release that has it", () => {
  const text = readFileSync(new URL("../../releases.json", import.meta.url), "utf8");
  const releases = JSON.parse(text) as { version: string; level: number }[];
  expect(BASE_LEVEL).toBe(releases.at(-1)!.level);
  for (const { level, release } of LEVELS.filter((row) => row.level <= BASE_LEVEL))
    expect(release).toBe(releases.find((each) => each.level >= level)!.version);
});

test("a command lacks a feature only in an older log entry", () => {
  expect(commandSupports({ index: 1, semantics: 6 }, "redis8")).toBe(false);
  expect(commandSupports({ index: 1, semantics: 7 }, "redis8")).toBe(true);
  expect(commandSupports({ index: 0, semantics: 1 }, "redis8")).toBe(true);
});
