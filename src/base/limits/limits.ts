// Collects all built-in limits and computes their values. No server setting changes them.
import { invariant } from "../invariant.ts";
import { type BackupLimit, backupLimits } from "./backups.ts";
import { peerLimits, type PeerLimit } from "./peers.ts";
import { type ChannelLimit, channelLimits } from "./channels.ts";
import { replicationLimits, type ReplicationLimit } from "./replication.ts";
import { dataLimits, type DataLimit } from "./data.ts";
import { feedLimits, type FeedLimit } from "./feed.ts";
import { standbyLimits, type StandbyLimit } from "./standby.ts";
import { httpLimits, type HttpLimit } from "./http.ts";
import { libraryLimits, type LibraryLimit } from "./library.ts";
import type { Limit } from "./limit.ts";
import { type RequestLimit, requestLimits } from "./requests.ts";
import { type ScriptLimit, scriptLimits } from "./scripts.ts";
import { type SearchLimit, searchLimits } from "./search.ts";
import { type SentinelLimit, sentinelLimits } from "./sentinel.ts";
import { type HealthLimit, healthLimits } from "./health.ts";
import { type SicknessLimit, sicknessLimits } from "./sickness.ts";
import { type TransactionLimit, transactionLimits } from "./transactions.ts";
import { type WaitLimit, waitLimits } from "./waits.ts";

/** The name of any built-in limit. */
export type LimitName =
  | RequestLimit
  | DataLimit
  | PeerLimit
  | WaitLimit
  | ReplicationLimit
  | BackupLimit
  | FeedLimit
  | StandbyLimit
  | ChannelLimit
  | SentinelLimit
  | HttpLimit
  | ScriptLimit
  | SearchLimit
  | TransactionLimit
  | LibraryLimit
  | HealthLimit
  | SicknessLimit;

/** The definitions of all limits, by name. */
export const limitDefinitions: Readonly<Record<LimitName, Limit>> = {
  ...requestLimits,
  ...dataLimits,
  ...peerLimits,
  ...waitLimits,
  ...replicationLimits,
  ...backupLimits,
  ...feedLimits,
  ...standbyLimits,
  ...channelLimits,
  ...sentinelLimits,
  ...httpLimits,
  ...scriptLimits,
  ...searchLimits,
  ...transactionLimits,
  ...libraryLimits,
  ...sicknessLimits,
  ...healthLimits,
};

type LimitValues = Record<LimitName, number>;

function valuesWith(changes: Partial<LimitValues>): LimitValues {
  const list: Readonly<Record<string, Limit>> = limitDefinitions;
  const changed: Readonly<Record<string, number | undefined>> = changes;
  const valueOf = (name: string): number => {
    const limit = list[name];
    invariant(limit !== undefined, "a limit is derived only from limits that exist");
    const value = changed[name] ?? limit.value;
    return typeof value === "number" ? value : Math.floor(value(valueOf));
  };
  return Object.fromEntries(
    Object.keys(limitDefinitions).map((name) => [name, valueOf(name)]),
  ) as LimitValues;
}

const values = valuesWith({});

/**
 * The current values. All nodes in a process share them, because writers and readers must agree.
 * Code that runs for every command reads its limit once, when its object is created.
 */
export const limits: Readonly<LimitValues> = values;

/**
 * Overrides the given limits, recomputes the derived ones, and resets all others to their defaults.
 * It is only for simulations and tests, because running nodes may have cached the old values.
 */
export function changeLimits(changes: Partial<LimitValues>): void {
  Object.assign(values, valuesWith(changes));
}
