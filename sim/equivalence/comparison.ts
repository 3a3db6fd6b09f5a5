// Compares the replies of the system under test (the subject) with those of a reference. The
// reference runs each pipeline afterward, without the commands that the subject did not apply.
import { errorCodeOf, NOT_APPLIED_CODES } from "../../src/resp/error-replies.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { Finding } from "../checkers/history.ts";
import { outcomeOf } from "../workloads/client.ts";
import { repliedCommands } from "../workloads/connection.ts";
import { isReplyQueueFull } from "../workloads/error-replies.ts";
import type { Dialect, Words } from "./draw.ts";
import type { Call } from "./generators.ts";
import { comparable, show, withoutToken } from "./normalize.ts";
import type { Unit } from "./pipelines.ts";

/** A connection to the reference, which has no faults. */
export interface ReferenceConnection {
  /** Returns one reply for each command. */
  send(commands: readonly Words[]): Promise<readonly ReplyValue[]>;
  close(): void;
}

/** A call and the subject's reply, which is `"silent"` if replies were off. */
export interface Exchange {
  readonly call: Call;
  readonly reply: ReplyValue | "silent" | "lost";
}

/** Pairs the calls of each unit with the replies that have arrived. */
export function exchangesOf(units: readonly Unit[], replies: readonly ReplyValue[]): Exchange[][] {
  let next = 0;
  return units.map((unit) => {
    const isReplied = repliedCommands(unit.map(({ words }) => words));
    return unit.map((call, at) => ({
      call,
      reply: isReplied[at] ? (replies[next++] ?? "lost") : "silent",
    }));
  });
}

/** Whether the subject did not apply a command. A plain EXECABORT follows from other errors. */
export function isRejection(reply: Exchange["reply"]): boolean {
  if (typeof reply === "string" || reply.kind !== "error") return false;
  if (isReplyQueueFull(reply.text)) return true;
  const code = errorCodeOf(reply.text.replace(/^EXECABORT .* because of: /, ""));
  return NOT_APPLIED_CODES.has(code) && code !== "EXECABORT";
}

/** Whether the reply leaves open what the command did. */
export function isUnknown({ reply }: Exchange): boolean {
  if (typeof reply === "string") return reply === "lost";
  const outcome = outcomeOf(reply);
  // Without the reply of an executed command, it is open whether it failed or was rolled back.
  return outcome === "unknown" || outcome === "applied" || hasInnerRejection(reply);
}

/** The reference cannot skip a command that was rejected inside a script or a transaction. */
export function hasInnerRejection(reply: ReplyValue): boolean {
  return itemsOf(reply).some((item) => isRejection(item) || hasInnerRejection(item));
}

/** A command for the reference, and the exchange whose reply it must match, if any. */
interface Step {
  readonly words: Words;
  readonly exchange?: Exchange;
}

function nameOf({ call }: Exchange): string {
  return withoutToken(call.words)[0]!;
}

/**
 * Whether a rollback has discarded the reply of a script that catches errors and writes. If memory
 * is full, the script may have caught `OOM`, and the later command may have failed for that reason.
 */
function mayHideRejection({ call, reply }: Exchange): boolean {
  if (typeof reply === "string" || reply.kind !== "error") return false;
  const position = Number(/\(at command (\d+) of the transaction/.exec(reply.text)?.[1] ?? 1);
  const earlier = call.inner?.slice(0, position - 1) ?? [];
  return earlier.some(({ words, isWrite }) => isWrite && words.includes("pcall"));
}

/** Returns the commands that have the same effect on the reference as a unit had on the subject. */
function stepsOf(unit: readonly Exchange[], mayBeFull: boolean): Step[] {
  const last = unit.at(-1)!;
  const isAborted =
    nameOf(last) === "EXEC" && typeof last.reply !== "string" && last.reply.kind === "nil";
  let [isQueuing, lacksWatch] = [false, false];
  return unit.flatMap((exchange): Step[] => {
    const name = nameOf(exchange);
    // The read mode and the suppression of replies must not change what a command does.
    if (name === "KV.CONSISTENCY" || exchange.call.words[1] === "REPLY") return [];
    if (isRejection(exchange.reply) || (mayBeFull && mayHideRejection(exchange))) {
      lacksWatch ||= name === "WATCH";
      if (!isQueuing) return name === "EXEC" ? [{ words: ["UNWATCH"] }] : [];
      // A command that is rejected while it is queued makes EXEC fail, as an invalid one does.
      return [{ words: exchange === last ? ["DISCARD"] : ["GET"] }];
    }
    // An empty transaction shows whether the reference aborts too, and has no effect if not.
    if (isAborted && isQueuing && exchange !== last) return [];
    isQueuing ||= name === "MULTI";
    const words = withoutToken(exchange.call.words);
    if (name === "UNWATCH" && !isQueuing) lacksWatch = false;
    // A rejected WATCH makes EXEC fail too.
    if (name === "MULTI" && lacksWatch) return [{ words, exchange }, { words: ["GET"] }];
    return isAborted && exchange === last && mayAbort(unit) ? [{ words }] : [{ words, exchange }];
  });
}

/** Whether EXEC may return nil without a change, because a watched key may have been missing. */
function mayAbort([watch, exists]: readonly Exchange[]): boolean {
  if (nameOf(watch!) !== "WATCH" || typeof exists!.reply === "string") return false;
  return textOf(exists!.reply) !== `${watch!.call.words.length - 1}`;
}

/**
 * Runs the units on the reference, and returns the first difference between the replies.
 *
 * @param mayBeFull Whether the subject's memory may be full, which that of the reference never is.
 */
export async function compare(
  units: readonly (readonly Exchange[])[],
  reference: ReferenceConnection,
  dialect: Dialect,
  mayBeFull = false,
): Promise<Finding | null> {
  const steps = units.flatMap((unit) => stepsOf(unit, mayBeFull));
  if (steps.length === 0) return null;
  const replies = await reference.send(steps.map(({ words }) => words));
  for (const [at, { exchange }] of steps.entries()) {
    if (exchange === undefined || typeof exchange.reply === "string") continue;
    const actual = comparable(exchange.call, exchange.reply, dialect);
    const expected = comparable(exchange.call, replies[at]!, dialect);
    if (actual === expected) continue;
    const text = `${describeCall(exchange.call)}\n${describeDifference(actual, expected)}`;
    return { rule: "a reply differs from the reference", text };
  }
  return null;
}

const EXCERPT_LENGTH = 240;
const WORD_LENGTH_MAX = 40;
const WORDS_MAX = 24;

/** Shows two texts from shortly before their first difference. */
export function describeDifference(actual: string, expected: string): string {
  let at = 0;
  while (at < actual.length && actual[at] === expected[at]) at++;
  const from = Math.max(0, at - EXCERPT_LENGTH / 2);
  const excerpt = (text: string): string =>
    (from > 0 ? "..." : "") + text.slice(from, from + EXCERPT_LENGTH);
  return `  received ${excerpt(actual)}\n  expected ${excerpt(expected)}`;
}

/** Formats a call on one line, with long arguments shortened. */
export function describeCall({ words, inner }: Call): string {
  const short = (word: string): string =>
    word.length > WORD_LENGTH_MAX ? `<${word.length} bytes>` : JSON.stringify(word).slice(1, -1);
  const more = words.length > WORDS_MAX ? ` <${words.length - WORDS_MAX} more>` : "";
  const text = words.slice(0, WORDS_MAX).map(short).join(" ") + more;
  return inner === undefined ? text : `${text} (${inner.map(describeCall).join("; ")})`;
}

/** Formats an exchange on one line. */
export function describeExchange({ call, reply }: Exchange): string {
  const text = typeof reply === "string" ? reply : show(reply);
  return `${describeCall(call)} -> ${text.slice(0, EXCERPT_LENGTH)}`;
}
