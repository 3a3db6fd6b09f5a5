// The IDs that identify data commands in Raft log entries. An ID is never changed or reused.

/**
 * The ID of each data command. See `docs/internals/entry-format.md`. `define.ts` derives each key
 * from the command's name.
 */
export const CommandId = {
  get: 1,
  set: 2,
  getset: 3,
  getdel: 4,
  getex: 5,
  setnx: 6,
  setex: 7,
  psetex: 8,
  mget: 9,
  mset: 10,
  msetnx: 11,
  incr: 12,
  decr: 13,
  incrby: 14,
  decrby: 15,
  incrbyfloat: 16,
  append: 17,
  strlen: 18,
  getrange: 19,
  setrange: 20,
  substr: 21,

  del: 101,
  unlink: 102,
  exists: 103,
  touch: 104,
  type: 105,
  expire: 106,
  pexpire: 107,
  expireat: 108,
  pexpireat: 109,
  ttl: 110,
  pttl: 111,
  expiretime: 112,
  pexpiretime: 113,
  persist: 114,
  rename: 115,
  renamenx: 116,
  copy: 117,
  move: 118,
  swapdb: 119,
  keys: 120,
  scan: 121,
  randomkey: 122,
  dbsize: 123,
  flushdb: 124,
  flushall: 125,

  // More string commands: 22 to 40.
  lcs: 22,
  msetex: 23,
  delex: 24,
  delifeq: 27,
  digest: 25,
  increx: 26,

  // Bitmaps: 41 to 60.
  setbit: 41,
  getbit: 42,
  bitcount: 43,
  bitpos: 44,
  bitop: 45,
  bitfield: 46,
  bitfieldRo: 47,

  // HyperLogLog: 61 to 80.
  pfadd: 61,
  pfcount: 62,
  pfmerge: 63,
  pfdebug: 64,
  pfselftest: 65,

  // Key introspection, serialization and SORT: 126 to 160.
  objectEncoding: 126,
  objectFreq: 127,
  objectIdletime: 128,
  objectRefcount: 129,
  sort: 130,
  sortRo: 131,
  dump: 132,
  restore: 133,
  memoryUsage: 134,

  // Queues: 181 to 199.
  xidmpforget: 181,

  // Lists: 301 to 350.
  lpush: 301,
  rpush: 302,
  lpushx: 303,
  rpushx: 304,
  lpop: 305,
  rpop: 306,
  llen: 307,
  lrange: 308,
  lindex: 309,
  lset: 310,
  linsert: 311,
  lrem: 312,
  ltrim: 313,
  lpos: 314,
  lmove: 315,
  rpoplpush: 316,
  lmpop: 317,
  blpop: 318,
  brpop: 319,
  blmove: 320,
  brpoplpush: 321,
  blmpop: 322,
  lmovem: 323,
  blmovem: 324,

  // Hashes: 351 to 400.
  hset: 351,
  hsetnx: 352,
  hmset: 353,
  hget: 354,
  hmget: 355,
  hgetall: 356,
  hdel: 357,
  hlen: 358,
  hstrlen: 359,
  hexists: 360,
  hkeys: 361,
  hvals: 362,
  hincrby: 363,
  hincrbyfloat: 364,
  hrandfield: 365,
  hscan: 366,
  hgetdel: 376,
  hexpire: 377,
  hpexpire: 378,
  hexpireat: 379,
  hpexpireat: 380,
  httl: 381,
  hpttl: 382,
  hexpiretime: 383,
  hpexpiretime: 384,
  hpersist: 385,
  hgetex: 386,
  hsetex: 387,

  // Sets: 401 to 450.
  sadd: 401,
  srem: 402,
  smove: 403,
  sismember: 404,
  smismember: 405,
  scard: 406,
  spop: 407,
  srandmember: 408,
  smembers: 409,
  sexpire: 420,
  spexpire: 421,
  sexpireat: 422,
  spexpireat: 423,
  sttl: 424,
  spttl: 425,
  sexpiretime: 426,
  spexpiretime: 427,
  spersist: 428,
  saddex: 429,
  sinter: 410,
  sintercard: 411,
  sunioncard: 418,
  sdiffcard: 419,
  sinterstore: 412,
  sunion: 413,
  sunionstore: 414,
  sdiff: 415,
  sdiffstore: 416,
  sscan: 417,

  // Sorted sets: 451 to 500.
  zadd: 451,
  zincrby: 452,
  zrem: 453,
  zremrangebyrank: 454,
  zremrangebyscore: 455,
  zremrangebylex: 456,
  zcard: 457,
  zcount: 458,
  zlexcount: 459,
  zscore: 460,
  zmscore: 461,
  zrank: 462,
  zrevrank: 463,
  zrange: 464,
  zrevrange: 465,
  zrangebyscore: 466,
  zrevrangebyscore: 467,
  zrangebylex: 468,
  zrevrangebylex: 469,
  zrangestore: 470,
  zpopmin: 471,
  zpopmax: 472,
  zmpop: 473,
  bzpopmin: 474,
  bzpopmax: 475,
  bzmpop: 476,
  zrandmember: 477,
  zscan: 478,
  zexpire: 486,
  zpexpire: 487,
  zexpireat: 488,
  zpexpireat: 489,
  zttl: 490,
  zpttl: 491,
  zexpiretime: 492,
  zpexpiretime: 493,
  zpersist: 494,
  zaddex: 495,
  zunion: 479,
  zunionstore: 480,
  zinter: 481,
  zinterstore: 482,
  zintercard: 483,
  zdiff: 484,
  zdiffstore: 485,

  // Geospatial commands: 501 to 550.
  geoadd: 501,
  geodist: 502,
  geohash: 503,
  geopos: 504,
  geosearch: 505,
  geosearchstore: 506,
  georadius: 507,
  georadiusRo: 508,
  georadiusbymember: 509,
  georadiusbymemberRo: 510,

  // Streams: 551 to 600.
  xadd: 551,
  xlen: 552,
  xrange: 553,
  xrevrange: 554,
  xdel: 555,
  xtrim: 556,
  xread: 557,
  xreadgroup: 558,
  xack: 559,
  xpending: 560,
  xclaim: 561,
  xautoclaim: 562,
  xsetid: 563,
  xcfgset: 590,
  xidmprecord: 591,
  xgroupCreate: 564,
  xgroupSetid: 565,
  xgroupDestroy: 566,
  xgroupCreateconsumer: 567,
  xgroupDelconsumer: 568,
  xinfoStream: 569,
  xinfoGroups: 570,
  xinfoConsumers: 571,
  xdelex: 572,
  xackdel: 573,
  xnack: 574,
  xdelayed: 580,
  /** Makes delayed stream entries visible. See `release-entries.ts`. */
  releaseEntries: 581,

  // JSON: 601 to 640.
  jsonSet: 601,
  jsonGet: 602,
  jsonMget: 603,
  jsonMset: 604,
  jsonMerge: 605,
  jsonDel: 606,
  jsonForget: 607,
  jsonType: 608,
  jsonNumincrby: 609,
  jsonNummultby: 610,
  jsonArrappend: 611,
  jsonArrindex: 612,
  jsonArrinsert: 613,
  jsonArrlen: 614,
  jsonArrpop: 615,
  jsonArrtrim: 616,
  jsonObjkeys: 617,
  jsonObjlen: 618,
  jsonStrappend: 619,
  jsonStrlen: 620,
  jsonToggle: 621,
  jsonClear: 622,
  jsonResp: 623,
  jsonDebugMemory: 624,

  // Rate limits and locks: 641 to 660.
  throttle: 641,
  lock: 642,
  renew: 643,
  unlock: 644,
  fence: 645,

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
  /** KV.RECORD. See `keys/keys.ts`. */
  record: 208,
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
  /** The commit of a cross-shard transaction that contains scripts. */
  scriptedCommitTxn: 224,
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
} as const;
