// How a library is called, from its first line: it need not be run for that.
import { BAD_NAME, isName } from "./function-registry.ts";

/** Of `#!lua name=mylib`, or the error reply for a line that tells none. */
export function libraryName(source: Uint8Array): string | { readonly error: string } {
  if (source[0] !== 0x23 || source[1] !== 0x21) return { error: "ERR Missing library metadata" };
  const end = source.indexOf(0x0a);
  if (end < 0) return { error: "ERR Invalid library metadata" };
  const line = Buffer.from(source.subarray(2, end)).toString("latin1");
  const [engine = "", ...rest] = line.split(" ");
  const options = rest.filter((word) => word !== "");
  if (engine.toLowerCase() !== "lua") return { error: `ERR Engine '${engine}' not found` };
  const other = options.find((option) => !option.startsWith("name="));
  if (other !== undefined) return { error: `ERR Invalid metadata value given: ${other}` };
  const [name, another] = options.map((option) =>
    option.slice("name=".length).replace(/^(["'])(.*)\1$/, "$2"),
  );
  if (name === undefined) return { error: "ERR Library name was not given" };
  if (another !== undefined) {
    return { error: "ERR Invalid metadata value, name argument was given multiple times" };
  }
  return isName(name) ? name : { error: BAD_NAME };
}
