// How tools and standby clusters reject a server that is too old for them.
import { DbError } from "./errors.ts";
import { BASE_LEVEL } from "./features.ts";

export const OLD_SERVER: string =
  "the server runs a release before 0.6.0, or its upgrade to 0.6.0 is not finalized. Upgrade " +
  "all of its nodes";

/** Returns the error of a command-line tool. */
export function oldServerError(): DbError {
  return new DbError("REFUSED", `${OLD_SERVER}, or use the kvorum command of its release`);
}

/** @throws DbError `REFUSED` if a cluster's feature level is too low. */
export function requireServerLevel(level: number): void {
  if (level < BASE_LEVEL) throw oldServerError();
}
