// AUTH, and the login that HELLO shares with it.
import { invariant } from "../../../base/invariant.ts";
import { SYNTAX_ERROR, wrongArity } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import { deferReply } from "../../core/late-replies.ts";
import { AccessControl, USERS_UNKNOWN } from "./access-control.ts";
import { DEFAULT_USER, type User } from "./user.ts";
import type { Session } from "../../core/session.ts";
import { family, word } from "../../commands/family.ts";

const WRONG_PASSWORD = "WRONGPASS invalid username-password pair or user is disabled.";
/** Has no code of its own: HTTP knows it by this constant. */
export const TOO_MANY_LOGINS = "ERR too many failed logins from this address, try again later";
const NO_PASSWORD_SET =
  "ERR AUTH <password> called without any password configured for the default user. " +
  "Are you sure your configuration is correct?";

/**
 * Logs a session in when the arguments name a user and give its password. A wrong password
 * is answered later and later.
 *
 * @param userAt 0: the default user.
 * @param welcome Writes the reply once it is logged in.
 */
export function logIn(
  session: Session,
  args: Args,
  userAt: number,
  reply: Reply,
  welcome: (reply: Reply) => void,
): void {
  const { systemData, clock, scheduler } = session.server;
  const access = session.server.get(AccessControl);
  const name = userAt === 0 ? DEFAULT_USER : word(args, userAt);
  if (!access.judges(name)) {
    reply.error(USERS_UNKNOWN);
    return;
  }
  const password = args.look(userAt + 1);
  const user = provenUser(access, name, password);
  if (user === null) access.noteDenial(session, { reason: "auth", object: "AUTH", username: name });
  const { remote } = session.connection;
  const login = { remote, user: name, password, isRight: user !== null };
  const verdict = access.logins.judged(login, clock.monotonicMs());
  if (verdict === "refuse") {
    reply.error(TOO_MANY_LOGINS);
    session.ends = true;
  } else if (user !== null) {
    session.logIn(user);
    welcome(reply);
  } else {
    invariant(verdict !== null, "a wrong password is answered late");
    const answer = deferReply(session);
    scheduler.after(verdict.delayMs, () => {
      verdict.tell();
      answer((late) => late.error(systemData.isKnown ? WRONG_PASSWORD : USERS_UNKNOWN));
    });
  }
}

function provenUser(access: AccessControl, name: string, password: Uint8Array): User | null {
  const user = access.find(name);
  // The password is hashed for unknown users too: the answer takes as long.
  const accepts = (user ?? access.defaultUser).accepts(password);
  return user !== undefined && accepts ? user : null;
}

function auth(session: Session, args: Args, reply: Reply): void {
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  if (args.count < 2) {
    reply.error(wrongArity("auth"));
    return;
  }
  const plain = args.count === 2;
  const access = session.server.get(AccessControl);
  if (plain && access.judges(DEFAULT_USER) && access.defaultUser.needsNoPassword) {
    reply.error(NO_PASSWORD_SET);
    return;
  }
  logIn(session, args, plain ? 0 : 1, reply, (late) => late.ok());
}

/** AUTH. */
export const authCommands: readonly SessionCommand[] = family("connection", [
  {
    name: "auth",
    // It may have to answer later, so it cannot be part of a transaction.
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "no_multi", "allow_busy"],
    hidesArguments: true,
    summary: "Logs the connection in.",
    syntax: "[username] password",
    since: "1.0.0",
    run: auth,
  },
]);
