// The types of vector-kernel.mjs.
export function isKernelCurrent(): boolean;
export function generateKernel(): Promise<string>;
