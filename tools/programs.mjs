// Runs the programs of `npm test` side by side: their lines stay whole, and none outlives it.
import { spawn } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { root } from "./build.mjs";

/** A tenth of what others get when all want the processor: less, and nothing would move. */
const NICENESS = constants.priority.PRIORITY_BELOW_NORMAL;
/** Linux lets users change the priority of a session ten times a second. */
const AGAIN_MS = 100;
/** Who runs, as `process.kill` takes it: a group has a negative number. */
const running = new Set();
let sessionNiceness = NICENESS;

process.on("exit", () => {
  for (const id of running) process.kill(id, "SIGTERM");
});
// What has a session of its own does not hear of Ctrl-C.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => process.exit(128 + constants.signals[signal]));
}

/**
 * Runs a program and prints what it prints.
 *
 * @param priority "low": with the processor time that others leave.
 * @returns Whether it exited with 0, and its lines.
 */
export async function runProgram(command, args, priority = "normal") {
  const detached = priority === "low";
  const child = spawn(command, args, { cwd: root, detached, stdio: ["ignore", "pipe", "pipe"] });
  const lines = [];
  const print = (line) => {
    lines.push(line);
    console.log(line);
  };
  for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", print);
  child.on("error", (error) => print(error.message));
  const closed = new Promise((resolve) => child.on("close", resolve));
  if (child.pid !== undefined) {
    const id = detached ? -child.pid : child.pid;
    running.add(id);
    child.on("exit", () => running.delete(id));
    if (detached) {
      setPriority(child.pid, NICENESS);
      await setSessionPriority(child.pid);
    }
  }
  return { worked: (await closed) === 0, lines };
}

/**
 * Lets the programs of low priority compete with the rest of a busy machine again, as far as a user
 * may: a process keeps its own priority, its session does not.
 */
export async function endLowPriority() {
  sessionNiceness = constants.priority.PRIORITY_NORMAL;
  for (const id of running) if (id < 0) await setSessionPriority(-id);
}

/**
 * Linux may share the processor between sessions first, and each server of a test is one: there a
 * process's own priority counts only inside its session.
 */
async function setSessionPriority(pid) {
  const file = `/proc/${pid}/autogroup`;
  while (existsSync(file)) {
    try {
      writeFileSync(file, `${sessionNiceness}`);
      return;
    } catch (error) {
      if (error.code !== "EAGAIN") {
        console.log(`the priority of process ${pid} stays: ${error.message}`);
        return;
      }
      await pause(AGAIN_MS);
    }
  }
}
