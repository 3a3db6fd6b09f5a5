// The types of constant-bindings.mjs.
export function makeBindingsConstant(files: readonly string[]): void;
