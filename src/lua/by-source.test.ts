// Tests that sources are distinguished even if they differ only in bytes that are not sampled.
import { describe, expect, test } from "vitest";
import { BySource } from "./by-source.ts";

describe("BySource", () => {
  test("distinguishes long sources that differ in one byte", () => {
    const sources = Array.from({ length: 100 }, (_, at) => {
      const source = Buffer.alloc(100, "x");
      source[at] = 0x79;
      return source;
    });
    const values = new BySource<number>();
    sources.forEach((source, at) => values.set(source, at));
    expect(sources.map((source) => values.get(source))).toEqual(sources.map((_, at) => at));
    values.delete(sources[7]!);
    expect(values.get(sources[7]!)).toBeUndefined();
    expect(values.get(sources[8]!)).toBe(8);
    expect(values).toMatchObject({ size: 99, bytes: 9900 });
  });

  test("does not return a removed or replaced value for a shared source", () => {
    const [values, source] = [new BySource<string>(), Buffer.from("one")];
    const twice = (): unknown[] => [values.get(source, true), values.get(source, true)];
    values.set(source, "first");
    expect(twice()).toEqual(["first", "first"]);
    values.set(source, "second");
    expect(twice()).toEqual(["second", "second"]);
    values.clear();
    expect(twice()).toEqual([undefined, undefined]);
  });

  test("removes the oldest entry first, and stores copies of the sources", () => {
    const values = new BySource<string>();
    const source = Buffer.from("one");
    values.set(source, "first");
    source[0] = 0x78;
    values.set(Buffer.from("two"), "second");
    values.set(Buffer.from("two"), "again");
    expect(values.get(Buffer.from("one"))).toBe("first");
    expect([values.shift(), values.shift(), values.shift()]).toEqual(["first", "again", undefined]);
    expect(values).toMatchObject({ size: 0, bytes: 0 });
  });
});
