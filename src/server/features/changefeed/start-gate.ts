// Delays the first writes of a new cluster until its feature level is set, because the change feed
// cannot record log entries of level 1, which have no hybrid logical timestamp. After a limited
// time, the writes are rejected if the feed is enabled, and otherwise they run.
import { limits } from "../../../base/limits/limits.ts";
import type { Timer } from "../../../platform/clock.ts";
import { FIRST_LEVEL, levelSupports } from "../../../base/features.ts";
import type { Args } from "../../../resp/args.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import { FeedRetention } from "./feed-retention.ts";

const FEED_NOT_READY =
  "CLUSTERDOWN the change feed of a new cluster starts when all its nodes are up; the command " +
  "was not executed. Start or remove the missing nodes, or disable changefeed-retention";

export class StartGate implements FeaturePart {
  isClosed = false;
  readonly #server: RespServer;
  readonly #held = new Set<Session>();
  #timer: Timer | null = null;
  /** The first write has waited for as long as it may. */
  #isOverdue = false;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Closes the gate. Call it before the node starts. */
  close(): void {
    this.isClosed = true;
    this.#server.parts.setEnabled(this, true);
  }

  admit(session: Session, entry: CommandEntry, args: Args): boolean | string {
    const { level, scheduler, systemData } = this.#server;
    const mayWrite = entry.isWrite || entry.operation !== null || entry.name === "exec";
    const isAtomic = entry.name === "client|atomic" || (entry.name === "multi" && args.count > 1);
    const requires = isAtomic ? "atomicTxns" : entry.requires;
    if (!mayWrite && (requires === null || level.supports(requires))) return true;
    if (!systemData.isLoaded || !this.#expectsLevel) return true;
    if (this.#isOverdue) {
      const isFeedOn = this.#server.get(FeedRetention).setting.keep !== null;
      return mayWrite && isFeedOn && this.#isNewCluster ? FEED_NOT_READY : true;
    }
    this.#held.add(session);
    session.holds.hold();
    this.#timer ??= scheduler.after(limits.firstLevelWaitMsMax, () => {
      this.#isOverdue = true;
      this.#release();
    });
    return false;
  }

  onApplied(): void {
    if (!this.#server.systemData.isLoaded) return;
    if (!this.#expectsLevel || (this.#isOverdue && !this.#isNewCluster)) this.#open();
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

  /** A cluster with data or with an older release is being upgraded, and must keep serving. */
  get #isNewCluster(): boolean {
    const { node } = this.#server;
    if (!levelSupports(node.commonLevel(true), "hybridTimestamps")) return false;
    return node.keyspace().databases.every(({ keys }) => keys === 0);
  }

  #open(): void {
    this.isClosed = false;
    this.#timer?.cancel();
    this.#server.parts.setEnabled(this, false);
    this.#release();
  }

  #release(): void {
    if (this.#held.size === 0) return;
    for (const session of this.#held) session.holds.release();
    this.#held.clear();
    this.#server.replies.scheduleFlush();
  }
}
