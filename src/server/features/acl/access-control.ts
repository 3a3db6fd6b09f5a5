// Manages ACL users and authenticates sessions. Users are stored in the system data, a map that is
// replicated to all nodes. The default user can instead use each node's own password
// (`requirepass`).
import { DbError } from "../../../base/errors.ts";
import { invariant } from "../../../base/invariant.ts";
import { limits } from "../../../base/limits/limits.ts";
import { wrongArity } from "../../../commands/errors.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { argumentText } from "../../commands/family.ts";
import { clientLine } from "../../commands/client-line.ts";
import type { Args } from "../../../resp/args.ts";
import type { FeaturePart } from "../../core/feature.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import type { Users } from "../../core/services.ts";
import {
  DEFAULT_USER,
  type Precondition,
  type UserConfiguration,
  WRONG_PASSWORD,
} from "../../core/users.ts";
import { entryIdGeneratorOf } from "../../core/workers.ts";
import { runChangeSteps } from "../../core/change-steps.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { USERS_NOT_LOADED } from "../../core/system-data.ts";
import { isLoopback, MUST_HAVE_PASSWORD, PROTECTED_MODE } from "../../loopback.ts";
import type { Session } from "../../core/session.ts";
import { AccessLog, type Denial } from "./access-log.ts";
import { LoginGuard } from "./login-guard.ts";
import { randomHex, redactedRule, AclUser, userOf } from "./user.ts";
import { type AclDenial, aclDenialOf } from "./acl-denial.ts";
import { NODE_STOPPING } from "../../../resp/error-replies.ts";
import { failUncheckedLogin, SetupGate } from "./setup-gate.ts";
import { INITIAL_RULES, isDefaultDefined, storeUsers } from "./configured-users.ts";

/** The prefix of user records in the system data. */
const PREFIX = "user:";
export const TOO_MANY_LOGINS =
  "ERR too many failed authentication attempts from this address, try again later";
const ALL_PERMISSIONS = ["~*", "&*", "+@all"];
/**
 * The only permissions that clients have before the users are loaded: connection handshakes and
 * node status. None of these commands changes anything but the connection.
 */
const STARTUP_PERMISSIONS = [
  // If MULTI were rejected, a client might still send the rest, which could then run outside a
  // transaction. The queued commands are rejected instead.
  ...["+multi", "+exec", "+discard", "+unwatch"],
  ...["+ping", "+echo", "+select", "+readonly", "+readwrite", "+command", "+info"],
  ...["+client|id", "+client|getname", "+client|setname", "+client|setinfo"],
  ...["+cluster|info", "+cluster|myid", "+cluster|nodes", "+cluster|shards", "+cluster|slots"],
];
/** A stored rule that makes the default user use each node's own password, not the stored hash. */
const NODE_PASSWORD = "requirepass";
/** The prefix of the stored rule that contains a user's `incarnation`. The stored text is fixed. */
const INCARNATION_PREFIX = "life:";
const INCARNATION_BYTES = 8;
/** The prefix of a stored rule that only changes the record. It is ignored as an unknown rule. */
const MARK_PREFIX = "mark:";
const USER_CHANGED = "CHANGED the user's current version does not satisfy the precondition";
const LAST_ADMINISTRATOR =
  "ERR this would lock out the last administrator. First give another user full access and a " +
  "password";

/**
 * The server's users. An `AclUser` in use is replaced instead of modified when its rules change.
 */
export class AccessControl implements FeaturePart, Users {
  readonly log: AccessLog;
  readonly logins: LoginGuard = new LoginGuard();
  readonly owner: AclUser;
  isConfiguring = false;
  /** Lets `configure` continue when the system data is loaded. */
  #onLoaded: (() => void) | null = null;
  readonly #server: RespServer;
  readonly #users = new Map<string, AclUser>();
  readonly #setupGate = new SetupGate((name) => this.canAuthenticate(name));
  /** The sessions that a shutdown rejects. A change of their user must not admit them again. */
  readonly #stopped = new WeakSet<Session>();
  /** The sessions with a wrong credential. They are never admitted without a login. */
  readonly #refused = new WeakSet<Session>();
  /** Whether the users have been loaded from the system data. */
  #isLoaded = false;
  #isPasswordIgnored = false;
  /** The node's password when the default user was last built. */
  #password = "";

  constructor(server: RespServer) {
    this.#server = server;
    this.log = new AccessLog(entryIdGeneratorOf(server));
    // The name contains a space, so no ACL user can have it.
    this.owner = this.#withRules("this process", ["on", ...ALL_PERMISSIONS]);
    this.#password = server.options.password;
    this.#reloadUser(DEFAULT_USER);
  }

  /** All users, sorted by name. */
  get users(): readonly AclUser[] {
    return [...this.#users.values()].sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  get defaultUser(): AclUser {
    return this.#users.get(DEFAULT_USER)!;
  }

  get isOpen(): boolean {
    const { isOn, needsNoPassword } = this.defaultUser;
    return isOn && needsNoPassword;
  }

  find(name: string): AclUser | undefined {
    return this.#users.get(name);
  }

  list(): ReturnType<Users["list"]> {
    return this.users.map((user) => {
      const { name, version } = user;
      return { name, rules: user.toRules().flatMap((rule) => rule.split(" ")), version };
    });
  }

  /**
   * Whether this node can authenticate the user yet. Before the users are loaded, it can
   * authenticate only the default user, with the node's password.
   */
  canAuthenticate(name: string): boolean {
    return this.#isLoaded || (name === DEFAULT_USER && !this.defaultUser.needsNoPassword);
  }

  /**
   * Assigns the user that the client certificate names, if that user exists and is enabled.
   * Otherwise assigns the default user, as which a client that has named another user must
   * authenticate explicitly.
   */
  assignInitialUser(session: Session): void {
    const { connection, state } = session;
    this.#refused.delete(session);
    const { provedName = "" } = connection;
    const proved = this.find(provedName && Buffer.from(provedName).toString("latin1"));
    if (proved?.isOn === true) state.setUser(proved, true);
    else if (provedName !== "" && this.#isLoaded) this.#refuse(session);
    else state.setUser(this.defaultUser, this.isOpen);
  }

  #refuse(session: Session): void {
    this.#refused.add(session);
    session.state.setUser(this.defaultUser, false);
  }

  readonly refuses: Users["refuses"] = (connection) => {
    const { loopbackOnly, isUnprotected } = this.#server.node.identity;
    if (loopbackOnly || isUnprotected === true || !this.isOpen) return false;
    const { remote } = connection;
    if (isLoopback(remote.slice(0, remote.lastIndexOf(":")))) return false;
    // The stored rules of the default user may have a password.
    const error = this.#isLoaded ? `DENIED ${PROTECTED_MODE}` : USERS_NOT_LOADED;
    connection.write(Buffer.from(`-${error}\r\n`));
    connection.end();
    return true;
  };

  readonly delaysSetup: Users["delaysSetup"] = (session, entry, args) =>
    !this.#isLoaded && this.#setupGate.delays(session, entry, args);

  onClosed(session: Session): void {
    this.#setupGate.release(session);
  }

  onReset(session: Session): void {
    this.assignInitialUser(session);
  }

  /**
   * Authenticates a session. The reply to a wrong password is delayed, and the delay grows with
   * each failure.
   */
  logIn(
    session: Session,
    args: Args,
    userAt: number,
    reply: ReplyWriter,
    welcome: (reply: ReplyWriter) => void,
  ): void {
    const { clock, scheduler } = this.#server;
    const name = userAt === 0 ? DEFAULT_USER : argumentText(args, userAt);
    if (!this.canAuthenticate(name)) {
      failUncheckedLogin(session, reply);
      return;
    }
    const password = args.bytesAt(userAt + 1);
    const user = this.#verifyPassword(name, password);
    if (user === null) this.noteDenial(session, { reason: "auth", object: "AUTH", username: name });
    // Some clients continue after their first login has failed. Later, as in Redis, a failed login
    // leaves the connection's user unchanged.
    const isFirst = session.order.issued === 1 && session.state.user === this.defaultUser;
    if (user === null && name !== DEFAULT_USER && isFirst) this.#refuse(session);
    const { remote } = session.connection;
    const login = { remote, user: name, password, isCorrect: user !== null };
    const verdict = this.logins.recordAttempt(login, clock.monotonicMs());
    if (verdict === "refuse") {
      session.state.causes?.set(session.order.last, { kind: "tooManyLogins" });
      reply.error(TOO_MANY_LOGINS);
      session.isEnding = true;
    } else if (user !== null) {
      session.logIn(user);
      welcome(reply);
    } else {
      invariant(verdict !== null, "the reply to a wrong password is delayed");
      const respond = deferReply(session);
      // The stored rules of the default user may accept this password.
      const isKnown = this.#isLoaded;
      scheduler.after(verdict.delayMs, () => {
        verdict.release();
        respond((late) =>
          isKnown ? late.error(WRONG_PASSWORD) : failUncheckedLogin(session, late),
        );
      });
    }
  }

  #verifyPassword(name: string, password: Uint8Array): AclUser | null {
    const user = this.find(name);
    if (user?.isOn === true && user.needsNoPassword) return user;
    // Hash the password for unknown users too, so that timing does not reveal which users exist.
    const accepts = (user ?? this.defaultUser).accepts(password);
    return user !== undefined && accepts ? user : null;
  }

  resetStats(): void {
    this.log.resetStats();
  }

  /**
   * Changes the default user's password on this node. Authenticated sessions stay authenticated. An
   * empty password authenticates all sessions.
   */
  setPassword(password: string): void {
    this.#server.options.password = password;
    this.onSystemData(new Set());
  }

  permissionErrorFor(user: AclUser, args: Args, isNested = false): string | null {
    const entry = this.#server.findCommand(args);
    if (entry === undefined) return `ERR Command '${args.text(0)}' not found`;
    if (args.count < entry.argumentsMin || args.count > entry.argumentsMax) {
      return wrongArity(entry.name);
    }
    return user.isUnlimited ? null : (aclDenialOf(user, entry, args, isNested)?.error ?? null);
  }

  checkInScript(user: AclUser, args: Args): AclDenial["reason"] | null {
    if (this.permissionErrorFor(user, args, true) === null) return null;
    const entry = this.#server.findCommand(args);
    const rejection = entry === undefined ? null : aclDenialOf(user, entry, args, true);
    if (rejection === null) return "command";
    const { reason, object } = rejection;
    const denial = { reason, object, username: user.name, context: "lua", client: "" } as const;
    this.log.add(denial, this.#server.clock.wallMs());
    return reason;
  }

  noteKeyDenial(session: Session, keys: string): void {
    this.noteDenial(session, { reason: "key", object: keys, username: session.state.user.name });
  }

  /** Records a denial in ACL LOG. */
  noteDenial(
    session: Session,
    denial: Omit<Denial, "context" | "client">,
    isInMulti = false,
  ): void {
    const context = isInMulti ? "multi" : "toplevel";
    const client = clientLine(session);
    this.log.add({ ...denial, context, client }, this.#server.clock.wallMs());
  }

  /** Rejects the session's further commands with an error that the node is shutting down. */
  rejectForShutdown(session: Session): void {
    const { state } = session;
    this.#stopped.add(session);
    const user = this.#withRules(state.user.name, []);
    user.unavailableError = NODE_STOPPING;
    state.setUser(user, state.authenticated);
  }

  /**
   * Creates or changes a user on all nodes. Resolves when the change is durable and applied
   * locally.
   *
   * @throws DbError `BAD_RULE`, with the error reply, if a rule is invalid. Nothing is changed
   *   then. It can also throw the errors of `SystemData.update`.
   */
  setUser(
    name: string,
    rules: readonly string[],
    precondition: Precondition | null = null,
  ): Promise<void> {
    return this.#storeUser(name, rules, false, precondition);
  }

  async configure(configuration: UserConfiguration): Promise<void> {
    const { systemData } = this.#server;
    this.isConfiguring = true;
    this.#isLoaded = false;
    this.#users.clear();
    this.#users.set(DEFAULT_USER, this.#buildUser(DEFAULT_USER, null));
    await new Promise<void>((resolve) => {
      if (systemData.isLoaded) resolve();
      else this.#onLoaded = resolve;
    });
    await storeUsers(
      this.#server,
      configuration,
      (name, rules) =>
        rules === null ? this.removeUser(name) : this.#storeUser(name, ["reset", ...rules], true),
      () => this.#storeNewPassword(),
    );
    this.isConfiguring = false;
    this.onSystemData(new Set(systemData.entries(PREFIX).map(([name]) => name)));
  }

  /**
   * Replaces a stored password of the default user, and enables that user. The hash is stored,
   * because the other nodes may still have a `requirepass` that must not become valid again.
   */
  async #storeNewPassword(): Promise<void> {
    const { systemData, options, access } = this.#server;
    const user = this.#buildUser(DEFAULT_USER, systemData.get(PREFIX + DEFAULT_USER));
    if (user.isOn ? user.hasNodePassword : isDefaultDefined(this.#server)) return;
    const password = Buffer.from(options.password).toString("latin1");
    await this.#storeUser(DEFAULT_USER, ["on", "resetpass", `>${password}`], true);
    await access?.announce("users");
    this.#server.report("warn", "new requirepass stored for all nodes", {});
    if (user.isOn) return;
    this.#server.report("warn", "disabled default user enabled, because requirepass has changed", {
      remedy: "to disable it again, run ACL SETUSER default off",
    });
  }

  /** @param isConfigured If true, `nopass` does not remove the password of `requirepass`. */
  async #storeUser(
    name: string,
    rules: readonly string[],
    isConfigured: boolean,
    precondition: Precondition | null = null,
  ): Promise<void> {
    let removesPassword = false;
    await this.#change(name, precondition, (present) => {
      const user = this.#buildUser(name, present);
      const wasOn = user.isOn;
      for (const rule of rules) {
        const error = user.apply(rule);
        if (error === null) continue;
        const text = `ERR Error in ACL SETUSER modifier '${redactedRule(rule)}': ${error}`;
        throw new DbError("BAD_RULE", text);
      }
      if (isConfigured && name === DEFAULT_USER && user.needsNoPassword)
        this.#applyNodePassword(user);
      removesPassword = !isConfigured && name === DEFAULT_USER && user.isOn && user.needsNoPassword;
      if (removesPassword && this.#needsPassword())
        throw new DbError("BAD_RULE", `ERR ${MUST_HAVE_PASSWORD}`);
      const isNew = present === null && name !== DEFAULT_USER;
      if (isNew || (wasOn && !user.isOn))
        user.incarnation = randomHex(this.#server.random, INCARNATION_BYTES);
      const login = user.hasNodePassword ? [NODE_PASSWORD] : [];
      const text = JSON.stringify([
        INCARNATION_PREFIX + user.incarnation,
        ...user.toRules(),
        ...login,
      ]);
      if (text.length > limits.userRulesBytesMax)
        throw new DbError("BAD_RULE", "ERR too many ACL rules for one user");
      return text;
    });
    if (removesPassword) this.setPassword("");
  }

  /** Replaces a user's record. With a precondition, the change must also leave an administrator. */
  #change(
    name: string,
    precondition: Precondition | null,
    compute: (present: string | null) => string | null,
  ): Promise<void> {
    const { systemData } = this.#server;
    if (precondition === null) return systemData.update(PREFIX + name, compute);
    return systemData.update(PREFIX + name, async (present) => {
      const before = this.#buildUser(name, present);
      const exists = present !== null || name === DEFAULT_USER;
      if (!precondition(name, exists ? before.version : null))
        throw new DbError("REFUSED", USER_CHANGED);
      const text = compute(present);
      const after = this.#buildUser(name, text);
      // An administrator who never had a password logs in with a certificate.
      const remains = after.isAdministrator && (after.hasCredential || !before.hasCredential);
      if (before.isAdministrator && !remains) await this.#relyOnOtherAdministrator(name);
      return text;
    });
  }

  /**
   * Marks the record of another administrator, so that a concurrent change of it starts over.
   * Two administrators who remove each other therefore cannot both succeed.
   */
  async #relyOnOtherAdministrator(leaving: string): Promise<void> {
    const { systemData, random } = this.#server;
    const canLogIn = (user: AclUser): boolean => user.isAdministrator && user.hasCredential;
    for (const { name } of this.users.filter((user) => user.name !== leaving && canLogIn(user))) {
      let isMarked = false;
      await systemData.update(PREFIX + name, (text) => {
        isMarked = canLogIn(this.#buildUser(name, text));
        if (!isMarked) return text;
        const rules = text === null ? INITIAL_RULES : (JSON.parse(text) as string[]);
        const mark = MARK_PREFIX + randomHex(random, INCARNATION_BYTES);
        return JSON.stringify([...rules.filter((rule) => !rule.startsWith(MARK_PREFIX)), mark]);
      });
      if (isMarked) return;
    }
    throw new DbError("REFUSED", LAST_ADMINISTRATOR);
  }

  /** Whether this node or another member has a non-loopback address, and protected mode is on. */
  #needsPassword(): boolean {
    const { node } = this.#server;
    if (node.identity.isUnprotected === true) return false;
    if (!node.identity.loopbackOnly) return true;
    return node.report.nodes().some(({ isSelf, host }) => !isSelf && !isLoopback(host));
  }

  /** Deletes a user on all nodes. Returns false if the user does not exist. */
  async removeUser(name: string, precondition: Precondition | null = null): Promise<boolean> {
    let existed = false;
    // Go through the log even if the user is unknown here, because this node may be lagging.
    await this.#change(name, precondition, (present) => {
      existed = present !== null;
      return null;
    });
    return existed;
  }

  /** Removes users in order, and returns how many of them existed. */
  async removeUsers(names: readonly string[], precondition: Precondition | null): Promise<number> {
    let removed = 0;
    const remove = async (name: string): Promise<void> => {
      if (await this.removeUser(name, precondition)) removed++;
    };
    await runChangeSteps(names.map((name) => () => [remove(name)]));
    return removed;
  }

  /**
   * Called when the system data or the node's password has changed. The sessions of the affected
   * users get their new permissions, or are closed.
   */
  onSystemData(changed: ReadonlySet<string>): void {
    const { systemData, options } = this.#server;
    if (this.isConfiguring) {
      if (systemData.isLoaded) this.#onLoaded?.();
      return;
    }
    const names = new Set<string>();
    for (const name of changed) if (name.startsWith(PREFIX)) names.add(name.slice(PREFIX.length));
    const wereLoaded = this.#isLoaded;
    if (wereLoaded !== systemData.isLoaded || this.#password !== options.password) {
      names.add(DEFAULT_USER);
    }
    if (names.size === 0) return;
    this.#isLoaded = systemData.isLoaded;
    this.#password = options.password;
    for (const name of names) this.#reloadUser(name);
    if (names.has(DEFAULT_USER)) this.#warnIfPasswordIgnored();
    for (const session of [...this.#server.sessions.values()]) {
      const { state } = session;
      if (state.user === this.owner || (wereLoaded && !names.has(state.user.name))) continue;
      if (wereLoaded) this.#updateUser(session);
      else this.#reassignUser(session);
      if (this.#stopped.has(session)) this.rejectForShutdown(session);
      else if (this.#isLoaded) this.#setupGate.release(session);
    }
  }

  #updateUser(session: Session): void {
    const { state } = session;
    const user = this.#users.get(state.user.name);
    const isGone = user === undefined || user.incarnation !== userOf(session).incarnation;
    if (isGone || (state.authenticated && !user.isOn)) this.#disconnect(session);
    else state.setUser(user, state.authenticated || (this.isOpen && !this.#refused.has(session)));
    for (const part of this.#server.parts.all) part.onPermissionsChanged?.(session);
  }

  /**
   * Reassigns the user of a session that connected before the users were loaded. An earlier
   * authentication stays valid only if the default user's credentials are unchanged.
   */
  #reassignUser(session: Session): void {
    const user = userOf(session);
    const { authenticated } = session.state;
    this.assignInitialUser(session);
    if (user.needsNoPassword || !authenticated || session.state.authenticated) return;
    if (user.loginDigest === this.defaultUser.loginDigest) session.logIn(this.defaultUser);
    else this.#disconnect(session);
  }

  /**
   * Closes a session whose user was deleted or disabled. A session that is waiting for a deferred
   * reply, such as the one that deleted its own user, gets that reply first.
   */
  #disconnect(session: Session): void {
    session.state.setUser(this.defaultUser, false);
    if (session.holds.deferred && !session.holds.blocked) session.isEnding = true;
    else session.destroy();
  }

  /** Reloads a user from the system data. */
  #reloadUser(name: string): void {
    const rules = this.#server.systemData.get(PREFIX + name);
    if (rules === null && name !== DEFAULT_USER) this.#users.delete(name);
    else this.#users.set(name, this.#buildUser(name, rules));
  }

  /**
   * Builds a user from its stored rules, which are null if there are none. Unknown rules from a
   * newer release are ignored.
   */
  #buildUser(name: string, text: string | null): AclUser {
    const rules = text === null ? [] : (JSON.parse(text) as string[]);
    if (name !== DEFAULT_USER) return this.#withRules(name, rules);
    if (text === null)
      rules.push("on", "nopass", ...(this.#isLoaded ? ALL_PERMISSIONS : STARTUP_PERMISSIONS));
    const user = this.#withRules(name, rules);
    // A stored `nopass` must not disable the passwords of other nodes.
    if (user.needsNoPassword || rules.includes(NODE_PASSWORD)) this.#applyNodePassword(user);
    if (!this.#isLoaded) user.unavailableError = USERS_NOT_LOADED;
    return user;
  }

  #applyNodePassword(user: AclUser): void {
    const { password } = this.#server.options;
    user.apply("resetpass");
    user.apply(password === "" ? "nopass" : `>${Buffer.from(password).toString("latin1")}`);
    user.hasNodePassword = true;
  }

  /** Warns the operator if `requirepass` is set but has no effect. */
  #warnIfPasswordIgnored(): void {
    const { password } = this.#server.options;
    const { isOn, hasNodePassword } = this.defaultUser;
    const isIgnored =
      isOn &&
      !hasNodePassword &&
      password !== "" &&
      !this.defaultUser.accepts(Buffer.from(password));
    if (isIgnored && !this.#isPasswordIgnored) {
      this.#server.report(
        "warn",
        "requirepass has no effect: the default user has an ACL password",
        {
          remedy: "change the password with ACL SETUSER, or restart with another requirepass",
        },
      );
    }
    this.#isPasswordIgnored = isIgnored;
  }

  #withRules(name: string, rules: readonly string[]): AclUser {
    const user = new AclUser(name, this.#server.commands);
    for (const rule of rules) {
      if (rule.startsWith(INCARNATION_PREFIX))
        user.incarnation = rule.slice(INCARNATION_PREFIX.length);
      else user.apply(rule, true);
    }
    return user;
  }
}
