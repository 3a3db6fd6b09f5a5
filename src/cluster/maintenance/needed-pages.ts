// Loads the pages that a Raft log entry needs before any of it is applied. The pages depend on the
// data, so the entry's operations on paged collections first run as a dry run, which is rolled
// back. See docs/internals/paged-collections.md.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { operationCommandId, operationLength } from "../../commands/internal/operation.ts";
import { usesUndeclaredKeys, visitSteps } from "../../commands/internal/operation-keys.ts";
import { CommandId } from "../../commands/ids.ts";
import { dataCommands, visitKeys } from "../../commands/table.ts";
import type { Entry } from "../../raft/types.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  readEntryHeader,
} from "../../replica/apply/entry-header.ts";
import { SpeculativeState } from "../../replica/scripts/speculative-state.ts";
import { hasTrait } from "../../replica/write-memory/memory-traits.ts";
import { isValueCorruption } from "../../storage/disk/value-log.ts";
import type { PageAccess } from "../../storage/page-access.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { CorruptUse } from "./needed-keys.ts";

/** Null if the entry has all of its pages, a promise if some are being read, or the corruption. */
export type NeededPagesResult = Promise<unknown> | CorruptUse | null;

const header = emptyHeader();
/** The commands that neither read other keys than their own, nor change what those are. */
const USE_OWN_KEYS: ReadonlySet<number> = new Set(
  dataCommands.map(({ id }) => id).filter((id) => id !== CommandId.sort && id !== CommandId.swapdb),
);
const NONE: ReadonlySet<number> = new Set();

/** Makes the dry runs of one state machine. */
export class NeededPages {
  readonly #state: ShardState;
  readonly #speculative: SpeculativeState;
  /** The last entry that had to wait, and how often it did. */
  #waitingIndex = 0;
  #waits = 0;

  constructor(state: ShardState, { clock, random }: NodeEnvironment) {
    this.#state = state;
    this.#speculative = SpeculativeState.forDryRuns(state, clock, random);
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
    const { access, pages } = this.#state.keyspace;
    const view = viewOf(data);
    readEntryHeader(view, header);
    const offsets = operationsToRun(pages!, data, view).filter((at) => !skipped.has(at));
    if (offsets.length === 0) return null;
    if (index !== this.#waitingIndex) [this.#waitingIndex, this.#waits] = [index, 0];
    const waits = mayWait && this.#waits++ < limits.pageWaitsMax;
    if (access !== null) access.muted = true;
    const result = this.#speculative.runAt(header, index, [], () => {
      const arrivals: Promise<void>[] = [];
      for (const at of offsets) {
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
  ): Promise<void> | CorruptUse | null {
    const speculative = this.#speculative;
    const { keyspace } = this.#state;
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

/**
 * Returns the offsets of the operations that may read data other than whole values of their keys.
 * If what one of them reads depends on other keys or on random numbers, all earlier operations are
 * included.
 */
function operationsToRun(pages: PageAccess, data: Uint8Array, view: DataView): number[] {
  const [all, found]: [number[], number[]] = [[], []];
  let [completeCount, hasMoved] = [0, false];
  let at = ENTRY_HEADER_BYTES;
  for (let left = header.operations; left > 0; left--, at += operationLength(view, at)) {
    all.push(at);
    if (!pages.hasPages && USE_OWN_KEYS.has(operationCommandId(view, at))) continue;
    let [isFound, isDependent, keys] = [hasMoved, hasMoved, 0];
    visitSteps(data, view, at, (command, args, database) => {
      const { id } = command;
      visitKeys(command.keys, args, (index) => {
        isFound ||=
          pages.hasPages && pages.isPaged(database, view, args.offset(index), args.length(index));
        keys++;
        return true;
      });
      const isSort = id === CommandId.sort || id === CommandId.sortRo;
      if (id === CommandId.swapdb || (isSort && usesUndeclaredKeys(command, args)))
        isFound = isDependent = true;
      isDependent ||= keys > 1 || id === CommandId.spop || id === CommandId.exec;
      // Any later key may now have pages.
      hasMoved ||= isFound && hasTrait(command, "stores");
    });
    if (isFound) found.push(at);
    if (!isFound || !(isDependent || hasMoved)) continue;
    completeCount = all.length;
    found.length = 0;
  }
  return all.slice(0, completeCount).concat(found);
}
