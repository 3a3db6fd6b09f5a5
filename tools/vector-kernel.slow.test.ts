// Tests that the committed kernel is what its source compiles to.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { generateKernel, isKernelCurrent } from "./vector-kernel.mjs";

test("the kernel matches its source (to update: node tools/vector-kernel.mjs)", async () => {
  const path = new URL("../src/search/vectors/generated/kernel-code.ts", import.meta.url);
  expect(readFileSync(path, "utf8")).toBe(await generateKernel());
  expect(isKernelCurrent()).toBe(true);
});
