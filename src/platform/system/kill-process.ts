// Ends this process while one of its threads hangs in a disk call. `process.exit` would wait for
// it.
import { closeSync, existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { codeOf } from "../../base/errors.ts";
import { isNodeJs } from "./runtime.ts";

const TCP_TABLES = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
const INODE_COLUMN = 9;

/** Returns only in the first process of a container, which cannot send SIGKILL to itself. */
export function killProcess(): void {
  try {
    // Linux closes no descriptor until the hung call has returned, so clients would keep waiting.
    // The lock of the data directory is not a TCP socket, and must outlast the call.
    for (const fd of tcpSockets()) closeSync(fd);
  } finally {
    process.kill(process.pid, "SIGKILL");
  }
}

/** Returns the descriptors of all TCP sockets of this process. It needs Node.js on Linux. */
export function tcpSockets(): number[] {
  if (!isNodeJs) return [];
  const lines = TCP_TABLES.filter((path) => existsSync(path)).flatMap((path) =>
    readFileSync(path, "latin1").split("\n"),
  );
  const names = new Set(lines.map((line) => `socket:[${line.trim().split(/ +/)[INODE_COLUMN]}]`));
  if (names.size === 0) return [];
  const sockets = readdirSync("/proc/self/fd").filter((fd) => names.has(targetOf(fd)));
  return sockets.map(Number);
}

function targetOf(fd: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return "";
    throw error;
  }
}
