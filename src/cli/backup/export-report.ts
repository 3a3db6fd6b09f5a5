// The report of `kvorum export`: which servers can load the file, and what it omits or changes.
import { timeText } from "../../backup/restore-chain.ts";
import { bytesText } from "../../base/sizes.ts";
import {
  RDB_VERSION_OF_STREAMS,
  RDB_VERSION_REDIS8,
  RDB_VERSION_VALKEY,
  RDB_VERSION_WRITTEN,
} from "../../commands/rdb/rdb-format.ts";
import { counted, countText, keysText } from "../../import/import-progress.ts";
import type { ExportFinding, FindingKind } from "./export-findings.ts";
import type { ExportSummary } from "./rdb-export.ts";

/** The result of an export. `--json` prints it unchanged, so the field names are fixed. */
export interface ExportOutcome extends ExportSummary {
  readonly timeMs: number;
  /** False if the source is known to lack data. */
  readonly isComplete: boolean;
  /** The number of keys that existed at `timeMs` and have expired since. */
  readonly expired: number;
  /** Whether a key without a TTL had fields or members with one. */
  readonly hasTimedElements: boolean;
}

/** The flags that affect the report. */
export interface ReportFlags {
  readonly from?: unknown;
  readonly for?: "redis7" | "valkey9";
  readonly expiries: "kept" | "moved";
}

const ALWAYS_LEFT_OUT =
  "never exported: ACL users, settings, cached scripts, idempotency tokens " +
  "and the change feed";
const MOVE_EXPIRIES = "--expiries moved gives keys the TTL that they had at the recovery point";

const TEXTS: Readonly<Record<FindingKind, (count: number, flags: ReportFlags) => string>> = {
  delayedEntries: (count) =>
    `delayed stream entries (${countText(count)}) are omitted: only a backup preserves them`,
  retryPauses: (count, flags) =>
    `retry delays of pending entries (${countText(count)}) are not supported by Redis or ` +
    "Valkey: " +
    (flags.for === undefined
      ? "these entries can be claimed immediately"
      : "the end of each delay becomes the time of the last delivery"),
  releasedEntries: (count) =>
    `entries released with XNACK (${countText(count)}) become pending entries of the consumer ""`,
  producers: (count) =>
    `the producers (IDMP) of ${counted(count, "stream")} and their settings are omitted, so an ` +
    "entry that a producer sends again is added twice",
  consumerTimes: (count) =>
    `the time of the last delivery to ${counted(count, "consumer")} is omitted`,
  fieldExpiries: (count) =>
    `field expiration times in ${counted(count, "hash", "hashes")} are omitted, because this ` +
    "RDB version does not support them",
  memberExpiries: (count, flags) =>
    flags.for === undefined
      ? `members of ${counted(count, "set")} have expiration times, so Redis and Valkey reject ` +
        "the file (--for redis7 or valkey9 omits these expiration times)"
      : `member expiration times in ${counted(count, "set")} are omitted, because this RDB ` +
        "version does not support them",
  jsonDocuments: (count) =>
    `JSON documents (${countText(count)}) require the JSON module: a server without it rejects ` +
    "the file",
  jsonTooDeep: (count) =>
    `JSON documents (${countText(count)}) are nested 128 levels deep: older versions of the ` +
    "JSON module reject the file",
  jsonNumbersOutOfRange: (count) =>
    `JSON documents (${countText(count)}) contain a number outside the range of a double: the ` +
    "JSON module rejects the file",
  jsonIntegersRounded: (count) =>
    `JSON documents (${countText(count)}) contain an integer that exceeds 64 bits, which the ` +
    "JSON module rounds",
  rateLimits: (count) =>
    `rate limits of CL.THROTTLE (${countText(count)}) have a state that redis-cell cannot read: ` +
    "delete these keys after loading",
  heldExpiries: (count) =>
    `an unfinished import has postponed the expiration of ${keysText(count)} by 1,600 years: ` +
    "end the import with --finish or kvorum import --detach, and export again",
};

/**
 * The findings that lose data. `--for` accepts the other omissions, and the remaining findings make
 * the target reject the file or a command.
 */
const LOSSES: readonly FindingKind[] = [
  "delayedEntries",
  "retryPauses",
  "jsonIntegersRounded",
  "heldExpiries",
];

/** Whether the export omits or changes data in a way that no flag has asked for. */
export function hasOmissions({ findings, indexes }: ExportOutcome): boolean {
  return indexes.length > 0 || LOSSES.some((kind) => kind in findings);
}

/** Formats the report as text. */
export function describeExport(name: string, outcome: ExportOutcome, flags: ReportFlags): string {
  const { timeMs, keys, bytes, version, findings, expired } = outcome;
  const lines = [
    `${timeText(timeMs)}: ${keysText(keys)}, ${bytesText(bytes)}, written to ${name}`,
    `RDB version ${version}: for ${readersOf(outcome, flags)}`,
  ];
  for (const kind of Object.keys(TEXTS) as FindingKind[]) {
    const finding = findings[kind];
    if (finding !== undefined) lines.push(TEXTS[kind](finding.count, flags), keysLine(finding));
  }
  if (outcome.indexes.length > 0)
    lines.push(`search indexes are omitted, so create them again: ${outcome.indexes.join(", ")}`);
  // Not reported for a running cluster, because these keys have expired there as well.
  if (flags.from !== undefined && expired > 0) {
    lines.push(`${keysText(expired)} expired since the recovery point: omitted (${MOVE_EXPIRIES})`);
  }
  if (flags.from !== undefined && flags.expiries === "kept" && outcome.hasTimedElements) {
    lines.push(
      "any fields and members that have expired since the recovery point are omitted " +
        `(${MOVE_EXPIRIES})`,
    );
  }
  return [...lines, ALWAYS_LEFT_OUT].join("\n");
}

function readersOf({ version, findings }: ExportOutcome, flags: ReportFlags): string {
  const hasOwnTypes = flags.for === undefined && findings.memberExpiries !== undefined;
  if (hasOwnTypes || findings.jsonNumbersOutOfRange !== undefined) return "kvorum import only";
  const module = findings.jsonDocuments === undefined ? "" : ", only with the JSON module";
  if (version === RDB_VERSION_WRITTEN) return `Redis 7.0 or later, and Valkey${module}`;
  if (version === RDB_VERSION_VALKEY) return `Valkey 9 or later${module}`;
  if (version === RDB_VERSION_OF_STREAMS) {
    return `Redis 7.2 or later, and Valkey${module} (use --for redis7 for Redis 7.0)`;
  }
  const [release, reason] =
    version === RDB_VERSION_REDIS8
      ? ["7.4", "hash fields have expiration times"]
      : ["8.8", "a stream requires the format of that release"];
  const others = "for other servers, use --for valkey9 or --for redis7";
  return `Redis ${release} or later${module}, because ${reason} (${others})`;
}

function keysLine({ keys, keyCount }: ExportFinding): string {
  const more = keyCount > keys.length ? ` and ${countText(keyCount - keys.length)} more` : "";
  return `  in ${keys.join("; ")}${more}`;
}
