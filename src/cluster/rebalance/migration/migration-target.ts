// The target side of slot migrations. The target shard's leader imports the slots that the plan
// assigns to it, one group at a time. Each group is a cross-shard transaction that the target
// coordinates. See docs/internals/slot-migration.md.
import { failpoints } from "../../../base/failpoints.ts";
import { invariant } from "../../../base/invariant.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { hasEnded } from "../../../commands/internal/txn-records.ts";
import {
  exportArguments,
  exportSlotsCommand,
  tokenPageArguments,
} from "../../../commands/internal/leader-requests.ts";
import {
  importArguments,
  importSlotsCommand,
  unpackExport,
} from "../../../commands/internal/migration-steps.ts";
import type { TxnId } from "../../../commands/internal/txn-format.ts";
import type { SlotArrival, SlotOwnership } from "../../../storage/ownership.ts";
import type { ShardState } from "../../../replica/apply/applier.ts";
import type { TxnCoordinator } from "../../transactions/txn-coordinator.ts";
import { bytesOf, type LogPort } from "../../transactions/log-port.ts";
import { UNCHANGED } from "../../transactions/txn-finalizer.ts";
import { copyQueryTokens } from "./query-tokens.ts";

/** The maximum backoff, in ticks, before a source that sent no slots gets another request. */
const BACKOFF_TICKS_MAX = 10;

/** The placement plan in the form that migrations use. */
export interface SlotPlan {
  /** The planned owner of each slot. */
  readonly owners: Uint32Array;
  /** The version that migrated slots get. See `slotVersionOf`. */
  readonly version: number;
}

/** What the target of a migration needs from its node. */
export interface MigrationTargetHost {
  /** Returns null while no slots may migrate. */
  plan(): SlotPlan | null;
  /** Returns null if this node does not serve the shard as its leader, or cannot accept writes. */
  coordinator(): TxnCoordinator | null;
  /** Returns the owner of a slot according to this node's slot map. */
  ownerOf(slot: number): number;
  /** Whether all replicas have the capacity for another group of slots from a shard. */
  mayImport(source: number): boolean;
}

export class MigrationTarget {
  readonly #shard: number;
  readonly #replica: { readonly state: ShardState };
  readonly #logs: LogPort;
  readonly #host: MigrationTargetHost;
  /** For each source shard, the earliest tick for the next request. `Infinity` during an import. */
  readonly #nextRequestTicks = new Map<number, number>();
  /**
   * For each source whose tokens of status queries have been copied, a slot that this shard had at
   * that time. While that slot stays, every new query stores its token in this shard too.
   */
  readonly #slotsAtTokenCopy = new Map<number, SlotArrival>();
  #ticks = 0;
  #backoffTicks = 0;
  /** The plan and the state of ownership for which no slot was missing, kept to skip the scan. */
  #idle: { readonly plan: SlotPlan; readonly of: SlotOwnership; readonly changes: number } | null =
    null;

  constructor(
    shard: number,
    replica: { readonly state: ShardState },
    logs: LogPort,
    host: MigrationTargetHost,
  ) {
    this.#shard = shard;
    this.#replica = replica;
    this.#logs = logs;
    this.#host = host;
  }

  /** Whether there is nothing to do until the plan or the shard's slot ownership changes. */
  get isIdle(): boolean {
    const plan = this.#host.plan();
    const { ownership } = this.#replica.state.keyspace;
    const idle = this.#idle;
    if (plan === null) return true;
    return idle?.plan === plan && idle.of === ownership && idle.changes === ownership.changes;
  }

  /** Whether the last several requests brought no slots, for example because they are too large. */
  get isStalled(): boolean {
    return this.#backoffTicks === BACKOFF_TICKS_MAX;
  }

  /** Starts an import from each shard that owns missing slots. Called on every node tick. */
  tick(onFailed: (error: Error) => void): void {
    this.#ticks++;
    if (this.isIdle) return;
    for (const source of this.#missingSlots().keys()) {
      if ((this.#nextRequestTicks.get(source) ?? 0) > this.#ticks || source === this.#shard)
        continue;
      this.#importAll(source).catch(onFailed);
    }
  }

  /** Returns the planned slots that this shard does not own yet, grouped by their current owner. */
  #missingSlots(): Map<number, number[]> {
    const missing = new Map<number, number[]>();
    const plan = this.#host.plan();
    if (plan === null) return missing;
    const { keyspace } = this.#replica.state;
    const { ownership } = keyspace;
    for (let slot = hasEnded(keyspace) ? SLOT_COUNT : 0; slot < SLOT_COUNT; slot++) {
      if (plan.owners[slot] !== this.#shard || ownership.has(slot)) continue;
      const source = this.#host.ownerOf(slot);
      missing.getOrInsert(source, []).push(slot);
    }
    this.#idle = missing.size > 0 ? null : { plan, of: ownership, changes: ownership.changes };
    return missing;
  }

  async #importAll(source: number): Promise<void> {
    invariant(
      this.#nextRequestTicks.get(source) !== Infinity,
      "only one group of slots migrates from a source at a time",
    );
    this.#nextRequestTicks.set(source, Infinity);
    for (
      let coordinator = this.#host.coordinator();
      coordinator !== null;
      coordinator = this.#host.coordinator()
    ) {
      const slots = this.#missingSlots().get(source);
      if (slots === undefined) break;
      const isImported =
        this.#host.mayImport(source) &&
        (await this.#importGroup(coordinator, source, slots, this.#host.plan()!.version));
      this.#backoffTicks = isImported ? 0 : Math.min(this.#backoffTicks + 1, BACKOFF_TICKS_MAX);
      if (!isImported) break;
    }
    this.#nextRequestTicks.set(source, this.#ticks + this.#backoffTicks);
  }

  /**
   * Migrates one group of `slots`, which the source chooses. Returns false if none is known to have
   * arrived.
   */
  async #importGroup(
    coordinator: TxnCoordinator,
    source: number,
    slots: number[],
    version: number,
  ): Promise<boolean> {
    const txn = coordinator.begin();
    const wanted = exportArguments({ txn, version, slots });
    const outcome = await this.#logs.run(source, exportSlotsCommand, wanted);
    const bytes = bytesOf(outcome);
    if (bytes === null || bytes.length === 0) {
      await coordinator.end(txn, bytes === null ? [source] : [], UNCHANGED);
      return false;
    }
    failpoints.reached?.("slots.locked");
    this.#replica.state.expectBytes(bytes.length);
    const { lock, delivery, hasQueryTokens } = unpackExport(bytes, version);
    invariant(delivery.arrivals.length > 0, "a nonempty export contains at least one slot");
    const requested = new Set(slots);
    invariant(
      delivery.arrivals.every(({ slot }) => requested.has(slot)),
      "a shard receives only slots that it has requested",
    );
    if (hasQueryTokens && !(await this.#ensureQueryTokens(source, txn))) {
      await coordinator.end(txn, [source], UNCHANGED);
      return false;
    }
    const args = importArguments(delivery, { txn, source, lock });
    const imported = await this.#logs.run(this.#shard, importSlotsCommand, args);
    const changes = bytesOf(imported);
    if (changes === null || changes.length === 0) {
      await coordinator.end(txn, [source], imported.outcome === "unknown" ? null : UNCHANGED);
      return false;
    }
    this.#slotsAtTokenCopy.set(source, delivery.arrivals[0]!);
    failpoints.reached?.("slots.imported");
    await coordinator.end(txn, [source], { timeMs: 0, outcomes: [{ shard: source, changes }] });
    failpoints.reached?.("slots.released");
    return true;
  }

  /** Returns whether this shard now has the source's tokens of status queries. */
  async #ensureQueryTokens(source: number, txn: TxnId): Promise<boolean> {
    const known = this.#slotsAtTokenCopy.get(source);
    if (known !== undefined && this.#stillOwns(known)) return true;
    const isCopied = await copyQueryTokens(this.#logs, this.#shard, async (cursor) =>
      bytesOf(
        await this.#logs.run(source, exportSlotsCommand, tokenPageArguments({ txn, cursor })),
      ),
    );
    // A query that waits for the source's lock can abort this attempt. The next one must be short.
    const { ownership } = this.#replica.state.keyspace;
    const [slot] = ownership.slots;
    if (isCopied && slot !== undefined)
      this.#slotsAtTokenCopy.set(source, { slot, ownerVersion: ownership.versionOf(slot) });
    return isCopied;
  }

  /** Whether a slot has never left. If a migration has locked it, it may have a new owner. */
  #stillOwns({ slot, ownerVersion }: SlotArrival): boolean {
    const { ownership } = this.#replica.state.keyspace;
    if (!ownership.has(slot) || ownership.versionOf(slot) !== ownerVersion) return false;
    return !ownership.isMigrating(slot);
  }
}
