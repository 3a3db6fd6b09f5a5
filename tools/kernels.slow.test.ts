// Tests that each committed kernel is what its source compiles to.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { generateKernel, isKernelCurrent, KERNELS } from "./kernels.mjs";

test.each(KERNELS)(
  "%s matches its source (to update: node tools/kernels.mjs)",
  async (directory) => {
    const path = new URL(`../${directory}/generated/kernel-code.ts`, import.meta.url);
    expect(readFileSync(path, "utf8")).toBe(await generateKernel(directory));
    expect(isKernelCurrent(directory)).toBe(true);
  },
);
