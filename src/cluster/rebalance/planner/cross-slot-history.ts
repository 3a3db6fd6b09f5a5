// Remembers that clients use keys of several slots together, which sharding would slow
// down. The record is in the system data, so it survives restarts and leader changes. It ages only
// while clients send other commands, because a quiet period says nothing about the application.
import { limits } from "../../../base/limits/limits.ts";
import { readSystemValue, systemSetCommand } from "../../../commands/internal/system.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { SYSTEM_DATABASE } from "../../../storage/keyspace.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import type { LocalShards } from "../../local-shards.ts";

/**
 * How a command uses its keys. The names are stored.
 * - `related`: as a transaction, a script or `LMOVE` does. Across shards, it is much slower.
 * - `bulk`: independently, as `MGET`, `MSET` or `DEL` does. Across shards, it is slower.
 */
export type CrossSlotKind = "related" | "bulk";

/** The number of active periods (`crossSlotPeriodMs`) after which a use is forgotten. */
const PERIODS_KEPT: Readonly<Record<CrossSlotKind, number>> = { related: 7 * 24, bulk: 24 };
/** A period ends only when one node has served this many commands with keys in it. */
const PERIOD_COMMANDS_MIN = 1_000;

interface StoredUse {
  readonly command: string;
  /** The Unix time at which the current period began. */
  readonly sinceMs: number;
  /** The number of periods that have ended since the use. */
  readonly age: number;
}

interface CrossSlotHistoryDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly logs: ShardLogs;
}

export class CrossSlotHistory {
  readonly #deps: CrossSlotHistoryDeps;
  readonly #name: string;
  readonly #periodsKept: number;
  /** A use that this node has seen, and that the stored record may not cover. */
  #unsaved: string | null = null;
  #isSaving = false;
  /** The record at the last tick, and the commands that this node has served since it changed. */
  #text = "";
  #commands = 0;

  constructor(deps: CrossSlotHistoryDeps, kind: CrossSlotKind) {
    this.#deps = deps;
    this.#name = `cross-slot-${kind}`;
    this.#periodsKept = PERIODS_KEPT[kind];
  }

  /** The name of a command that has used several slots, or null if none is remembered. */
  get command(): string | null {
    return decode(this.#read())?.command ?? this.#unsaved;
  }

  record(command: string): void {
    this.#unsaved = command;
  }

  /**
   * Renews or ages the record, which takes about one write per period in the whole cluster.
   *
   * @param commands The number of commands that this node has served since the last call.
   */
  tick(commands: number): void {
    if (this.#isSaving) return;
    const text = this.#read();
    const isNew = text !== this.#text;
    this.#commands = isNew ? 0 : this.#commands + commands;
    this.#text = text;
    const stored = decode(text);
    const sinceMs = this.#deps.environment.clock.wallMs();
    // The record may come from a node whose clock is ahead, so a future time is not due.
    const isDue = stored !== null && sinceMs - stored.sinceMs >= limits.crossSlotPeriodMs;
    if (this.#unsaved !== null) {
      if (stored?.age === 0 && (isNew || !isDue)) this.#unsaved = null;
      else this.#save({ command: this.#unsaved, sinceMs, age: 0 });
    } else if (isDue && this.#commands >= PERIOD_COMMANDS_MIN) {
      const age = stored.age + 1;
      this.#save(age < this.#periodsKept ? { ...stored, sinceMs, age } : null);
    }
  }

  /** Compares and sets. If that fails, the next tick finds the record outdated and tries again. */
  #save(use: StoredUse | null): void {
    const args = argsOf(["", this.#name, use === null ? "" : JSON.stringify(use), this.#text]);
    this.#isSaving = true;
    this.#deps.logs
      .run(SYSTEM_SHARD, systemSetCommand, args, SYSTEM_DATABASE)
      .finally(() => {
        this.#isSaving = false;
      })
      .catch(this.#deps.environment.onFatal);
  }

  #read(): string {
    return readSystemValue(this.#deps.shards.system.replica.keyspace, this.#name) ?? "";
  }
}

function decode(text: string): StoredUse | null {
  return text === "" ? null : (JSON.parse(text) as StoredUse);
}
