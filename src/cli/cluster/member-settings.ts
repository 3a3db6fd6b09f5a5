// The settings that a new node should share with a member of its cluster.
import { DbError } from "../../base/errors.ts";
import { STAYS_ALONE } from "../../server/loopback.ts";
import type { JoinSettings, StatusReport } from "../../server/report/types.ts";

/** @throws DbError `REFUSED` if no node can join the member. */
export function memberSettingsOf({ joinSettings, isAlone }: StatusReport): JoinSettings {
  if (isAlone === true) throw new DbError("REFUSED", STAYS_ALONE);
  return joinSettings;
}
