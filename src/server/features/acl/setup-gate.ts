// Delays the setup commands that a starting node cannot check, until it has loaded its users.
import { limits } from "../../../base/limits/limits.ts";
import type { Timer } from "../../../platform/clock.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { helloOptions } from "../../commands/connection.ts";
import { argumentText } from "../../commands/family.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { Session } from "../../core/session.ts";
import { endAfterFailedSetup } from "../../core/setup-commands.ts";
import { USERS_NOT_LOADED } from "../../core/system-data.ts";
import { DEFAULT_USER } from "../../core/users.ts";
import { aclDenialOf } from "./acl-denial.ts";
import { userOf } from "./user.ts";
import { isOwnClient } from "../../core/session-state.ts";

export class SetupGate {
  readonly #held = new Map<Session, Timer>();
  /** The sessions whose authentication has waited long enough, and now gets its error. */
  readonly #expired = new WeakSet<Session>();
  readonly #canAuthenticate: (name: string) => boolean;

  constructor(canAuthenticate: (name: string) => boolean) {
    this.#canAuthenticate = canAuthenticate;
  }

  /** Pauses the session and returns true if its setup command needs the users. */
  delays(session: Session, entry: CommandEntry, args: Args): boolean {
    if (isOwnClient(session.state) || this.#expired.has(session)) return false;
    if (!this.#needsUsers(session, entry, args)) return false;
    session.holds.hold(true);
    if (this.#held.has(session)) return true;
    const giveUp = (): void => {
      // Clients subscribe again after a lost connection, but not after an error.
      if (!entry.allowsUnauthenticated) return session.destroy();
      this.#expired.add(session);
      this.release(session);
    };
    this.#held.set(session, session.server.scheduler.after(limits.setupWaitMsMax, giveUp));
    return true;
  }

  /** Ends the wait of a session, if it is waiting. */
  release(session: Session): void {
    this.#held.get(session)?.cancel();
    if (!this.#held.delete(session) || session.closed) return;
    session.release();
    session.server.replies.scheduleFlush();
  }

  #needsUsers(session: Session, entry: CommandEntry, args: Args): boolean {
    const login = loginNameOf(entry, args);
    if (login !== null) return !this.#canAuthenticate(login);
    if (!session.state.authenticated) return Boolean(session.connection.provedName);
    return aclDenialOf(userOf(session), entry, args) !== null;
  }
}

/** Fails an authentication that needs the users, because they are not loaded. */
export function failUncheckedLogin(session: Session, reply: ReplyWriter): void {
  reply.error(USERS_NOT_LOADED);
  endAfterFailedSetup(session);
}

/** Returns the user that a command authenticates as, or null if there is none. */
function loginNameOf({ name }: CommandEntry, args: Args): string | null {
  if (name === "auth") return args.count === 3 ? argumentText(args, 1) : DEFAULT_USER;
  const options = name === "hello" ? helloOptions(args) : "";
  if (typeof options === "string" || options.userAt < 0) return null;
  return argumentText(args, options.userAt);
}
