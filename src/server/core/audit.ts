// The audit log: who did which administrative act, from where, with what outcome. Never keys,
// values, passwords or rules.
import type { CommandEntry } from "./command-entry.ts";
import type { Session } from "./session.ts";

/** How lines of the audit log are found. */
export const AUDIT_MESSAGE = "administrative act";

/** Administrative commands that only look, and those that report when they are done. */
const NOT_REPORTED = new RegExp(
  [
    "^acl",
    "^config.(get|set)$",
    "^client.(list|no-evict)$",
    "^module.list$",
    "^slowlog.(get|len)$",
    "^latency.(?!reset)",
    "^hotkeys.get$",
    "^cluster.(replicas|slaves|failover|forget)$",
    "^failover$",
    "^replconf$",
    "^kv.shard",
    "^kv.follow",
    "^kv.backup.(?!begin)",
  ].join("|"),
);

/** One act. */
export interface Act {
  /** In full: `config|set`. */
  readonly command: string;
  /** Names of what it was done to: parameters, users. */
  readonly subject: string;
  readonly user: string;
  readonly outcome: "done" | "begun" | "refused" | "uncertain";
}

/** Whether running a command is an act to report. */
export function isAct({ name, flags }: CommandEntry["description"]): boolean {
  return flags.includes("admin") && !NOT_REPORTED.test(name);
}

/** Writes an act into the node's log. */
export function reportAct(session: Session, act: Act): void {
  session.server.report("info", AUDIT_MESSAGE, {
    ...act,
    client: session.connection.remote,
  });
}

/** Reports a command that has just run. */
export function reportCommand(session: Session, { name }: CommandEntry, hasFailed: boolean): void {
  const begun = session.holds.deferred ? "begun" : "done";
  reportAct(session, {
    command: name,
    subject: "",
    user: session.state.user.name,
    outcome: hasFailed ? "refused" : begun,
  });
}

/** Reports a command on data that goes to the database now. */
export function reportBegun(session: Session, { name }: CommandEntry): void {
  const user = session.state.user.name;
  reportAct(session, { command: name, subject: "", user, outcome: "begun" });
}
