// Tests lists with thousands of elements against a JavaScript array as a model.
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import { OK, type Recorded } from "../testing/reply-recorder.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

/** Each step has one number that selects the command, and three that determine its arguments. */
const steps = fc.array(fc.tuple(fc.nat(9), fc.nat(), fc.nat(), fc.nat(6)), {
  maxLength: 60,
  size: "max",
});

/** Applies each operation to both a list and an array. */
class ListModel {
  readonly tester = new CommandTester();
  elements: string[] = [];
  /** The commands whose replies differed from the model. */
  readonly mismatches: (readonly [name: string, got: Recorded, wanted: Recorded])[] = [];

  step(kind: number, first: number, second: number, word: number): void {
    const at = first % (this.elements.length + 1);
    const element = elementOf(word, second);
    if (kind < 3) this.push(kind === 0 ? "lpush" : "rpush", first % 400, word);
    else if (kind < 5) this.pop(kind === 3 ? "lpop" : "rpop", at % 300);
    else if (kind === 5) this.remove((second % 9) - 4, element);
    else if (kind === 6) this.insert(elementOf(word, first), element);
    else if (kind === 7 && at < this.elements.length) this.set(at, element);
    else if (kind === 8 && first % 4 === 0) this.trim(at, at + (second % 2000));
    else this.read(at, second % 500, element);
  }

  /** Runs a command on the list, and records a mismatch if the reply is not `wanted`. */
  expect(wanted: Recorded, name: string, ...words: TestArgument[]): void {
    const got = this.tester.run(name, "l", ...words);
    if (!isDeepStrictEqual(got, wanted)) this.mismatches.push([name, got, wanted]);
  }

  push(name: "lpush" | "rpush", count: number, word: number): void {
    const added = Array.from({ length: count + 1 }, (_, at) => elementOf(word, at));
    const { elements } = this;
    this.elements = name === "lpush" ? added.toReversed().concat(elements) : elements.concat(added);
    this.expect(this.elements.length, name, ...added);
  }

  pop(name: "lpop" | "rpop", count: number): void {
    const { elements } = this;
    const from = name === "lpop" ? 0 : Math.max(0, elements.length - count);
    const taken = elements.splice(from, count);
    if (taken.length === 0) return;
    this.expect(name === "lpop" ? taken : taken.toReversed(), name, count);
  }

  remove(count: number, element: string): void {
    let left = count === 0 ? Infinity : Math.abs(count);
    const before = this.elements.length;
    const ordered = count < 0 ? this.elements.toReversed() : this.elements;
    const kept = ordered.filter((one) => one !== element || left-- <= 0);
    this.elements = count < 0 ? kept.toReversed() : kept;
    this.expect(before - kept.length, "lrem", count, element);
  }

  insert(pivot: string, element: string): void {
    const { elements } = this;
    const at = elements.indexOf(pivot);
    if (at >= 0) elements.splice(at + 1, 0, element);
    const missing = elements.length === 0 ? 0 : -1;
    this.expect(at >= 0 ? elements.length : missing, "linsert", "after", pivot, element);
  }

  set(at: number, element: string): void {
    this.elements[at] = element;
    this.expect(OK, "lset", at, element);
  }

  trim(from: number, to: number): void {
    this.elements = this.elements.slice(from, to + 1);
    this.expect(OK, "ltrim", from, to);
  }

  read(at: number, count: number, element: string): void {
    const { elements } = this;
    this.expect(elements[at] ?? null, "lindex", at);
    this.expect(elements.slice(at, at + count + 1), "lrange", at, at + count);
    const found = elements.flatMap((one, index) => (one === element ? [index] : []));
    this.expect(found, "lpos", element, "count", 0);
    this.expect(found.at(-1) ?? null, "lpos", element, "rank", -1);
  }
}

/** Returns one of a few distinct elements, with lengths from 0 to 5,000 bytes. */
function elementOf(word: number, salt: number): string {
  return String(salt % 7).repeat([0, 1, 2, 20, 127, 300, 5000][word]!);
}

test("random commands have the same effect on a list as on an array", async () => {
  await fc.assert(
    fc.property(steps, (run) => {
      const model = new ListModel();
      for (const step of run) model.step(...step);
      model.expect(model.elements, "lrange", 0, -1);
      model.expect(model.elements.length, "llen");
      expect(model.mismatches).toEqual([]);
    }),
    propertyRuns(60),
  );
});

test("LMOVE rotates a list of 20,000 elements completely", () => {
  const tester = new CommandTester();
  const elements = Array.from({ length: 20_000 }, (_, at) => `element ${at}`);
  tester.run("rpush", "l", ...elements);
  const moved = elements.map(() => tester.run("lmove", "l", "l", "LEFT", "RIGHT"));
  expect(moved).toEqual(elements);
  expect(tester.run("lrange", "l", 0, -1)).toEqual(elements);
  tester.run("ltrim", "l", 9990, -9991);
  expect(tester.run("lrange", "l", 0, -1)).toEqual(elements.slice(9990, 10_010));
});
