import { describe, expect, test } from "vitest";
import { dataCommands } from "../../src/commands/table.ts";
import type { SyntaxArgument } from "../../src/commands/description/syntax.ts";
import { NAMES_WITH_FORMS, NOT_GENERATED } from "./forms.ts";
import { sourceOf } from "./arguments.ts";
import { ANNOUNCES_COUNT, GENERATORS } from "./generators.ts";

const NAMES = dataCommands.map(({ name }) => name);

function valueNames({ name, type, parts }: SyntaxArgument): string[] {
  if (parts.length > 0) return parts.flatMap(valueNames);
  return type === "pure-token" || type === "key" || ANNOUNCES_COUNT.test(name) ? [] : [name];
}

describe("the generators of the equivalence workload", () => {
  test("cover every data command that has no stated reason", () => {
    const generated = new Set(GENERATORS.map(({ command }) => command.name));
    const others = NAMES.filter((name) => !generated.has(name));
    expect(others.toSorted()).toEqual(Object.keys(NOT_GENERATED).toSorted());
  });

  test("have forms only for commands that exist", () => {
    expect(NAMES_WITH_FORMS.filter((name) => !NAMES.includes(name))).toEqual([]);
  });

  test("have values for every argument", () => {
    const missing = GENERATORS.flatMap(({ command, kind, parts }) =>
      parts
        .flatMap(valueNames)
        .filter((name) => sourceOf(name, kind) === undefined)
        .map((name) => `${command.name} ${name}`),
    );
    expect(missing).toEqual([]);
  });
});
