// Why a server ended: by a fault that was done to it, which it names, or by a mistake of its own.
import { DbError } from "../../src/base/errors.ts";
import { InvariantError } from "../../src/base/invariant.ts";
import { isBug, type Machine } from "../cluster/machine.ts";
import type { FaultClass } from "../faults/stage.ts";
import type { InvariantName } from "./names.ts";

/** Errors of a server that cannot go on with the files it has. */
const DAMAGE_CODES: ReadonlySet<string> = new Set([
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

/** Errors by which a server may end at all: each of them is told of a disk. */
const FAULT_CODES: ReadonlySet<string> = new Set([
  ...DAMAGE_CODES,
  "NOT_WRITABLE",
  "SHARDS_CORRUPT",
  "SHORT_WRITE",
  "VALUES_FAILED",
  "VALUE_CORRUPT",
  "WAL_FAILED",
]);

function namesDamage(error: Error): boolean {
  return error instanceof DbError && DAMAGE_CODES.has(error.code);
}

/** Identifies an error by its code, by the invariant that failed, or else by its class. */
function causeOf(error: Error): string {
  if (error instanceof DbError) return error.code;
  return error instanceof InvariantError ? error.rule : error.name;
}

/** Looks at the error by which a server has ended, or did not come up. */
export function judgeEnding(
  machine: Machine,
  error: Error,
  classes: readonly FaultClass[],
  found: (rule: InvariantName, text: string, cause?: string) => void,
): void {
  const text = `${machine.name}: ${error.stack ?? error.message}`;
  const isFault = !isBug(error) && (!(error instanceof DbError) || FAULT_CODES.has(error.code));
  if (!isFault || !classes.includes("disk")) {
    found("a server ends for a reason", text, causeOf(error));
  } else if (namesDamage(error) && !machine.touched) {
    found("a server ends for a reason", `no file was touched, and yet ${text}`, causeOf(error));
  } else if (machine.touched && !("code" in error)) {
    found("damage is named", text);
  }
}
