// The server log, which is written to standard error as JSON lines or as text.
import { pino } from "pino";
import type { LogMessage } from "../base/log-messages.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { LogRateLimiter } from "../telemetry/log-rate-limiter.ts";
import { markBlockingCall } from "../platform/system/blocking-calls.ts";
import { isRegularFile } from "../platform/system/descriptors.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { AUDIT_MESSAGE } from "../server/core/audit.ts";
import { logText } from "./log-text.ts";
import type { ServerConfig } from "./config/server-config.ts";

/** The buffer limit while standard error is not writable, as on a full disk. More is dropped. */
const WAITING_BYTES_MAX = 1024 * 1024;

type WriteLogLine = (fields: object, message: LogMessage) => void;

/** The logger of a server process. */
export interface NodeLog {
  /** The minimum level that is written. It can be changed at runtime. */
  level: string;
  readonly info: WriteLogLine;
  readonly warn: WriteLogLine;
  readonly error: WriteLogLine;
  readonly fatal: WriteLogLine;
}

/** Opens the log. Each line includes the worker's number, unless `worker` is 0 (no workers). */
export function openLog(
  { logLevel, logFormat }: Pick<ServerConfig, "logLevel" | "logFormat">,
  worker: number = 0,
): NodeLog {
  const destination = pino.destination({ dest: 2, sync: true, maxLength: WAITING_BYTES_MAX });
  // A node keeps running if its log cannot be written.
  destination.on("error", () => {});
  // A log file can hang with its disk. A pipe or a terminal that is not read is no disk failure.
  const mark = isRegularFile(2) ? markBlockingCall : (): void => {};
  const write = (line: string): void => {
    mark();
    try {
      destination.write(logFormat === "text" ? logText(line) : line);
    } finally {
      mark();
    }
  };
  const options = { level: logLevel, base: worker === 0 ? null : { worker } };
  return pino(options, { write });
}

/**
 * Returns a `NodeLogReporter` that writes to the log. Repeated messages are limited, except for
 * audit events.
 */
export function reportTo(log: NodeLog): NodeLogReporter {
  const limit = new LogRateLimiter(nodeScheduler, (repeated, count) => {
    log.warn({ repeated, count }, "repeated messages suppressed");
  });
  return (level, message, fields) => {
    if (message === AUDIT_MESSAGE || limit.allows(message)) log[level](fields, message);
  };
}
