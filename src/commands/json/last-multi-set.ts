// Records what the last successful JSON.MSET wrote, which cannot be derived from its arguments.
// The change feed reads this right after the command. No command reads it.

/** Each number is the index of an argument that names a key. No key is in both lists. */
interface LastMultiSet {
  /**
   * The key-path-value triples that wrote a value, in order. They have the same effect as separate
   * JSON.SET commands.
   */
  triples: readonly number[];
  /** The keys whose triples may have a different effect if they run as separate commands. */
  wholeKeys: readonly number[];
}

export const lastMultiSet: LastMultiSet = { triples: [], wholeKeys: [] };
