// Tests each notation of syntax lines, and that the parser handles arbitrary input.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { displaySyntax, parseSyntax, type SyntaxArgument } from "./syntax.ts";
import { dataCommands } from "../table.ts";

/**
 * Formats an argument compactly as `KEYWORD=name:type`, followed by `?` if it is optional, `*` if
 * it repeats, and its parts in braces.
 */
function short(argument: SyntaxArgument): string {
  const keyword = argument.keyword === undefined ? "" : `${argument.keyword}=`;
  const marks = (argument.optional ? "?" : "") + (argument.multiple ? "*" : "");
  const parts = argument.parts.length > 0 ? `{${argument.parts.map(short).join(" ")}}` : "";
  return `${keyword}${argument.name}:${argument.type}${marks}${parts}`;
}

describe("parseSyntax", () => {
  test.each([
    ["key", "key:key"],
    ["key value", "key:key value:string"],
    ["source:key count:integer", "source:key count:integer"],
    ["key [key ...]", "key:key*"],
    ["key value [key value ...]", "key_value:block*{key:key value:string}"],
    ["[section [section ...]]", "section:string?*"],
    ["[GET]", "GET=get:pure-token?"],
    ["[DB db:integer] [REPLACE]", "DB=db:integer? REPLACE=replace:pure-token?"],
    ["NOW FORCE", "NOW=now:pure-token FORCE=force:pure-token"],
    ["ON|OFF", "on_off:oneof{ON=on:pure-token OFF=off:pure-token}"],
    ["[mode=ON|OFF]", "mode:oneof?{ON=on:pure-token OFF=off:pure-token}"],
    ["[TYPE A|B]", "TYPE=a_b:oneof?{A=a:pure-token B=b:pure-token}"],
    [
      "[time=EX seconds:integer | PX ms:integer | KEEPTTL]",
      "time:oneof?{EX=seconds:integer PX=ms:integer KEEPTTL=keepttl:pure-token}",
    ],
    ["[AUTH user password]", "user_password:block?{AUTH=user:string password:string}"],
    [
      "[=|~] id|$",
      "=_~:oneof?{===:pure-token ~=~:pure-token} id_$:oneof{id:string $=$:pure-token}",
    ],
    [
      "key (from=FROM id | AT x:double y:double) [COUNT count:integer]",
      "key:key from:oneof{FROM=id:string x_y:block{AT=x:double y:double}} COUNT=count:integer?",
    ],
    ["", ""],
  ])("%s", (text, expected) => {
    expect(parseSyntax(text).map(short).join(" ")).toBe(expected);
  });

  test("parses any line without throwing", async () => {
    const unit = fc.constantFrom(
      "a",
      "A",
      " ",
      "[",
      "]",
      "(",
      ")",
      "|",
      ":",
      "=",
      ".",
      " ...",
      "-",
    );
    await fc.assert(
      fc.property(fc.string({ unit, maxLength: 30 }), (text) => {
        expect(Array.isArray(parseSyntax(text))).toBe(true);
      }),
    );
  });
});

describe("displaySyntax", () => {
  test.each([
    ["source:key [condition=NX|XX] [COUNT count:integer]", "source [NX|XX] [COUNT count]"],
    ["key [key ...]", "key [key ...]"],
    ["key (from=FROM id | AT x:double)", "key (FROM id | AT x)"],
  ])("%s", (text, expected) => {
    expect(displaySyntax(text)).toBe(expected);
  });
});

function wordsOf({ type, keyword, parts }: SyntaxArgument): number {
  if (type === "block") return parts.reduce((sum, part) => sum + wordsOf(part), 0);
  if (type === "oneof" && keyword === undefined) return Math.min(...parts.map(wordsOf));
  return keyword === undefined || type === "pure-token" ? 1 : 2;
}

test("every data command's syntax matches its arity", () => {
  for (const { name, arity, syntax } of dataCommands) {
    const parts = parseSyntax(syntax ?? "");
    const needed = parts
      .filter(({ optional }) => !optional)
      .reduce((sum, part) => sum + wordsOf(part), name.split("|").length);
    const open = parts.some(({ optional, multiple }) => optional || multiple);
    expect([name, open ? -needed : needed]).toEqual([name, arity]);
  }
});
