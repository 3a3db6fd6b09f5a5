// Planted bugs that whole simulated clusters hardly find, by the kind of test that does.

/** Those of transactions over shards: random plays of their steps find them. */
export const SHARD_BUGS = [
  "loanAfterItsEnd",
  "locksNotSeen",
  "declineForgotten",
  "borrowedTwice",
  "outcomesNotKept",
  "forgottenEarly",
  "changesDropped",
  "oldLeaderAnswers",
  "locksHaveNoNumbers",
  "versionsStartAnew",
] as const;

/** Those whose schedule chance hardly gives: each has a test that plays it. */
export type ScriptedBug =
  | "mendedFromAhead"
  | "mendedFromBehind"
  | "refusedLendsLater"
  | "tokensStay"
  | "refusalForAllSendings"
  | "oldWriteGoesAgain"
  | "oldPlanMoves"
  | "endedShardTakes"
  | "takenInSameMs"
  | "endedShardUnread"
  | "copyMissesRemovals"
  | "fullLenderRefuses"
  | "dataTakesReserve"
  | "writersNeverBraked";

/** Those of the log: random crashes of a log alone find them. */
export const LOG_BUGS = ["tornTailAccepted"] as const;
