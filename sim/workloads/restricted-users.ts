// Changes the keys that a user may access, or disables the user, while it has a connection to every
// node. Once the change is acknowledged, no node may run a command that the user has lost.
import { type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { allSucceeded, outcomeOf, type WorkloadClient } from "./client.ts";
import { printReply } from "./version-history.ts";
import type { Workload } from "./workload.ts";

type Command = readonly string[];

const PASSWORD = "password";
const DENIED = "denied";
/** Each further wrong password doubles the delay of its reply. */
const WRONG_PASSWORDS_MAX = 3;
/** A command that is denied, or a transaction or script that contains one. */
const PERMISSION_ERROR = /^NOPERM|^ERR ACL failure|^EXECABORT.*(NOPERM|permission)/;

/** A user that one client uses at a time. It may access only `key`, and never gets a key back. */
interface User {
  readonly name: string;
  key: string;
}

/** The ways to use a key. The last reply shows whether the access was allowed. */
const ACCESSES: readonly ((key: string, member: string) => readonly Command[])[] = [
  (key, member) => [["SADD", key, member]],
  (key) => [["SCARD", key]],
  (key, member) => [["MULTI"], ["SADD", key, member], ["EXEC"]],
  (key, member) => [["EVAL", "return redis.call('SADD', KEYS[1], ARGV[1])", "1", key, member]],
  (key, member) => [["EVAL", "return redis.call('SADD', ARGV[1], ARGV[2])", "0", key, member]],
  (key) => [["WATCH", key]],
];

export class RestrictedUserWorkload implements Workload {
  readonly name = "restricted users";
  readonly rule: InvariantName = "acknowledged users and scripts hold on every node";
  readonly expectedErrors: readonly RegExp[] = [
    PERMISSION_ERROR,
    /^(NOAUTH|WRONGPASS|ERR DISCARD without) /,
  ];
  /** The users that no client is using. One whose change is indeterminate never returns. */
  readonly #free: User[] = [];
  readonly #revokedKeys: string[] = [];
  readonly #findings: Finding[] = [];
  #checked = 0;
  #names = 0;
  #wrongPasswords = 0;

  prepare(client: WorkloadClient): Promise<void> {
    return client.awaitAllServers();
  }

  async step(client: WorkloadClient): Promise<number> {
    const user = this.#free.pop() ?? (await this.#createUser(client));
    if (user === null) return 1;
    const all = await client.connectToAll();
    const loggedIn = await Promise.all(all.map((each) => this.#logIn(each, user)));
    const sessions = all.filter((_, at) => loggedIn[at]);
    await this.#revoke(client, user, sessions);
    for (const each of all) each.disconnect();
    return 4 + 5 * sessions.length;
  }

  /** Checks that no denied write was applied, including those that got no reply. */
  async readAll(client: WorkloadClient): Promise<void> {
    for (const key of this.#revokedKeys) {
      const { replies } = await client.sendUntilOk(["SISMEMBER", key, DENIED]);
      this.#expect(textOf(replies![0]) === "0", "a denied write was applied", key);
    }
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#checked, findings: this.#findings, undecided: [] }];
  }

  #newKey(): string {
    return `restricted:${++this.#names}`;
  }

  async #createUser(client: WorkloadClient): Promise<User | null> {
    const user = { name: `restricted${++this.#names}`, key: this.#newKey() };
    const rules = ["on", `>${PASSWORD}`, `~${user.key}`, "+@all", "-@admin"];
    return allSucceeded(await client.send(["ACL", "SETUSER", user.name, ...rules])) ? user : null;
  }

  async #logIn(session: WorkloadClient, { name }: User): Promise<boolean> {
    const { random } = session;
    if (this.#wrongPasswords < WRONG_PASSWORDS_MAX && random.chance(0.05)) {
      this.#wrongPasswords++;
      const reply = (await session.send(["AUTH", name, "wrong"])).replies?.[0];
      this.#expect(outcomeOf(reply) !== "ok", "a wrong password was accepted", name);
    }
    const auth = ["AUTH", name, PASSWORD];
    const login = random.pick([auth, ["HELLO", "2", ...auth], ["HELLO", "3", ...auth]]);
    const startMs = session.nowMs();
    const { replies } = await session.send(login, ["ACL", "WHOAMI"]);
    if (replies === null) return false;
    const text = `${name} on ${session.server?.host}: ${printReply(replies[1])}`;
    // A node without a quorum checks passwords against its last known users.
    if (!session.hadFaultWithin(session.nowMs() - startMs))
      this.#expect(textOf(replies[1]) === name, "a login failed", text);
    return outcomeOf(replies[0]) === "ok";
  }

  async #revoke(
    admin: WorkloadClient,
    user: User,
    sessions: readonly WorkloadClient[],
  ): Promise<void> {
    const { random } = admin;
    const revoked = user.key;
    // Some sessions queue a write now, and execute it after the change.
    const areQueued = await Promise.all(
      sessions.map(
        async (each) =>
          random.chance(0.3) && allSucceeded(await each.send(["MULTI"], ["SADD", revoked, DENIED])),
      ),
    );
    const isRemoved = random.chance(0.2);
    user.key = this.#newKey();
    const removal = random.chance(0.5) ? ["DELUSER", user.name] : ["SETUSER", user.name, "off"];
    const change = isRemoved ? removal : ["SETUSER", user.name, "resetkeys", `~${user.key}`];
    if (!allSucceeded(await admin.send(["ACL", ...change]))) return;
    this.#revokedKeys.push(revoked);
    const probes = sessions.map(async (session, at) => {
      // A session whose queued command failed is still in its transaction.
      const reset = areQueued[at]! ? [] : [["DISCARD"]];
      const denied = areQueued[at]! ? [["EXEC"]] : random.pick(ACCESSES)(revoked, DENIED);
      const reply = (await session.send(...reset, ...denied)).replies?.at(-1);
      const text = `${denied.flat().join(" ")} on ${session.server?.host}: ${printReply(reply)}`;
      const isUsed = outcomeOf(reply) === "ok" && !isDenial(reply!);
      this.#expect(!isUsed, "a revoked permission was used", text);
      if (!isRemoved) await this.#useGranted(session, user.key);
    });
    await Promise.all(probes);
    if (!isRemoved) this.#free.push(user);
  }

  /** Uses the user's new key, and then returns to the default user. */
  async #useGranted(session: WorkloadClient, key: string): Promise<void> {
    const access = session.random.pick(ACCESSES)(key, "allowed");
    const { replies } = await session.send(...access, ["RESET"], ["ACL", "WHOAMI"]);
    if (replies === null) return;
    const shown = replies.map(printReply).join(", ");
    const text = `${access.flat().join(" ")} on ${session.server?.host}: ${shown}`;
    this.#expect(!isDenial(replies[access.length - 1]!), "a granted permission is missing", text);
    const user = replies.at(-1)!;
    this.#expect(user.kind === "error" || textOf(user) === "default", "RESET kept the user", text);
  }

  #expect(holds: boolean, rule: string, text: string): void {
    this.#checked++;
    if (!holds) this.#findings.push({ rule, text });
  }
}

function isDenial(reply: ReplyValue): boolean {
  if (reply.kind === "array") return reply.items.some(isDenial);
  return reply.kind === "error" && PERMISSION_ERROR.test(reply.text);
}
