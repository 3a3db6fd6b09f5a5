/** Returns the JavaScript that runs for a TypeScript file, with an inline source map. */
export function stripTypes(sourcefile: string): Promise<string>;
