// The rules that remove elements from a list or set in one shard, and add them to one in another.
import { validMoveOf } from "../../../commands/lists/move-many.ts";
import { TOO_MUCH_WORK } from "../../../commands/reworded-errors.ts";
import { arrayOf, numberAt } from "../../../resp/reply-parts.ts";
import { NO_EXPIRY } from "../../../storage/keyspace.ts";
import { takeRanks } from "../sharded-data.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, elementsOf, NOTHING } from "./replies.ts";

/** The rule for `LMOVE` and its variants. */
export function movesElement(run: CommandRun, popsLeft: boolean, pushesLeft: boolean): Uint8Array {
  if (run.args.count > 3) run.validate();
  // As in Redis, the push is reported before the pop.
  const pushRanks = takeRanks(run.data, 1);
  const reply = run.call(popsLeft ? "lpop" : "rpop", [run.args.bytesAt(1)]);
  const element = contentOf(reply);
  if (element === null) run.rollBack();
  else run.ranked(pushRanks).call(pushesLeft ? "lpush" : "rpush", [run.args.bytesAt(2), element]);
  return reply;
}

/** The rule for `LMOVEM` and `BLMOVEM`. */
export function movesElements(run: CommandRun): Uint8Array {
  const empty = run.validate();
  const [source, target] = [run.args.bytesAt(1), run.args.bytesAt(2)];
  const { from, to, count, countMin, isBulk } = validMoveOf(run.args);
  const targetLength = run.tryCall("llen", [target]);
  const moved = Math.min(count, numberAt(run.call("llen", [source])));
  if (moved < countMin) return empty;
  checked(targetLength);
  if (moved > run.data.pinned.workMax) run.fail(TOO_MUCH_WORK);
  const pushRanks = takeRanks(run.data, 1);
  const popped = elementsOf(run.call(from === "left" ? "lpop" : "rpop", [source, `${moved}`]));
  // Only a guessed reply is empty, and a push needs an element.
  if (popped.length === 0) return empty;
  if (isBulk && from === to) popped.reverse();
  const elements = popped.map((element) => contentOf(element) ?? NOTHING);
  run.ranked(pushRanks).call(to === "left" ? "lpush" : "rpush", [target, ...elements]);
  return arrayOf(to === "left" ? popped.toReversed() : popped);
}

/** The rule for `SMOVE`. It writes before it checks, so that it usually needs one round trip. */
export function movesMember(run: CommandRun): Uint8Array {
  const [source, target, member] = [run.args.bytesAt(1), run.args.bytesAt(2), run.args.bytesAt(3)];
  const hasSource = run.exists(source);
  const [time = NOTHING] = elementsOf(run.call("spexpiretime", [source, "MEMBERS", "1", member]));
  const expireAtMs = Math.max(NO_EXPIRY, numberAt(time));
  const removed = run.call("srem", [source, member]);
  const added = run.tryCall("kvorum.receive-member", [`${expireAtMs}`, target, member]);
  if (hasSource) checked(added);
  if (numberAt(removed) === 0) run.rollBack();
  return removed;
}
