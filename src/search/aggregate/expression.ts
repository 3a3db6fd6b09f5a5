// Compiles an expression of `APPLY` or `FILTER` for a stack machine, and runs it. Unlike a
// recursive evaluation, the machine can pause after any operation.
import { limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../documents.ts";
import { shown, unsupported } from "../syntax/word-reader.ts";
import type { Budget } from "./budget.ts";
import { type Compute, FUNCTIONS, OPERATORS, PREFIXES } from "./functions.ts";
import { isTrue, type Row, type Value } from "./values.ts";

/** `jumpUnless` takes its condition from the stack. */
type Jump = { readonly kind: "jump" | "jumpUnless"; to: number };
type Instruction =
  | { readonly kind: "constant"; readonly value: Value }
  | { readonly kind: "property" | "exists"; readonly name: string }
  | { readonly kind: "call"; readonly count: number; readonly compute: Compute }
  | Jump;
export type Expression = readonly Instruction[];

/** What the names in an expression refer to. */
export interface Scope {
  readonly params: ReadonlyMap<string, string>;
  /** Is called for each property, and throws if the rows cannot have it. */
  use(name: string): void;
}

const TOKEN = new RegExp(
  [
    /(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?/,
    /[@$]?(?:[\w\x80-\xff]|\\[^])+/,
    /"(?:[^"\\]|\\[^])*"|'(?:[^'\\]|\\[^])*'/,
    /[<>=!]=|&&|\|\||[-+*/%^<>!(),]|$/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "y",
);
const SPACES = /[\t-\r ]*/y;
const TIGHTEST = 8;

function unescaped(text: string): string {
  return text.replaceAll(/\\([ -/:-@[-`{-~])/g, "$1");
}

class Compiler {
  readonly code: Instruction[] = [];
  readonly #text: string;
  readonly #scope: Scope;
  /** The next token, which is empty at the end, and its offset. */
  #token = "";
  #at = 0;
  #depth = 0;

  constructor(text: string, scope: Scope) {
    this.#text = text;
    this.#scope = scope;
    this.#take();
    this.#expression(0);
    this.#expect("");
  }

  #syntaxError(): SearchError {
    return new SearchError(`ERR Syntax error at offset ${this.#at} of an expression`);
  }

  #take(): string {
    const taken = this.#token;
    SPACES.lastIndex = this.#at + taken.length;
    SPACES.test(this.#text);
    this.#at = TOKEN.lastIndex = SPACES.lastIndex;
    const next = TOKEN.exec(this.#text);
    if (next === null) throw this.#syntaxError();
    this.#token = next[0];
    return taken;
  }

  #expect(token: string): void {
    if (this.#token !== token) throw this.#syntaxError();
    this.#take();
  }

  /** Compiles operands with the operators between them that have at least this precedence. */
  #expression(precedenceMin: number): void {
    if (++this.#depth > limits.searchDepthMax) {
      throw new SearchError(`ERR an expression is nested more than ${limits.searchDepthMax} deep`);
    }
    this.#operand();
    for (;;) {
      const [precedence = -1, compute] = OPERATORS.get(this.#token) ?? [];
      if (precedence < precedenceMin) break;
      const operator = this.#take();
      const right = (): void => this.#expression(operator === "^" ? precedence : precedence + 1);
      if (compute === undefined) {
        if (operator === "&&") this.#choice(right, () => this.#constant(0));
        else this.#choice(() => this.#constant(1), right);
        this.code.push({ kind: "call", count: 1, compute: ([value]) => +isTrue(value!) });
      } else {
        right();
        this.code.push({ kind: "call", count: 2, compute });
      }
    }
    this.#depth--;
  }

  /** Compiles two branches, of which the value on the stack selects one. */
  #choice(ifTrue: () => void, ifFalse: () => void): void {
    const skipFirst: Jump = { kind: "jumpUnless", to: 0 };
    const skipSecond: Jump = { kind: "jump", to: 0 };
    this.code.push(skipFirst);
    ifTrue();
    skipFirst.to = this.code.push(skipSecond);
    ifFalse();
    skipSecond.to = this.code.length;
  }

  #constant(value: Value): void {
    this.code.push({ kind: "constant", value });
  }

  #operand(): void {
    const prefix = PREFIXES.get(this.#token);
    if (prefix === undefined && !/^[\w.@$"'(]/.test(this.#token)) throw this.#syntaxError();
    if (this.#token.startsWith("@")) return this.#property("property");
    const token = this.#take();
    if (prefix !== undefined) {
      this.#expression(TIGHTEST);
      this.code.push({ kind: "call", count: 1, compute: prefix });
    } else if (token === "(") {
      this.#expression(0);
      this.#expect(")");
    } else if (/^[\d.]/.test(token)) this.#constant(Number(token));
    else if (/^["']/.test(token)) this.#constant(unescaped(token.slice(1, -1)));
    else if (token.startsWith("$")) this.#parameter(unescaped(token.slice(1)));
    else if (!/^\w+$/.test(token)) throw this.#syntaxError();
    else if (this.#token === "(") this.#call(token.toLowerCase());
    else if (token.toLowerCase() === "inf") this.#constant(Infinity);
    else if (token.toLowerCase() === "null") this.#constant(null);
    else throw new SearchError(`ERR Unknown symbol '${shown(token)}'; a property starts with @`);
  }

  #property(kind: "property" | "exists"): void {
    if (!this.#token.startsWith("@")) throw this.#syntaxError();
    const name = unescaped(this.#take().slice(1));
    this.#scope.use(name);
    this.code.push({ kind, name });
  }

  #parameter(name: string): void {
    const value = this.#scope.params.get(name);
    if (value === undefined) throw new SearchError(`ERR No such parameter '${shown(name)}'`);
    this.#constant(value);
  }

  #call(name: string): void {
    const nextArgument = (): void => {
      this.#expect(",");
      this.#expression(0);
    };
    this.#expect("(");
    if (name === "exists") this.#property("exists");
    else if (name === "case") {
      this.#expression(0);
      this.#choice(nextArgument, nextArgument);
    } else {
      const definition = FUNCTIONS.get(name);
      if (definition === undefined) throw unsupported(`the function ${name}`);
      const [min, max, compute] = definition;
      let count = this.#token === ")" ? 0 : 1;
      if (count > 0) this.#expression(0);
      for (; this.#token === ","; count++) nextArgument();
      if (count < min || count > max) {
        throw new SearchError(`ERR wrong number of arguments for ${name}()`);
      }
      this.code.push({ kind: "call", count, compute });
    }
    this.#expect(")");
  }
}

/** Compiles an expression. */
export function compileExpression(text: string, scope: Scope): Expression {
  return new Compiler(text, scope).code;
}

/** Evaluates an expression for each row, and passes on the result. */
export function* evaluateAll(
  code: Expression,
  rows: readonly Row[],
  budget: Budget,
  onValue: (row: Row, value: Value) => void,
): Steps<void> {
  const stack: Value[] = [];
  for (const row of rows) {
    for (let at = 0; at < code.length;) {
      const next = code[at++]!;
      if ("to" in next) {
        if (next.kind === "jump" || !isTrue(stack.pop()!)) at = next.to;
        continue;
      }
      let value: Value;
      if (next.kind === "constant") value = next.value;
      else if (next.kind === "call") value = next.compute(stack.splice(-next.count));
      else if (next.kind === "exists") value = +((row.get(next.name) ?? null) !== null);
      else value = propertyOf(row, next.name);
      stack.push(value);
      budget.read(value);
      if (budget.endsStep()) yield;
    }
    onValue(row, stack.pop()!);
  }
}

function propertyOf(row: Row, name: string): Value {
  const value = row.get(name);
  if (value !== undefined) return value;
  throw new SearchError(`ERR a row has no value for '${shown(name)}'; test it with exists()`);
}
