// Which writes need their keys alone in memory, and not the values: those may be on disk, or
// damaged.
import type { Args } from "../resp/args.ts";
import type { CommandContext, KeyNeed } from "./command.ts";
import { CommandId } from "./ids.ts";

const BLIND: ReadonlySet<number> = new Set([
  CommandId.del,
  CommandId.expireKeys,
  CommandId.mset,
  CommandId.psetex,
  CommandId.setex,
  CommandId.unlink,
]);
const EXPIRY_WORDS = ["EX", "PX", "EXAT", "PXAT"];

/** Whether a command needs the values of its keys: who tells of events looks at what was there. */
export function needsValues({ observer }: CommandContext, need: KeyNeed, args: Args): boolean {
  return observer !== null || !isBlind(need, args);
}

/** Whether it is a write that replaces or removes values without a look at them. */
export function isBlind({ id }: KeyNeed, args: Args): boolean {
  if (id !== CommandId.set) return id !== undefined && BLIND.has(id);
  return args.count === 3 || (args.count === 5 && EXPIRY_WORDS.some((word) => args.is(3, word)));
}
