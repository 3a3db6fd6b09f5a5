// Tests that a remembered digest is never returned for another one.
import { expect, test } from "vitest";
import { argsOf } from "../../../resp/args-builder.ts";
import { digestAt } from "./digest-texts.ts";

const DIGEST = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
const read = (text: string): string | null => digestAt(argsOf(["evalsha", text, "0"]), 1);

test("distinguishes digests that differ in one digit", () => {
  for (let at = 0; at < DIGEST.length; at++) {
    const other = `${DIGEST.slice(0, at)}6${DIGEST.slice(at + 1)}`;
    const texts = [DIGEST, DIGEST, other, other];
    expect(texts.map(read)).toEqual(texts);
  }
});

test("ignores the case, and rejects other lengths", () => {
  const texts = [DIGEST.toUpperCase(), DIGEST, DIGEST.slice(1), `${DIGEST}0`, ""];
  expect(texts.map(read)).toEqual([DIGEST, DIGEST, null, null, null]);
});
