// The cluster's feature level determines which formats and command semantics may appear in logs,
// snapshots and messages. It rises only when every member supports the higher level. See
// docs/internals/feature-levels.md.
import {
  type ClusterFeature,
  FIRST_LEVEL,
  LATEST_LEVEL,
  levelSupports,
} from "../../base/features.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { ServerEnvironment } from "./server-options.ts";
import { decodeSettings, encodeSettings, SETTINGS_NAME } from "./settings-format.ts";
import type { SystemData } from "./system-data.ts";

/**
 * The name of the level in the system data (the map that all nodes share). If it is absent, the
 * level is 1.
 */
const KEY = "level";
/** The minimum interval between two checks of whether the level can be raised. */
const CHECK_INTERVAL_MS = 100;

/**
 * The name in the system data of the Unix time, in ms, from which slots may migrate.
 *
 * Without `slotMigration`, idempotency tokens and stored replies do not record their slot, so
 * they cannot migrate with it. A cluster that was in use below that level therefore waits until
 * they have expired. The value is `UNDECIDED` while the level is being raised. If the value is
 * absent, slots may migrate as soon as the level is reached. COMPAT(data 0.1.0)
 */
const MIGRATION_START_KEY = "moves-from";
const UNDECIDED = "undecided";
/** How long idempotency tokens and stored replies are retained. */
const TOKEN_RETENTION_MS = 15 * 60_000;
/**
 * A cluster with more log entries than this counts as used. An empty cluster writes fewer entries
 * while its members first connect.
 */
const USED_ENTRIES = 1_000;

interface Dependencies extends Pick<ServerEnvironment, "node" | "backend" | "clock" | "report"> {
  readonly systemData: SystemData;
  readonly onFailure: (cause: unknown) => void;
}

/**
 * This node's view of the feature level. On the system shard's leader, it also raises the level.
 */
export class ClusterLevel {
  readonly #dependencies: Dependencies;
  #level = FIRST_LEVEL;
  /** The attempt to raise the level that is in progress, or null. */
  #raising: Promise<void> | null = null;
  #lastCheckMs = Number.NEGATIVE_INFINITY;

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  get current(): number {
    return this.#level;
  }

  supports(feature: ClusterFeature): boolean {
    return levelSupports(this.#level, feature);
  }

  /** Loads the level from the system data and passes it to the node. */
  reload(): void {
    const { systemData, node, report } = this.#dependencies;
    const level = Number(systemData.get(KEY) ?? 1);
    const migrationStartMs = Number(systemData.get(MIGRATION_START_KEY) ?? 0);
    const isKnown = levelSupports(level, "slotMigration") && !Number.isNaN(migrationStartMs);
    node.sharding.allowMigrationsFrom(isKnown ? migrationStartMs : Infinity);
    if (level === this.#level) return;
    this.#level = level;
    node.useLevel(level);
    report("info", "feature level in effect", { clusterLevel: level });
  }

  /**
   * On the system shard's leader, raises the level once all members have announced a higher one. A
   * member that is down prevents this.
   */
  maybeRaise(): void {
    const { node, clock, systemData } = this.#dependencies;
    if (this.#raising !== null) return;
    if (this.#level >= LATEST_LEVEL && systemData.get(MIGRATION_START_KEY) !== UNDECIDED) return;
    const nowMs = clock.monotonicMs();
    if (
      nowMs - this.#lastCheckMs < CHECK_INTERVAL_MS ||
      !systemData.isLoaded ||
      !node.report.leadsSystemShard()
    )
      return;
    this.#lastCheckMs = nowMs;
    this.#raising = this.#raise(node.commonLevel())
      // The current or next leader retries later.
      .catch(this.#dependencies.onFailure)
      .finally(() => {
        this.#raising = null;
      });
  }

  async #raise(supportedLevel: number): Promise<void> {
    const { systemData, clock } = this.#dependencies;
    if (supportedLevel > this.#level) {
      const needsMigrationDelay =
        !this.supports("slotMigration") &&
        levelSupports(supportedLevel, "slotMigration") &&
        this.#wasUsed();
      if (needsMigrationDelay) await systemData.set(MIGRATION_START_KEY, UNDECIDED);
      if (!this.supports("replicationFactor") && levelSupports(supportedLevel, "replicationFactor"))
        await this.#preserveReplicationFactor();
      await systemData.update(
        KEY,
        (current) => `${Math.max(supportedLevel, Number(current ?? 1))}`,
      );
    }
    if (!this.supports("slotMigration") || systemData.get(MIGRATION_START_KEY) !== UNDECIDED)
      return;
    await systemData.set(MIGRATION_START_KEY, `${clock.wallMs() + TOKEN_RETENTION_MS}`);
  }

  /**
   * Stores the effective replication factor of a cluster that predates that setting (level 9), so
   * that it does not change until the operator sets another. The stored name "copies" is fixed.
   * COMPAT(data 0.2.0)
   */
  async #preserveReplicationFactor(): Promise<void> {
    const { node, systemData } = this.#dependencies;
    const replicationFactor = node.sharding.legacyReplicationFactor();
    if (replicationFactor === null || (systemData.get(KEY) === null && !this.#wasUsed())) return;
    const setting = [
      "copies",
      replicationFactor === Infinity ? "all" : `${replicationFactor}`,
    ] as const;
    await systemData.update(SETTINGS_NAME, (current) =>
      encodeSettings([setting, ...decodeSettings(current)]),
    );
  }

  /** Whether there may be idempotency tokens or stored replies that do not record their slot. */
  #wasUsed(): boolean {
    const { node, backend } = this.#dependencies;
    if (node.report.progress().lastIndex > USED_ENTRIES) return true;
    if (node.keyspace().databases.some(({ keys }) => keys > 0)) return true;
    // One key contains the system data. All others are idempotency tokens.
    return backend.localContext(SYSTEM_DATABASE).keyspace.size(SYSTEM_DATABASE) > 1;
  }

  /**
   * Resolves when this node, if it is the leader, has raised the level as far as it currently can.
   * A new cluster starts serving only then, so that its first writes have the same semantics as all
   * later ones.
   */
  async whenRaised(): Promise<void> {
    this.#dependencies.systemData.refresh();
    this.maybeRaise();
    await this.#raising;
  }
}
