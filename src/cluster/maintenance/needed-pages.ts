// Loads the pages that a Raft log entry needs before any of it is applied. The pages depend on the
// data, so the entry's operations on paged collections first run as a dry run, which is rolled
// back. See docs/internals/paged-collections.md.
import { viewOf } from "../../base/bytes.ts";
import type { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { operationLength } from "../../commands/internal/operation.ts";
import { visitSteps } from "../../commands/internal/operation-keys.ts";
import { visitKeys } from "../../commands/table.ts";
import type { Entry } from "../../raft/types.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  readEntryHeader,
} from "../../replica/apply/entry-header.ts";
import { SpeculativeState } from "../../replica/scripts/speculative-state.ts";
import { isValueCorruption } from "../../storage/disk/value-log.ts";
import type { PageAccess } from "../../storage/page-access.ts";
import type { NodeEnvironment } from "../node-environment.ts";

/** The operation at offset `at` of an entry needs a corrupt page. */
export interface CorruptPageUse {
  readonly error: DbError;
  readonly at: number;
}

/** Null if the entry has all of its pages, a promise if some are being read, or the corruption. */
export type NeededPagesResult = Promise<unknown> | CorruptPageUse | null;

const header = emptyHeader();
const NONE: ReadonlySet<number> = new Set();

/** Makes the dry runs of one state machine. */
export class NeededPages {
  readonly #applier: Applier;
  readonly #speculative: SpeculativeState;
  /** The last entry that had to wait, and how often it did. */
  #waitingIndex = 0;
  #waits = 0;

  constructor(applier: Applier, { clock, random }: NodeEnvironment) {
    this.#applier = applier;
    this.#speculative = new SpeculativeState(applier, clock, random);
  }

  /**
   * Loads the pages of the next entry, which must be a normal one.
   *
   * @param mayWait If false, the pages are read synchronously even if the disk is slow.
   * @param skipped The offsets of operations that will not be applied.
   */
  load(
    { data, index }: Entry,
    mayWait: boolean,
    skipped: ReadonlySet<number> = NONE,
  ): NeededPagesResult {
    const { access, pages } = this.#applier.keyspace;
    const view = viewOf(data);
    readEntryHeader(view, header);
    let [first, left] = [ENTRY_HEADER_BYTES, header.operations];
    for (; left > 0 && !usesPages(pages!, data, view, first); left--) {
      first += operationLength(view, first);
    }
    if (left === 0) return null;
    if (index !== this.#waitingIndex) [this.#waitingIndex, this.#waits] = [index, 0];
    const waits = mayWait && this.#waits++ < limits.pageWaitsMax;
    if (access !== null) access.muted = true;
    const result = this.#speculative.runAt(header, index, [], () => {
      const arrivals: Promise<void>[] = [];
      for (let at = first; left > 0; left--, at += operationLength(view, at)) {
        if (skipped.has(at) || !usesPages(pages!, data, view, at)) continue;
        const outcome = this.#run(data, view, at, waits);
        if (outcome instanceof Promise) arrivals.push(outcome);
        else if (outcome !== null) return outcome;
      }
      return arrivals.length === 0 ? null : Promise.all(arrivals);
    });
    if (access !== null) access.muted = false;
    return result;
  }

  #run(
    data: Uint8Array,
    view: DataView,
    at: number,
    waits: boolean,
  ): Promise<void> | CorruptPageUse | null {
    const speculative = this.#speculative;
    const { keyspace } = this.#applier;
    try {
      const arrival = keyspace.pages!.attempt({ waits, leavesMax: Infinity }, () => {
        speculative.run(data, view, at, speculative.discardedReply);
      });
      if (arrival === null) return null;
      // The operation has stopped halfway. The others continue, so that their pages are read too.
      keyspace.rollback();
      keyspace.begin();
      return arrival;
    } catch (error) {
      if (!isValueCorruption(error)) throw error;
      return { error, at };
    }
  }
}

/** Returns whether an encoded operation, or one nested in it, has a key that may have pages. */
function usesPages(pages: PageAccess, data: Uint8Array, view: DataView, at: number): boolean {
  let isFound = false;
  visitSteps(data, view, at, (command, args, database) => {
    const isOther = (index: number): boolean =>
      !pages.isPaged(database, view, args.offset(index), args.length(index));
    isFound ||= visitKeys(command.keys, args, isOther) !== 0;
  });
  return isFound;
}
