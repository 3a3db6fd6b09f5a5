// Migrates the system data of a cluster that releases 0.1.0 and 0.2.0 have used, once, when its
// feature level is raised. The balancer waits for that.
import { BASE_LEVEL, LEVEL_NAME } from "../../base/features.ts";
import type { ServerEnvironment } from "../../server/core/server-options.ts";
import {
  decodeSettings,
  encodeSettings,
  SETTINGS_NAME,
} from "../../server/core/settings-format.ts";
import type { SystemData } from "../../server/core/system-data.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";

/** The first level at which idempotency tokens and stored replies record their slot. */
const TOKEN_SLOTS_LEVEL = 5;
/** The first level with the setting `replication-factor`. */
const REPLICATION_FACTOR_LEVEL = 9;
/**
 * The name of the Unix time, in ms, from which slots may migrate. Tokens and replies without a slot
 * cannot migrate with it, so they must have expired. Earlier releases stored `UNDECIDED` first.
 */
const MIGRATION_START_NAME = "moves-from";
const UNDECIDED = "undecided";
const TOKEN_RETENTION_MS = 15 * 60_000;
/** An unused cluster writes fewer log entries than this while its members first connect. */
const USED_ENTRIES = 1_000;

interface Dependencies extends Pick<ServerEnvironment, "node" | "backend" | "clock"> {
  readonly systemData: SystemData;
}

/** Returns the Unix time from which slots may migrate, or `Infinity` if it is not known yet. */
export function migrationStartOf(systemData: SystemData): number {
  const start = systemData.get(MIGRATION_START_NAME);
  const isMigrated = Number(systemData.get(LEVEL_NAME)) >= BASE_LEVEL && start !== UNDECIDED;
  return isMigrated ? Number(start) : Infinity;
}

/** Migrates the data of `level`, and returns the values to store together with the new level. */
export async function migrateSystemData(
  dependencies: Dependencies,
  level: number,
): Promise<Record<string, string>> {
  const { node, systemData, clock } = dependencies;
  const isUsed = wasUsed(dependencies);
  if (level < REPLICATION_FACTOR_LEVEL && (isUsed || systemData.get(LEVEL_NAME) !== null)) {
    // The cluster keeps its replicas until the operator sets another factor.
    const factor = node.sharding.plannedReplicationFactor;
    const setting = ["copies", factor === Infinity ? "all" : `${factor}`] as const;
    await systemData.update(SETTINGS_NAME, (current) =>
      encodeSettings([setting, ...decodeSettings(current)]),
    );
  }
  const mustWait =
    (level < TOKEN_SLOTS_LEVEL && isUsed) || systemData.get(MIGRATION_START_NAME) === UNDECIDED;
  return mustWait ? { [MIGRATION_START_NAME]: `${clock.wallMs() + TOKEN_RETENTION_MS}` } : {};
}

function wasUsed({ node, backend }: Dependencies): boolean {
  if (node.report.progress().lastIndex > USED_ENTRIES) return true;
  if (node.keyspace().databases.some(({ keys }) => keys > 0)) return true;
  // One key contains the system data. All others are idempotency tokens.
  return backend.localContext(SYSTEM_DATABASE).keyspace.size(SYSTEM_DATABASE) > 1;
}
