// Loads the pages of large collections that a command needs before the command runs. It finds them
// with a dry run, which stops at the first page that cannot be read without blocking.
import { slotOf } from "../../base/slot.ts";
import type { DataCommand, KeyRequirements } from "../../commands/command.ts";
import { CommandTable, dataCommands, visitKeys } from "../../commands/table.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import { ApplyContext } from "../../replica/apply/apply-context.ts";
import type { Args } from "../../resp/args.ts";
import { NullReplyWriter } from "../../resp/reply-writer.ts";

/** A dry run ends after this many leaves, because a long command must not take twice as long. */
const ATTEMPT = { waits: true, leavesMax: 256 };

const commands: CommandTable<DataCommand> = new CommandTable(dataCommands);
const noReply = new NullReplyWriter();
/** The contexts of dry runs have no observer, and their statistics are not reported. */
const contexts = new WeakMap<ShardState, ApplyContext>();

/**
 * Starts to load the next page that a command needs. Returns null if it has all of them.
 *
 * @throws DbError `VALUE_CORRUPT` if the command needs a corrupt page.
 */
export function fetchPage(
  state: ShardState,
  { id }: KeyRequirements,
  database: number,
  args: Args,
): Promise<void> | null {
  const { keyspace } = state;
  const { access, nowMs, pages, disk } = keyspace;
  const command = pages?.hasPages === true && id !== undefined ? commands.byId(id) : undefined;
  if (command === undefined) return null;
  const isWrite = command.flags.includes("write");
  // A write has another dry run before it is applied, which suffices while reads are fast.
  if (isWrite && !pages!.isDiskSlow && !disk!.reader.hasCorruption) return null;
  if (!usesPages(state, command, database, args)) return null;
  const context = contextOf(state, database);
  const wasMuted = access?.muted === true;
  if (access !== null) access.muted = true;
  keyspace.nowMs = context.nowMs;
  if (isWrite) keyspace.begin();
  try {
    return pages!.attempt(ATTEMPT, () => command.apply(context, args, noReply));
  } catch (error) {
    // No real run follows, and the next command must not choose the same corrupt page again.
    state.reading.copyGenerator(context);
    throw error;
  } finally {
    if (isWrite) keyspace.rollback();
    keyspace.nowMs = nowMs;
    if (access !== null) access.muted = wasMuted;
  }
}

/** Returns whether a command may run in this shard, and has a key that may have pages. */
function usesPages(
  { keyspace }: ShardState,
  command: DataCommand,
  database: number,
  args: Args,
): boolean {
  const { ownership, pages } = keyspace;
  let isFound = false;
  const elsewhere = visitKeys(command.keys, args, (index) => {
    const [at, length] = [args.offset(index), args.length(index)];
    const slot = slotOf(args.view, at, length);
    if (!ownership.has(slot) || ownership.isLocked(slot)) return false;
    isFound ||= pages!.isPaged(database, args.view, at, length);
    return true;
  });
  return isFound && elsewhere === 0;
}

function contextOf(state: ShardState, database: number): ApplyContext {
  const context = contexts.getOrInsertComputed(state, () => new ApplyContext(state.keyspace));
  // A random read must choose the same elements in each dry run as in its real run.
  context.copyGenerator(state.reading);
  context.beginRead(database, state.timeMs, state.context.workMax);
  context.semantics = state.context.semantics;
  return context;
}
