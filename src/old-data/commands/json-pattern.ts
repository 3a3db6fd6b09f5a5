// The regular expression engine of release 0.3.0, for Raft log entries from before
// `redis8`. Its results, errors and charged work must not change. Later entries use
// matcher.ts.
/* oxlint-disable no-accumulating-spread -- each choice wraps those before it */
import { limits } from "../../base/limits/limits.ts";
import { type JsonBudget, JsonCommandError, requireDepth } from "../../commands/json/budget.ts";

type CharacterTest = (character: string) => boolean;

/** Forks and jumps are relative, so a run of steps can be copied. */
type LegacyInstruction =
  | { readonly kind: "take"; readonly test: CharacterTest }
  | { readonly kind: "fork" | "jump"; readonly by: number }
  | { readonly kind: "start" | "end" };

const ANY_CASE = "(?i)";
/**
 * The characters that are case-folded: Latin, Greek and Cyrillic. Other letters gain case variants
 * in new releases of Unicode, and thus of Node.js, but all replicas must select the same values.
 * For the same reason, `\p{...}` is not supported.
 */
const FOLDED = /[ -\u017f\u0386-\u045f]/;
const COUNTS = /\{(\d+)(,(\d*))?\}/y;
/** Matches a class in brackets, an escape, or a single character. */
const SINGLE_CHARACTER = /\[\^?(?:\\.|[^\\\]])+\]|\\x[\dA-Fa-f]{2}|\\u[\dA-Fa-f]{4}|\\?./suy;
const PUNCTUATION_ESCAPE = /\\([^\dA-Za-z])/gsu;
const INVALID_ATOM = /^(?:[*+?{[\\]|\\[\dbBk])$/;

/** A compiled regular expression with the semantics of release 0.3.0. */
export class LegacyPattern {
  readonly #source: string;
  readonly #flags: string;
  readonly #budget: JsonBudget;
  readonly #steps: readonly LegacyInstruction[];
  #at: number;

  /** @throws JsonCommandError if the pattern is invalid or too large. */
  constructor(source: string, budget: JsonBudget) {
    const isAnyCase = source.startsWith(ANY_CASE);
    this.#source = source;
    this.#budget = budget;
    this.#flags = isAnyCase ? "iu" : "u";
    this.#at = isAnyCase ? ANY_CASE.length : 0;
    this.#requireSize(source.length);
    this.#steps = this.#choice(0);
    if (this.#at < source.length) this.#fail();
  }

  /** Whether the pattern matches any part of a text. */
  test(text: string): boolean {
    const steps = this.#steps;
    this.#budget.scan(steps.length);
    /** For each step, the last text position at which it was reached. */
    const reached = new Int32Array(steps.length).fill(-1);
    let open: number[] = [];
    for (let at = 0, work = 0; at <= text.length;) {
      const character = at < text.length ? String.fromCodePoint(text.codePointAt(at)!) : "";
      const next: number[] = [];
      for (let index: number | undefined = 0; index !== undefined; index = open.pop()) {
        if (++work % 8 === 0) this.#budget.spend(1);
        const step = steps[index];
        if (step === undefined) return true;
        if (reached[index] === at) continue;
        reached[index] = at;
        if (step.kind === "take") {
          if (step.test(character)) next.push(index + 1);
        } else if (step.kind === "fork") open.push(index + 1, index + step.by);
        else if (step.kind === "jump") open.push(index + step.by);
        else if (at === (step.kind === "start" ? 0 : text.length)) open.push(index + 1);
      }
      open = next;
      at += character.length || 1;
    }
    return false;
  }

  #choice(depth: number): LegacyInstruction[] {
    requireDepth(depth);
    let steps = this.#sequence(depth);
    while (this.#accept("|")) {
      const other = this.#sequence(depth);
      this.#requireSize(steps.length + other.length + 2);
      steps = [fork(steps.length + 2), ...steps, jump(other.length + 1), ...other];
    }
    return steps;
  }

  #sequence(depth: number): LegacyInstruction[] {
    const steps: LegacyInstruction[] = [];
    while (this.#at < this.#source.length && !"|)".includes(this.#source[this.#at]!)) {
      const more = this.#repeated(this.#atom(depth));
      this.#requireSize(steps.length + more.length);
      for (const step of more) steps.push(step);
    }
    return steps;
  }

  #atom(depth: number): LegacyInstruction[] {
    if (this.#accept("^")) return [{ kind: "start" }];
    if (this.#accept("$")) return [{ kind: "end" }];
    if (this.#accept("(?:") || this.#accept("(")) {
      const steps = this.#choice(depth + 1);
      if (!this.#accept(")")) this.#fail();
      return steps;
    }
    SINGLE_CHARACTER.lastIndex = this.#at;
    const one = SINGLE_CHARACTER.exec(this.#source)![0];
    if (INVALID_ATOM.test(one)) this.#fail();
    this.#at += one.length;
    return [{ kind: "take", test: this.#testOf(one) }];
  }

  /** Uses a native `RegExp`, which cannot backtrack because it tests a single character. */
  #testOf(one: string): CharacterTest {
    this.#budget.spend(16);
    const plain = one.replaceAll(
      PUNCTUATION_ESCAPE,
      (_, sign: string) => `\\u{${sign.codePointAt(0)!.toString(16)}}`,
    );
    if (/\\p/i.test(plain)) this.#fail();
    const source = one === "]" || one === "}" ? `\\${one}` : plain;
    try {
      const [exact, anyCase] = [new RegExp(source, "u"), new RegExp(source, this.#flags)];
      return (character) => (FOLDED.test(character) ? anyCase : exact).test(character);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      return this.#fail();
    }
  }

  #repeated(once: LegacyInstruction[]): LegacyInstruction[] {
    const counts = this.#counts();
    if (counts === null) return once;
    // A lazy repetition matches the same texts as a greedy one.
    this.#accept("?");
    const [least, most] = counts;
    if (most < least) this.#fail();
    this.#requireSize((once.length + 2) * (most === Infinity ? least + 1 : most));
    const times = (count: number, run: LegacyInstruction[]): LegacyInstruction[] =>
      Array.from({ length: count }, () => run).flat();
    const rest =
      most === Infinity
        ? [fork(once.length + 2), ...once, jump(-once.length - 1)]
        : times(most - least, [fork(once.length + 1), ...once]);
    return times(least, once).concat(rest);
  }

  #counts(): [number, number] | null {
    if (this.#accept("*")) return [0, Infinity];
    if (this.#accept("+")) return [1, Infinity];
    if (this.#accept("?")) return [0, 1];
    COUNTS.lastIndex = this.#at;
    const [all, least, range, most] = COUNTS.exec(this.#source) ?? [];
    if (all === undefined) return null;
    this.#at += all.length;
    return [Number(least), most === "" ? Infinity : Number(range === undefined ? least : most)];
  }

  #accept(word: string): boolean {
    const isNext = this.#source.startsWith(word, this.#at);
    if (isNext) this.#at += word.length;
    return isNext;
  }

  #requireSize(steps: number): void {
    if (steps > limits.jsonPatternStepsMax) {
      throw new JsonCommandError("ERR the regular expression is too large: repeat less in it");
    }
    this.#budget.scan(steps);
  }

  #fail(): never {
    throw new JsonCommandError(
      `ERR the regular expression is not understood at character ${this.#at + 1}: ` +
        "there are no back references, word boundaries, looks around or classes of Unicode",
    );
  }
}

function fork(by: number): LegacyInstruction {
  return { kind: "fork", by };
}

function jump(by: number): LegacyInstruction {
  return { kind: "jump", by };
}
