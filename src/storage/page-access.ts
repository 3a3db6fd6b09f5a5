// The interface through which a command gets the pages of large collections before it runs. See
// docs/internals/paged-collections.md.

/** How an attempt treats the pages that its command needs. */
export interface PageAttempt {
  /** Whether the command is stopped at a page that cannot be read without blocking. */
  readonly waits: boolean;
  /** The command is stopped when it has entered this many leaves of collections with pages. */
  readonly leavesMax: number;
}

export interface PageAccess {
  /** Whether any collection may have pages. */
  readonly hasPages: boolean;
  /** Whether the last page that a command needed could not be read quickly. */
  readonly isDiskSlow: boolean;
  /** See `EntryReader.mustPassOver`. */
  mustPassOver(error: unknown): boolean;
  /** Returns whether a key is a collection that may have pages. It reads nothing from disk. */
  isPaged(database: number, view: DataView, offset: number, length: number): boolean;
  /**
   * Runs a command, which may be stopped at any page. If it writes, its writes must be tentative.
   * Returns a promise if it was stopped to wait for a page, and otherwise null.
   *
   * @throws DbError `VALUE_CORRUPT` if the command needs a corrupt page.
   */
  attempt(attempt: PageAttempt, run: () => void): Promise<void> | null;
}
