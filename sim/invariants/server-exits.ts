// Checks why a server exited. It may exit only because of an injected disk fault, with an error
// that identifies the fault. Any other exit is a bug.
import { DbError } from "../../src/base/errors.ts";
import { InvariantError } from "../../src/base/invariant.ts";
import { isBug, type Machine } from "../cluster/machine.ts";
import type { FaultClass } from "../faults/fault-context.ts";
import type { InvariantName } from "./names.ts";

/** The error codes of a server whose files are corrupt or missing. */
const CORRUPTION_CODES: ReadonlySet<string> = new Set([
  "BAD_ENTRY",
  "IDENTITY_CORRUPT",
  "JOIN_STATE_CORRUPT",
  "LOG_LOST",
  "RAFT_CONF_DAMAGED",
  "RAFT_STATE_DAMAGED",
  "SNAPSHOT_CORRUPT",
  "SNAPSHOT_MISSING",
  "WAL_CORRUPT",
]);

/**
 * The `DbError` codes with which a server may exit. Each indicates a disk fault. An I/O error of
 * the operating system is accepted too.
 */
const FAULT_CODES: ReadonlySet<string> = new Set([
  ...CORRUPTION_CODES,
  "NOT_WRITABLE",
  "SHARDS_CORRUPT",
  "SHORT_WRITE",
  "VALUES_FAILED",
  "VALUE_CORRUPT",
  "WAL_FAILED",
]);

/** These codes indicate corruption, unless they have a cause such as a failed read. */
const UNREADABLE_CODES: ReadonlySet<string> = new Set(["SHARDS_CORRUPT", "VALUE_CORRUPT"]);

function isCorruptionError(error: Error): boolean {
  if (!(error instanceof DbError)) return false;
  const { code, cause } = error;
  return CORRUPTION_CODES.has(code) || (UNREADABLE_CODES.has(code) && cause === undefined);
}

/** Identifies an error by its code, by the invariant that failed, or else by its class. */
function causeOf(error: Error): string {
  if (error instanceof DbError) return error.code;
  return error instanceof InvariantError ? error.rule : error.name;
}

/** Checks the error with which a server exited or failed to start. */
export function checkServerExit(
  machine: Machine,
  error: Error,
  classes: readonly FaultClass[],
  reportFinding: (rule: InvariantName, text: string, cause?: string) => void,
): void {
  const text = `${machine.name}: ${error.stack ?? error.message}`;
  const isFault = !isBug(error) && (!(error instanceof DbError) || FAULT_CODES.has(error.code));
  // Some disk faults strike at random or long after they were injected, so any node of a run with
  // disk faults may have met one.
  if (!isFault || !classes.includes("disk")) {
    reportFinding("no unexpected server exit", text, causeOf(error));
  } else if (isCorruptionError(error) && !machine.wasCorrupted) {
    reportFinding(
      "no unexpected server exit",
      `no file was corrupted, but ${text}`,
      causeOf(error),
    );
  } else if (!("code" in error)) {
    if (machine.wasCorrupted) reportFinding("corruption is reported with an error code", text);
    else reportFinding("no unexpected server exit", text, causeOf(error));
  }
}
