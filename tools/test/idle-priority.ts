// Lets a program use only the CPU time that other programs leave unused.
import { existsSync, writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

const LOWEST_PRIORITY = "19";
const CHRT = "/usr/bin/chrt";
/** Linux lets unprivileged users change the priority of a session only once in this time. */
const SESSION_CHANGE_MS = 100;

/** The words to put before a command. With `chrt`, Linux treats the program's core as free. */
export const IDLE_PREFIX: readonly string[] = existsSync(CHRT)
  ? [CHRT, "--idle", "0"]
  : ["nice", "-n", LOWEST_PRIORITY];

/**
 * Lowers the priority of the session that `pid` leads. Linux can be configured to share CPU time
 * equally between sessions, whatever the priorities of their processes.
 */
export async function lowerSessionPriority(pid: number): Promise<void> {
  const file = `/proc/${pid}/autogroup`;
  while (existsSync(file)) {
    try {
      writeFileSync(file, LOWEST_PRIORITY);
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      await pause(SESSION_CHANGE_MS);
    }
  }
}
