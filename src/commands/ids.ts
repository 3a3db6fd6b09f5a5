// Names for the IDs that identify commands in Raft log entries. An ID is never changed or reused.

/**
 * The IDs that code refers to by name. See `docs/internals/entry-format.md`. Each key is the
 * command's name in camel case, without a prefix such as `kvorum.`.
 */
export const CommandId = {
  // A client command has its ID in its row. Repeat it here only if code must recognize the command.
  // `table.test.ts` compares the two, and lists all IDs in use.
  get: 1,
  set: 2,
  mget: 9,
  mset: 10,
  msetnx: 11,
  incr: 12,
  del: 101,
  unlink: 102,
  exists: 103,
  touch: 104,
  copy: 117,
  move: 118,
  swapdb: 119,
  keys: 120,
  scan: 121,
  randomkey: 122,
  dbsize: 123,
  flushdb: 124,
  flushall: 125,
  sort: 130,
  sortRo: 131,
  dump: 132,
  hget: 354,
  spop: 407,
  sunionstore: 414,
  xread: 557,
  xreadgroup: 558,
  xinfoStream: 569,
  lock: 642,
  renew: 643,
  unlock: 644,
  fence: 645,

  // Internal operations take their IDs from here.
  /** Makes delayed stream entries visible. See `release-entries.ts`. */
  releaseEntries: 581,
  /** A whole MULTI/EXEC as one operation. See `transaction.ts`. */
  exec: 201,
  /** Reads the versions of keys for WATCH. See `watch-versions.ts`. */
  watchVersions: 202,
  /** A reply that was encoded before its transaction ran. See `steps.ts`. */
  rawReply: 203,
  /** Removes expired keys. See `expire-keys.ts`. */
  expireKeys: 204,
  /** Evicts keys to free memory. See `evict-keys.ts`. */
  evictKeys: 205,
  /** Changes the cluster-wide system data. See `system.ts`. */
  systemSet: 206,
  /** A write with an idempotency token. See `once.ts`. */
  once: 207,
  /** A write with an idempotency token and a stamp that identifies the write. See `once.ts`. */
  stampedOnce: 209,
  /** The effects and the reply of a script. See `steps.ts`. */
  effects: 210,
  /** A script that is sent to the leader, which replaces it with its effects. See `script.ts`. */
  script: 211,
  /**
   * The variants of `exec` and `stampedOnce` that contain scripts. See `unscripted` in `script.ts`.
   */
  scriptedExec: 212,
  scriptedOnce: 213,
  /** The steps of a slot migration. See `migration-steps.ts`. */
  lockSlots: 214,
  importSlots: 215,
  releaseSlots: 216,
  abortMigration: 217,
  unlockSlots: 218,
  /**
   * The steps of a cross-shard transaction, in this order: prepare, finalize, abort, clean up and
   * commit. See `txn-steps.ts` and `txn-commit.ts`.
   */
  prepareTxn: 219,
  finalizeTxn: 220,
  abortTxn: 221,
  cleanUpTxns: 222,
  commitTxn: 223,
  // 224 is reserved. Releases up to 0.6.0 sent it to leaders, but never logged it.
  /** Returns key records for a cross-shard read. It is only sent in batches. See `read-keys.ts`. */
  readKeys: 225,
  /** Several scripts of one connection that are sent to the leader together. See `script.ts`. */
  scriptPipeline: 226,
  /** Checks whether a write has run. See `reply-lookup.ts`. */
  lookUpReply: 227,
  /** Validates a cross-shard read of all keys. It is only sent in batches. See `count-keys.ts`. */
  countKeys: 228,
  /** Discards stored replies that are no longer needed. See `end-sessions.ts`. */
  endSessions: 229,
  /** Shuts down an empty shard. See `end-shard.ts`. */
  endShard: 230,
  /**
   * Requests to a leader, which are never logged: run a cross-shard transaction, query its status,
   * and export slots. See `leader-requests.ts`.
   */
  transact: 231,
  queryTxnStatus: 232,
  exportSlots: 233,
  /** Returns the index and hybrid logical timestamp of its log entry. See `entry-position.ts`. */
  entryPosition: 234,
  /** Applies changes from the primary cluster on a standby cluster. See `standby-changes.ts`. */
  follow: 235,
  /** Runs the reads of cross-shard pipelines. It is only sent in batches. See `read-steps.ts`. */
  readSteps: 236,
  /**
   * An `exec` that is rolled back if a command fails. The leader runs it first. See `script.ts`.
   */
  atomicExec: 237,
  /** Returns the time at which a blocked command becomes ready. See `ready-in.ts`. */
  readyIn: 240,
  /** Ends all slot migrations with lost shards. See `end-shard.ts`. */
  abandonShards: 241,
  /** Splits slots off a shard. See `split-shard.ts`. */
  splitShard: 242,
  /**
   * The steps of a cross-shard transaction that logs commands. See `txn-lock.ts`,
   * `txn-decision.ts` and `txn-part.ts`.
   */
  lockTxn: 243,
  commitParts: 244,
  runPart: 245,
  /** A request to a leader, which evaluates commands under a lock. See `leader-requests.ts`. */
  evaluate: 246,
  /** The two halves of `stampedOnce` in such a transaction. See `once.ts`. */
  findToken: 247,
  storeToken: 248,
  /**
   * The steps of commands with keys in several shards. See `value-transfer.ts` and
   * `command-halves.ts`.
   */
  exportValues: 249,
  storeValue: 250,
  receiveMember: 251,
  /** See `standby-changes.ts`. It is never logged. */
  lastFollowed: 252,
  takeDeadLetters: 271,
  addDeadLetters: 272,
  lockAbove: 273,
  lookUp: 274,
  /** Removes the expired keys of a range of slots. See `expire-slots.ts`. */
  expireSlots: 275,
  /** Sets the shard clock back. See `rewind-clock.ts`. */
  rewindClock: 280,
  /** A request to a leader, which queries a search index. See `leader-requests.ts`. */
  search: 281,
  /** See `once.ts`. */
  hasToken: 282,
  /** Examines the previous reply of an atomic transaction. See `steps.ts`. */
  expect: 283,
  /** Lists one shard's keys for `KEYS`. It is only sent in batches. See `count-keys.ts`. */
  listKeys: 288,
  /** A request to a leader, which holds back transactions. See `leader-requests.ts`. */
  holdTxns: 289,
} as const;
