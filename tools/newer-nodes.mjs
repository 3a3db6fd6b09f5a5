// Newer Nodes that are supported, on which parts of the tests run; all of them run on the oldest.
import { join } from "node:path";
import { installBeside } from "./beside.mjs";

/** Versions, and the tests that run on each. */
export const NEWER_NODES = [
  { version: "24.24.0", parts: ["test/clients/matrix"] },
  {
    version: "26.10.0",
    // What depends most on the runtime: files, sockets, buffers, and whole processes. The long
    // random plays of the keyspace do not.
    parts: [
      "src/keyspace/memory/records",
      "src/keyspace/memory/snapshots",
      "src/platform",
      "src/resp",
      "src/server",
      "src/transport",
      "src/wal",
      "test/clients/ioredis",
      "test/clients/matrix",
      "test/durability/restart",
      "test/library/embedded",
      "test/upgrade/data-folder",
    ],
  },
];

/** The program of one of them, installed when it is first asked for; null when that failed. */
export function programOf(version) {
  const modules = installBeside(`node-${version}`, { node: version });
  return modules === null ? null : join(modules, "node", "bin", "node");
}
