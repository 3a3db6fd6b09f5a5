// The coverage of one source file: which of its tokens have run, and what that means for its lines.
import { createHash } from "node:crypto";
import type { SourceMapPayload } from "node:module";
import { type Token, tokensOf } from "./tokens.ts";

const INLINE_MAP = "//# sourceMappingURL=data:application/json;base64,";

/** The coverage of a file as it is kept between invocations. */
export interface SavedCoverage {
  readonly hash: string;
  /** The indexes of the tokens that have run. */
  readonly executed: readonly number[];
}

/** The numbers of the lines with code, by how much of that code has run. */
export interface Lines {
  readonly complete: number[];
  readonly partial: number[];
  readonly unreached: number[];
}

/** Groups tokens by a key, and keeps their order. */
export function groupTokens<Key>(
  tokens: readonly Token[],
  keyOf: (token: Token) => Key,
): Map<Key, Token[]> {
  const groups = new Map<Key, Token[]>();
  for (const token of tokens) {
    const key = keyOf(token);
    if (groups.get(key)?.push(token) === undefined) groups.set(key, [token]);
  }
  return groups;
}

export class SourceCoverage {
  readonly tokens: readonly Token[];
  /** The length of the generated code. */
  readonly length: number;
  readonly #hash: string;
  readonly #executed = new Set<Token>();

  /** `code` is the source without its types, with an inline source map. */
  constructor(code: string) {
    const mapAt = code.lastIndexOf(INLINE_MAP);
    const map = Buffer.from(code.slice(mapAt + INLINE_MAP.length), "base64").toString();
    this.tokens = tokensOf(code.slice(0, mapAt), JSON.parse(map) as SourceMapPayload);
    this.length = code.length;
    this.#hash = createHash("sha256").update(code.slice(0, mapAt)).digest("hex");
  }

  /** Whether any of the file's code has run. */
  get hasRun(): boolean {
    return this.#executed.size > 0;
  }

  add(executed: readonly Token[]): void {
    for (const token of executed) this.#executed.add(token);
  }

  /**
   * Adds the coverage of this file's tokens in a bundle. Another compiler has printed those, so
   * each token here takes the result of the nearest one in its line.
   */
  addBundled(bundled: readonly Token[], executed: ReadonlySet<Token>): void {
    const byLine = groupTokens(bundled, ({ line }) => line);
    for (const token of this.tokens) {
      const distance = ({ column }: Token): number => Math.abs(column - token.column);
      const nearest = byLine.get(token.line)?.toSorted((a, b) => distance(a) - distance(b))[0];
      if (nearest !== undefined && executed.has(nearest)) this.#executed.add(token);
    }
  }

  /** Adds earlier results. Returns false, and adds nothing, if the code has changed since. */
  restore({ hash, executed }: SavedCoverage): boolean {
    if (hash === this.#hash) this.add(executed.map((index) => this.tokens[index]!));
    return hash === this.#hash;
  }

  save(): SavedCoverage {
    const executed = this.tokens.flatMap((token, at) => (this.#executed.has(token) ? [at] : []));
    return { hash: this.#hash, executed };
  }

  lines(): Lines {
    const lines: Lines = { complete: [], partial: [], unreached: [] };
    const byLine = [...groupTokens(this.tokens, ({ line }) => line)];
    for (const [line, tokens] of byLine.toSorted(([one], [other]) => one - other)) {
      const count = tokens.filter((token) => this.#executed.has(token)).length;
      if (count === 0) lines.unreached.push(line);
      else (count === tokens.length ? lines.complete : lines.partial).push(line);
    }
    return lines;
  }

  uncalledFunctions(): string[] {
    return this.tokens.flatMap((token) =>
      this.#executed.has(token) ? [] : (token.declares ?? []),
    );
  }
}
