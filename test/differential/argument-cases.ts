// Commands made from the syntax in the command table, each with one of its numbers left open.
import type { DataCommand } from "../../src/commands/command.ts";
import { parseSyntax, type SyntaxArgument } from "../../src/commands/description/syntax.ts";

/** Stands for the number that is left open. */
export const OPEN = "?";

/** Arguments that are numbers, or are made of some, by name; others are told by their type. */
const NUMBERS: Readonly<Record<string, string>> = {
  cursor: "0",
  encoding: "u8",
  end: "1",
  id: "1-1",
  index: "0",
  "last-id": "9-9",
  latitude: "1",
  longitude: "1",
  max: "2",
  min: "0",
  "min-idle-time": "0",
  start: "0",
  stop: "1",
  threshold: "1",
  timeout: "0.01",
  "unix-time-milliseconds": "9999999999999",
};
const NUMBERS_BY_TYPE: Readonly<Record<string, string>> = {
  double: "1.5",
  integer: "1",
  "unix-time": "9999999999",
};
/** Numbers that mean something else in one command. */
const NUMBERS_IN: Readonly<Record<string, string>> = {
  "xadd id": "9-9",
  "xgroup|create id": "0",
  "xread id": "0",
  "xreadgroup id": ">",
};
const WORDS: Readonly<Record<string, string>> = {
  consumer: "c",
  group: "g",
  key: "k",
  operation: "AND",
};

/** A command for each number among its arguments, optional ones too, with that number left open. */
export function openCommands(command: DataCommand): string[][] {
  const syntax = parseSyntax(command.syntax ?? "");
  const name = command.name.toUpperCase().split("|");
  return numbersOf(syntax).map((open) => name.concat(wordsOf(command.name, syntax, open)));
}

function numbersOf(parts: readonly SyntaxArgument[]): SyntaxArgument[] {
  return parts.flatMap((part) => {
    if (part.parts.length > 0) return numbersOf(part.parts);
    const isNumber = part.type in NUMBERS_BY_TYPE || part.name in NUMBERS;
    return isNumber && part.type !== "pure-token" ? [part] : [];
  });
}

/** The shortest form that has the open argument. */
function wordsOf(
  command: string,
  parts: readonly SyntaxArgument[],
  open: SyntaxArgument,
): string[] {
  const holdsOpen = (part: SyntaxArgument): boolean => numbersOf([part]).includes(open);
  return parts.flatMap((part) => {
    if (part.optional && !holdsOpen(part)) return [];
    const keyword = part.keyword === undefined ? [] : [part.keyword];
    if (part.type === "pure-token") return keyword;
    if (part === open) return [...keyword, OPEN];
    if (part.type === "oneof") {
      return [
        ...keyword,
        ...wordsOf(command, [part.parts.find(holdsOpen) ?? part.parts[0]!], open),
      ];
    }
    if (part.type === "block") return [...keyword, ...wordsOf(command, part.parts, open)];
    return [...keyword, usualOf(command, part)];
  });
}

function usualOf(command: string, { name, type }: SyntaxArgument): string {
  const number = NUMBERS_IN[`${command} ${name}`] ?? NUMBERS[name] ?? NUMBERS_BY_TYPE[type];
  return number ?? WORDS[type] ?? WORDS[name] ?? "a";
}
