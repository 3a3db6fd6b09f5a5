// Limits the work of one command. A command runs without yielding on every replica, so it delays
// all other commands.
import { limits } from "../base/limits/limits.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import type { CommandContext } from "./command.ts";
import { errorFor } from "../old-data/commands/error-texts.ts";
import { TOO_MUCH_WORK } from "./reworded-errors.ts";

/** The default of `command-work-max`. Processing this many elements takes 1 to 2 seconds. */
export const COMMAND_WORK_MAX: number = 2 ** 22;
/** Processing this many bytes counts as one element. */
export const ELEMENT_BYTES = 1024;

/**
 * Rejects a command that would process too many elements, and returns true if it did. Call it
 * before the first change. The commands of a transaction share one limit.
 *
 * @param elements An upper bound on the number of elements. A key that is given twice counts twice.
 */
export function rejectExcessiveWork(
  context: CommandContext,
  elements: number,
  reply: ReplyWriter,
): boolean {
  context.work += elements;
  const isTooMuch = context.work > context.workMax;
  if (isTooMuch) reply.error(errorFor(context, TOO_MUCH_WORK));
  else expectWork(context, context.work);
  return isTooMuch;
}

/**
 * Calls `onLongWork` if a command is about to process many elements without yielding, so that the
 * node can announce the pause and other nodes do not start an election.
 */
export function expectWork(context: CommandContext, elements: number): void {
  if (elements >= limits.longWorkElements) context.onLongWork?.();
}

/** Evaluating one command of a cross-shard transaction takes as long as this many elements. */
const COMMAND_ELEMENTS = 8;

/** Like {@link expectWork}, for the commands of a cross-shard transaction. */
export function expectCommands(context: CommandContext, commands: number): void {
  expectWork(context, commands * COMMAND_ELEMENTS);
}

/**
 * Adds up commands that run without yielding, and repeats the notice of long work as they go on,
 * because other nodes wait only for a limited time after each.
 */
export class LongWorkNotice {
  readonly #announce: () => void;
  #elements = 0;

  constructor(announce: () => void) {
    this.#announce = announce;
  }

  /** Counts one command, and the elements that it processes. */
  add(elements: number): void {
    this.#elements += COMMAND_ELEMENTS + elements;
    if (this.#elements < limits.longWorkElements) return;
    this.reset();
    this.#announce();
  }

  /** Call it when the event loop continues. */
  reset(): void {
    this.#elements = 0;
  }
}
