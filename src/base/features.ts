// The table of features that earlier releases lack. It tells what the cluster's feature level, a
// peer's protocol version and a log entry's semantics version support.
// docs/internals/feature-levels.md describes the features.

/**
 * What each level adds, and the first release that has it. A level that changes how commands are
 * applied also has a semantics version, which log entries store. Released numbers never change.
 *
 * Features up to `BASE_LEVEL` are always on, so only those that old log entries lack have a name.
 */
export const LEVELS = [
  { level: 1, release: "0.1.0", semantics: 1, features: [] },
  { level: 2, release: "0.2.0", semantics: 2, features: ["limitedWork"] },
  { level: 4, release: "0.2.0", semantics: 3, features: ["hashInsertionOrder"] },
  { level: 7, release: "0.3.0", semantics: 4, features: ["redis8Payloads"] },
  { level: 8, release: "0.3.0", semantics: 5, features: ["exactlyOnceRetries"] },
  { level: 10, release: "0.3.0", semantics: 6, features: ["queuesAndLocks", "json"] },
  { level: 11, release: "0.4.0", semantics: 7, features: ["redis8"] },
  {
    level: 13,
    release: "0.5.0",
    semantics: 8,
    features: ["uniformChecks", "producerPauses", "lostKeys"],
  },
  {
    level: 14,
    release: "0.5.0",
    semantics: 9,
    features: [
      "txnMarkers",
      "migrationMarkers",
      "orderedRetries",
      "scanWithType",
      "replacedDestinations",
    ],
  },
  {
    level: 15,
    release: "0.6.0",
    semantics: 10,
    features: ["watchedExpiries", "pipelineReplies", "ignoredCursors"],
  },
  {
    level: 16,
    release: "0.7.0",
    semantics: 11,
    features: [
      "revokedLocks",
      "previews",
      "facets",
      "orderedFeed",
      "textOptions",
      "pollAddresses",
      "joinPasswords",
      "sketches",
      "wholeVectors",
      "stagedResyncs",
      "importLocks",
      "atomicReads",
      "indexFailures",
      "mergedMasters",
      "searchWindows",
      "defaultDialect",
      "txnSessions",
      "scanWithUsage",
      "nodeTokens",
      "oversizedData",
      "batchedOperations",
    ],
  },
] as const;

type Level = (typeof LEVELS)[number];
/** A feature that members with the previous release lack. */
export type ClusterFeature = Extract<Level, { release: "0.7.0" }>["features"][number];
/** A feature whose level has a semantics version, so that a log entry tells whether it applies. */
export type EntryFeature = Extract<Level, { semantics: number }>["features"][number];

const WITH_SEMANTICS = LEVELS.filter((row) => "semantics" in row);

/** The first level that has each feature. */
export const LEVEL_OF = Object.fromEntries(
  LEVELS.flatMap(({ features, level }) => features.map((name) => [name, level])),
) as Readonly<Record<ClusterFeature | EntryFeature, number>>;

/** The first semantics version that has each feature. */
export const SEMANTICS_OF = Object.fromEntries(
  WITH_SEMANTICS.flatMap(({ features, semantics }) => features.map((name) => [name, semantics])),
) as Readonly<Record<EntryFeature, number>>;

export const FIRST_LEVEL: number = LEVELS[0].level;
/**
 * The level of the previous release. This release writes no older format, and connects only to
 * nodes whose cluster has reached this level.
 */
export const BASE_LEVEL = 15;
export const LATEST_LEVEL: number = LEVELS.at(-1)!.level;
export const FIRST_SEMANTICS: number = LEVELS[0].semantics;
export const LATEST_SEMANTICS: number = semanticsAt(LATEST_LEVEL);

/** The name of the level in the system data. A cluster of release 0.1.0 has none. */
export const LEVEL_NAME = "level";

/** The error for a command or option that members with an older release could not apply. */
export const UPGRADE_REQUIRED =
  "TRYAGAIN this needs all nodes of the cluster on this release: finish the upgrade first";

/** Whether a level has a feature. A peer's version is its highest level, or 0 if unknown. */
export function levelSupports(level: number, feature: ClusterFeature): boolean {
  return level >= LEVEL_OF[feature];
}

/** Whether a log entry with this semantics version has a feature. */
export function entrySupports(semantics: number, feature: EntryFeature): boolean {
  return semantics >= SEMANTICS_OF[feature];
}

/** Like `entrySupports`, but a read outside the log has every feature. */
export function commandSupports(
  { index, semantics }: { readonly index: number; readonly semantics: number },
  feature: EntryFeature,
): boolean {
  return index > 0 ? entrySupports(semantics, feature) : true;
}

/** Returns the semantics version of the entries that are written at `level`. */
export function semanticsAt(level: number): number {
  return WITH_SEMANTICS.findLast((row) => row.level <= level)!.semantics;
}
