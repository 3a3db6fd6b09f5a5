// Parses a script's shebang line, which names its engine and flags: `#!lua
// flags=no-writes,allow-stale`.

/** A locking hint for Upstash's servers. It is accepted and has no effect. */

/** The flags that a script or function may declare. */
export const SCRIPT_FLAGS: ReadonlySet<string> = new Set([
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
  "atomic",
  "allow-key-locking",
]);

/**
 * Returns the flags in a script's first line, or null if it has no shebang, in which case the rules
 * for legacy scripts apply.
 */
export function shebangFlags(source: Uint8Array): readonly string[] | null {
  if (source[0] !== 0x23 || source[1] !== 0x21) return null;
  const line = Buffer.from(source.subarray(0, source.indexOf(0x0a))).toString("latin1");
  return (/ flags=(\S*)/.exec(line)?.[1] ?? "").split(",");
}

/**
 * Returns the source with its shebang line emptied, which preserves line numbers, or an error text
 * if the line is invalid.
 */
export function withoutShebang(source: Uint8Array): Uint8Array | string {
  if (source[0] !== 0x23 || source[1] !== 0x21) return source;
  const end = source.indexOf(0x0a);
  if (end < 0) return "ERR Invalid script shebang";
  const [engine, ...options] = Buffer.from(source.subarray(2, end)).toString("latin1").split(" ");
  if (engine !== "lua") return `ERR Unexpected engine in script shebang: #!${engine}`;
  for (const option of options) {
    if (option === "") continue;
    if (!option.startsWith("flags=")) return `ERR Unknown lua shebang option: ${option}`;
    const flags = option.slice("flags=".length).split(",");
    const unknown = flags.find((flag) => flag !== "" && !SCRIPT_FLAGS.has(flag));
    if (unknown !== undefined) return `ERR Unexpected flag in script shebang: ${unknown}`;
  }
  return source.subarray(end);
}
