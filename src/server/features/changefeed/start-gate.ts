// Delays the first writes of a new cluster, for a limited time, until its feature level (see
// docs/internals/feature-levels.md) is set. At level 1, log entries have no hybrid logical
// timestamp, so the change feed could not record them.
import { limits } from "../../../base/limits/limits.ts";
import type { Timer } from "../../../platform/clock.ts";
import { FIRST_LEVEL, levelSupports } from "../../../base/features.ts";
import type { Args } from "../../../resp/args.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";

export class StartGate implements FeaturePart {
  readonly #server: RespServer;
  readonly #held = new Set<Session>();
  #timer: Timer | null = null;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Closes the gate. Call it before the node starts. */
  close(): void {
    this.#server.parts.setEnabled(this, true);
  }

  admit(session: Session, entry: CommandEntry, args: Args): boolean {
    const { level, scheduler, systemData } = this.#server;
    const mayWrite = entry.isWrite || entry.operation !== null || entry.name === "exec";
    const isAtomic = entry.name === "client|atomic" || (entry.name === "multi" && args.count > 1);
    const requires = isAtomic ? "atomicTxns" : entry.requires;
    if (!mayWrite && (requires === null || level.supports(requires))) return true;
    if (!systemData.isLoaded || !this.#expectsLevel) return true;
    this.#held.add(session);
    session.holds.hold();
    this.#timer ??= scheduler.after(limits.firstLevelWaitMsMax, () => this.#open());
    return false;
  }

  onApplied(): void {
    if (this.#server.systemData.isLoaded && !this.#expectsLevel) this.#open();
  }

  onClosed(session: Session): void {
    this.#held.delete(session);
  }

  onServerClosed(): void {
    this.#timer?.cancel();
  }

  /** Whether the leader is about to set a level that has timestamps. */
  get #expectsLevel(): boolean {
    const { level, node } = this.#server;
    if (level.supports("hybridTimestamps")) return false;
    const supportedLevel = node.commonLevel();
    // A member that has not connected yet counts as level 0.
    return (
      levelSupports(supportedLevel, "hybridTimestamps") ||
      (supportedLevel === 0 && level.current === FIRST_LEVEL)
    );
  }

  #open(): void {
    this.#timer?.cancel();
    this.#server.parts.setEnabled(this, false);
    if (this.#held.size === 0) return;
    for (const session of this.#held) session.holds.release();
    this.#held.clear();
    this.#server.replies.scheduleFlush();
  }
}
