// Tells Node.js from the runtimes that imitate it. See docs/internals/portability.md.
import { DbError } from "../../base/errors.ts";

const NODE_MAJOR_MIN = 26;

const imitator = ["bun", "deno"].find((name) => name in process.versions);

/** Bun and Deno have some private fields of Node.js too, but those behave differently there. */
export const isNodeJs: boolean = imitator === undefined;

/** The name and version of the runtime, such as `node v26.1.0`. */
export const runtimeName: string = `${imitator ?? "node"} v${process.versions[imitator ?? "node"]}`;

/** Bun calls the plain `fsync` on macOS, which leaves the data in the drive's cache. */
export function hasWeakSync(): boolean {
  return process.platform === "darwin" && "bun" in process.versions;
}

/** npm only warns about an older Node.js, on which the free disk space would be unknown. */
export function rejectOlderRuntime(): void {
  const { node } = process.versions;
  if (!isNodeJs || Number.parseInt(node, 10) >= NODE_MAJOR_MIN) return;
  const text = `Kvorum requires Node.js ${NODE_MAJOR_MIN} or later, but this is ${node}`;
  throw new DbError("BAD_CONFIG", `${text}. Upgrade Node.js`);
}
