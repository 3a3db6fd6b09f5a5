// Implements `daemonize yes`: runs the server in a detached process, and returns when it is ready.
import { spawn } from "node:child_process";
import {
  createReadStream,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { BACKGROUND_VARIABLE } from "./config/setting-sources.ts";
import type { Background } from "./config/redis/setup.ts";
import type { StartupMessage } from "./startup-messages.ts";
import type { WorkerStartConfig } from "./workers/worker-supervisor.ts";

/** A node may be waiting for others, which its script starts only after this command returns. */
const WAIT_MS_MAX = 10_000;
const DEFAULT_LOG_FILE = "kvorum.log";

/** Starts the server. Resolves with the exit code for this process. */
export function startInBackground(
  start: WorkerStartConfig,
  { logFile, pidFile }: Background,
  report: NodeLogReporter,
): Promise<number> {
  const { data } = start.config;
  mkdirSync(data, { recursive: true, mode: 0o700 });
  const path = logFile ?? join(data, DEFAULT_LOG_FILE);
  const log = openSync(path, "a+", 0o600);
  const { size } = fstatSync(log);
  // The server does not inherit the arguments, which may contain a password.
  const child = spawn(process.execPath, [...process.execArgv, process.argv[1]!, "server"], {
    detached: true,
    stdio: ["ignore", log, log, "ipc"],
    serialization: "advanced",
    env: { ...process.env, [BACKGROUND_VARIABLE]: "yes" },
  });
  return new Promise((resolve, reject) => {
    const leave = (state: string): void => {
      // This comes last, so that a second server that fails leaves the file of the first one.
      if (pidFile !== null) writePidFile(pidFile, child.pid!, report);
      process.stdout.write(`kvorum is ${state} as process ${child.pid}, and logs to ${path}\n`);
      resolve(0);
    };
    let timer: NodeJS.Timeout | undefined;
    child.on("error", reject);
    child.on("message", (message: StartupMessage | "order") => {
      if (message === "order") {
        child.send(start, () => (timer = setTimeout(() => leave("still starting"), WAIT_MS_MAX)));
      } else if (message.kind === "ready") leave("ready");
    });
    child.on("exit", (code) => {
      clearTimeout(timer);
      // A server with a temporary directory has deleted the file.
      text(createReadStream(path, { fd: log, start: size })).then((written) => {
        process.stderr.write(written);
        return resolve(code || 1);
      }, reject);
    });
  });
}

/** As in Redis, a failure does not stop the server. */
function writePidFile(path: string, pid: number, report: NodeLogReporter): void {
  try {
    writeFileSync(path, `${pid}\n`);
  } catch (error) {
    report("warn", "check the configuration", { detail: `no pidfile: ${String(error)}` });
  }
}

/** Deletes the file when this process exits, if it has this process's ID then. */
export function removePidFileAtExit({ pidFile }: Background): void {
  if (pidFile === null) return;
  process.on("exit", () => {
    if (existsSync(pidFile) && Number(readFileSync(pidFile, "utf8")) === process.pid)
      rmSync(pidFile);
  });
}
