// The newer supported versions of Node.js, on which CI runs some tests.
import { join } from "node:path";
import { installBeside } from "../side-install.mjs";

/** A version, and the path filters of the tests that the release tier runs on it. */
export interface NewerNode {
  readonly version: string;
  readonly paths: readonly string[];
}

/** Simulations take a third less CPU time on this version than on Node.js 20. */
export const SIMULATION_NODE = "24.24.0";

/** The versions on which tests are repeated, oldest first. */
export const NEWER_NODES: readonly NewerNode[] = [
  { version: SIMULATION_NODE, paths: ["test/clients/matrix"] },
  {
    version: "26.10.0",
    // These depend most on the runtime: files, sockets, buffers and whole processes.
    paths: [
      "src/storage/records",
      "src/storage/snapshots",
      "src/platform",
      "src/resp",
      "src/server",
      "src/transport",
      "src/wal",
      "test/clients/ioredis",
      "test/clients/matrix",
      "test/durability/restart",
      "test/library/embedded",
      "test/upgrade/data-directory",
    ],
  },
];

/** Installs a version under .build/ if needed. Returns its executable, or null on failure. */
export function installNode(version: string): string | null {
  const modules = installBeside(`node-${version}`, { node: version });
  return modules === null ? null : join(modules, "node", "bin", "node");
}
