// Arithmetic on V8's coverage: which functions of the product ran, and how often.
import type { Profiler } from "node:inspector";
import { isProduct } from "../tidy/source.ts";

/** A function that ran; the name is empty where it has none. */
interface Ran {
  readonly path: string;
  readonly name: string;
  readonly count: number;
}

/** By file and place in it. */
export type Calls = ReadonlyMap<string, Ran>;

/** Figures of one journey. Functions without a name count for their file, and for nothing else. */
export interface Summary {
  /** Each with the names of the functions that ran in it. */
  readonly files: ReadonlyMap<string, readonly string[]>;
  readonly functions: number;
  readonly calls: number;
}

/** What V8 and tsx add to a module. */
const NOT_WRITTEN = /^(<|__)/;

/** @param root The repository's URL, with a slash at its end. */
export function callsOf(scripts: readonly Profiler.ScriptCoverage[], root: string): Calls {
  const calls = new Map<string, Ran>();
  for (const { url, functions } of scripts) {
    const path = url.slice(root.length);
    if (!url.startsWith(root) || !isProduct(path)) continue;
    for (const { functionName, ranges } of functions) {
      const { startOffset, count } = ranges[0]!;
      const name = NOT_WRITTEN.test(functionName) ? "" : functionName;
      if (count > 0) calls.set(`${path}:${startOffset}`, { path, name, count });
    }
  }
  return calls;
}

/** Each function as often as it ran at least: a timer's work falls into some rounds only. */
export function inEveryRound(rounds: readonly Calls[]): Calls {
  const calls = new Map<string, Ran>();
  for (const [place, ran] of rounds[0] ?? []) {
    const count = Math.min(...rounds.map((round) => round.get(place)?.count ?? 0));
    if (count > 0) calls.set(place, { ...ran, count });
  }
  return calls;
}

/** Adds up. */
export function summaryOf(calls: Calls): Summary {
  const files = new Map([...calls.values()].map(({ path }) => [path, [] as string[]]));
  const named = [...calls.values()].filter(({ name }) => name !== "");
  for (const { path, name } of named) files.get(path)!.push(name);
  const count = named.reduce((sum, ran) => sum + ran.count, 0);
  return { files, functions: named.length, calls: count };
}
