// The types of kernels.mjs.
export const KERNELS: readonly string[];
export function isKernelCurrent(directory: string): boolean;
export function generateKernel(directory: string): Promise<string>;
