// The rule for `KV.LOCK` with a counter in another shard.
import { parseSafeInteger } from "../../../commands/integers.ts";
import { counterEndMs, parseLockOptions } from "../../../commands/locks/lock-commands.ts";
import { argumentsOf } from "../../../resp/args-builder.ts";
import { errorCodeIn } from "../../../resp/error-replies.ts";
import { numberAt } from "../../../resp/reply-parts.ts";
import { checked, type CommandRun } from "./command-run.ts";
import { contentOf, NOTHING } from "./replies.ts";

/** A string that reaches this offset is not an integer, so the rest of it is not needed. */
const LAST_OFFSET = "20";

export function locks(run: CommandRun): Uint8Array {
  const options = parseLockOptions(run.args);
  if (typeof options === "string") return run.fail(options);
  const counter = run.args.bytesAt(options.counterAt);
  const counted = readCounter(run, counter);
  const reply = run.call("kvorum.lock-above", [...argumentsOf(run.args, 1, 4), `${counted}`]);
  const fence = numberAt(reply);
  if (fence > 0) {
    const last = Math.max(fence, counted);
    run.call("set", [counter, `${last}`, "PXAT", `${counterEndMs(last, run.data.pinned.timeMs)}`]);
  } else run.rollBack();
  return reply;
}

/** Returns 0 if the key is missing, and NaN if it is not an integer. */
function readCounter(run: CommandRun, key: Uint8Array): number {
  const reply = run.tryCall("getrange", [key, "0", LAST_OFFSET]);
  if (!run.exists(key)) return 0;
  if (errorCodeIn(reply) === "WRONGTYPE") return Number.NaN;
  const digits = contentOf(checked(reply)) ?? NOTHING;
  return parseSafeInteger(digits, 0, digits.length);
}
