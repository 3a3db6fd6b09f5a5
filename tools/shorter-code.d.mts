// The types of shorter-code.mjs.
export function shortenCode(files: readonly string[]): void;
