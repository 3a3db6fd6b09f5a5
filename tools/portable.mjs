// Starts and stops programs in ways that also work on Windows.
import { spawnSync } from "node:child_process";

const isWindows = process.platform === "win32";

/** Whether to spawn a program as `detached`. On Windows, that would open consoles instead. */
export const hasProcessGroups = !isWindows;

/** The words that run npm. On Windows, it is a batch file, which only a shell can run. */
export const NPM = isWindows ? ["cmd.exe", "/d", "/c", "npm"] : ["npm"];

/** Kills the leader of a process group and its descendants, unless they have already exited. */
export function killGroup(pid) {
  try {
    if (isWindows) spawnSync("taskkill", ["/pid", `${pid}`, "/t", "/f"], { stdio: "ignore" });
    else process.kill(-pid, "SIGKILL");
  } catch (error) {
    const hasOnlyZombies = process.platform === "darwin" && error.code === "EPERM";
    if (error.code !== "ESRCH" && !hasOnlyZombies) throw error;
  }
}
