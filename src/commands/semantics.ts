// What commands mean changes with releases: each log entry says by which version it is applied, so
// that nodes of all releases do the same. Written into entries from the levels on that know them.

/** Versions of what commands mean; a later one has what came before. */
export const Semantics = {
  first: 1,
  /** The work of a command has a limit. */
  limitedWork: 2,
  /** New fields of small hashes stand behind the others. */
  fieldsAsPut: 3,
  /**
   * RESTORE takes what Redis 8 and Valkey 9 give, ZUNIONSTORE and ZINTERSTORE may count, and XDELEX
   * and XACKDEL take one of their words.
   */
  payloadsOfToday: 4,
  /** A retried write whose reply is forgotten never counts as a new one. */
  oneTruth: 5,
} as const;
