// Tells Node.js from the runtimes that imitate it. See docs/internals/portability.md.

const imitator = ["bun", "deno"].find((name) => name in process.versions);

/** Bun and Deno have some private fields of Node.js too, but those behave differently there. */
export const isNodeJs: boolean = imitator === undefined;

/** The name and version of the runtime, such as `node v24.1.0`. */
export const runtimeName: string = `${imitator ?? "node"} v${process.versions[imitator ?? "node"]}`;

/** Bun calls the plain `fsync` on macOS, which leaves the data in the drive's cache. */
export function hasWeakSync(): boolean {
  return process.platform === "darwin" && "bun" in process.versions;
}
