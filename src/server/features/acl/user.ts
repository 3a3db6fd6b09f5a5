// An ACL user with its credentials and permissions. It is built from rules, and is not modified
// once it is in use.
import { hash as digestOf, timingSafeEqual } from "node:crypto";
import { invariant } from "../../../base/invariant.ts";
import type { CommandTable } from "../../../commands/table.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import { type CommandLine, SANITIZE_PAYLOAD, type SessionUser } from "../../core/users.ts";
import type { Session } from "../../core/session.ts";
import { KeyAccess, Selector } from "./selector.ts";
import type { Random } from "../../../platform/random.ts";

const HASH = /^[0-9a-f]{64}$/;
const BAD_HASH =
  "The password hash must be exactly 64 characters and contain only lowercase hexadecimal " +
  "characters";
const NO_SUCH_PASSWORD = "The password you are trying to remove from the user does not exist";

/** Returns the SHA-256 of a password in hexadecimal. A string is interpreted as latin1. */
export function hashPassword(password: string | Uint8Array): string {
  const bytes = typeof password === "string" ? Buffer.from(password, "latin1") : password;
  return digestOf("sha256", bytes, "hex");
}

/** Returns a rule for use in an error message, with any password redacted. */
export function redactedRule(rule: string): string {
  const secretAt = rule.search(/[<>#!]/);
  return secretAt < 0 ? rule : `${rule.slice(0, secretAt + 1)}...`;
}

/** Joins selectors that span several arguments, such as `(+get` and `~a*)`. */
export function joinSelectors(words: readonly string[]): string[] {
  const rules: string[] = [];
  for (const word of words) {
    const last = rules.at(-1);
    if (last?.startsWith("(") === true && !last.endsWith(")")) rules.push(`${rules.pop()} ${word}`);
    else rules.push(word);
  }
  return rules;
}

/** Returns the ACL user of a session. */
export function userOf({ state: { user } }: Session): AclUser {
  invariant(user instanceof AclUser, "a session is assigned a user when it is accepted");
  return user;
}

/**
 * An ACL user, built by applying `ACL SETUSER` rules. A selector in parentheses counts as one rule.
 */
export class AclUser implements SessionUser {
  readonly name: string;
  isOn = false;
  unavailableError: string | null = null;
  /**
   * A random ID that is generated when the user is created and whenever it is disabled. A user that
   * is recreated or re-enabled under the same name is therefore a different identity. Empty for a
   * default user that was never disabled.
   */
  incarnation = "";
  /** Whether any password is accepted (`nopass`). */
  needsNoPassword = false;
  /** Whether the user authenticates with each node's `requirepass` instead of an ACL password. */
  hasNodePassword = false;
  readonly #passwords = new Set<string>();
  /** The `sanitize-payload` flag. It is only displayed, because RESTORE validates all payloads. */
  #sanitizeFlag: string = SANITIZE_PAYLOAD;
  readonly #commands: CommandTable<CommandEntry>;
  /** The root selector, followed by any additional selectors. */
  #selectors: Selector[];

  constructor(name: string, commands: CommandTable<CommandEntry>) {
    this.name = name;
    this.#commands = commands;
    this.#selectors = [new Selector(commands)];
  }

  get selectors(): readonly Selector[] {
    return this.#selectors;
  }

  /** The hashes of the user's passwords. */
  get passwords(): readonly string[] {
    return [...this.#passwords];
  }

  get isUnlimited(): boolean {
    return this.#selectors.some((selector) => selector.isUnlimited);
  }

  mayReadAll({ entry, args }: CommandLine): boolean {
    return this.#selectors.some(
      (selector) => selector.mayRun(entry, args) && selector.mayUseAll(KeyAccess.read),
    );
  }

  mayUsePrefixes(prefixes: readonly string[], by: CommandLine, writes: boolean): boolean {
    const needed = writes ? [KeyAccess.read, KeyAccess.write] : [KeyAccess.read];
    return this.#selectors.some(
      (selector) =>
        selector.mayRun(by.entry, by.args) &&
        needed.every((access) => prefixes.every((prefix) => selector.mayUsePrefix(access, prefix))),
    );
  }

  mayRead(key: Uint8Array, by?: CommandLine): boolean {
    return this.#selectors.some(
      (selector) =>
        (by === undefined || selector.mayRun(by.entry, by.args)) &&
        selector.mayUse(KeyAccess.read, key, 0, key.length),
    );
  }

  maySee(key: Uint8Array): boolean {
    return this.#selectors.some((selector) => selector.mayUse(KeyAccess.none, key, 0, key.length));
  }

  mayAccessChannel(channel: string, isPattern: boolean): boolean {
    return this.#selectors.some((selector) => selector.mayAccessChannel(channel, isPattern));
  }

  /**
   * Whether the user is enabled and the password is correct. The comparison takes constant time.
   */
  accepts(password: Uint8Array): boolean {
    const given = Buffer.from(hashPassword(password));
    let matches = this.needsNoPassword;
    for (const hash of this.#passwords) {
      if (timingSafeEqual(given, Buffer.from(hash))) matches = true;
    }
    return this.isOn && matches;
  }

  /** Changes with everything that a rule can change. */
  get version(): string {
    return hashPassword([this.incarnation, ...this.toRules()].join(" ")).slice(0, 32);
  }

  /** Whether the user has a password, or needs none. */
  get hasCredential(): boolean {
    return this.needsNoPassword || this.#passwords.size > 0;
  }

  /** Whether the user is enabled, and can grant any permission. */
  get isAdministrator(): boolean {
    return this.isOn && this.selectorsFor("acl|setuser").length > 0;
  }

  /** Returns the selectors that allow all of these commands, whatever their arguments. */
  selectorsFor(...names: readonly string[]): Selector[] {
    return this.#selectors.filter((selector) =>
      names.every((name) => selector.mayRun(this.#commands.byName(name)!, argsOf([name]))),
    );
  }

  get sharedLoginDigest(): string {
    return this.hasNodePassword ? this.incarnation : this.loginDigest;
  }

  get loginDigest(): string {
    const { incarnation, isOn, needsNoPassword } = this;
    return JSON.stringify([incarnation, isOn, needsNoPassword, this.passwords]);
  }

  /**
   * Applies a rule. Returns an error message if the rule is invalid, and otherwise null.
   *
   * @param isStored Whether the rule comes from storage. Invalid rules inside a selector are then
   *   ignored, and the rest of the selector applies.
   */
  apply(rule: string, isStored = false): string | null {
    switch (rule.toLowerCase()) {
      case "":
        return null;
      case SANITIZE_PAYLOAD:
      case "skip-sanitize-payload":
        this.#sanitizeFlag = rule.toLowerCase();
        return null;
      case "on":
      case "off":
        this.isOn = rule.toLowerCase() === "on";
        return null;
      case "nopass":
      case "resetpass":
        this.needsNoPassword = rule.toLowerCase() === "nopass";
        this.hasNodePassword = false;
        this.#passwords.clear();
        return null;
      case "clearselectors":
        this.#selectors.length = 1;
        return null;
      case "reset":
        this.isOn = false;
        this.needsNoPassword = false;
        this.hasNodePassword = false;
        this.#sanitizeFlag = SANITIZE_PAYLOAD;
        this.#passwords.clear();
        this.#selectors = [new Selector(this.#commands)];
        return null;
      default:
    }
    if (">#<!".includes(rule[0]!)) return this.#changePasswords(rule[0]!, rule.slice(1));
    if (rule.startsWith("(") && rule.endsWith(")")) {
      return this.#addSelector(rule.slice(1, -1), isStored);
    }
    return this.#selectors[0]!.apply(rule);
  }

  /** The flags as `ACL GETUSER` shows them. */
  get flags(): string[] {
    const login = this.needsNoPassword ? ["nopass"] : [];
    return [this.isOn ? "on" : "off", ...login, this.#sanitizeFlag];
  }

  /** Returns rules that recreate this user from an empty one. */
  toRules(): string[] {
    const passwords = this.passwords.map((hash) => `#${hash}`);
    const [own, ...more] = this.#selectors;
    const selectors = more.map((selector) => `(${selector.toRules().join(" ")})`);
    return [...this.flags, ...passwords, ...own!.toRules(), ...selectors];
  }

  #changePasswords(sign: string, text: string): string | null {
    const isPlain = sign === ">" || sign === "<";
    if (!isPlain && !HASH.test(text)) return BAD_HASH;
    const hash = isPlain ? hashPassword(text) : text;
    this.hasNodePassword = false;
    if (sign === ">" || sign === "#") {
      this.#passwords.add(hash);
      this.needsNoPassword = false;
      return null;
    }
    return this.#passwords.delete(hash) ? null : NO_SUCH_PASSWORD;
  }

  #addSelector(rules: string, isStored: boolean): string | null {
    const selector = new Selector(this.#commands);
    for (const rule of rules.split(" ")) {
      const error = rule === "" ? null : selector.apply(rule);
      if (error !== null && !isStored) return error;
    }
    this.#selectors.push(selector);
    return null;
  }
}

/** Returns unpredictable random bytes in hexadecimal, with two digits per byte. */
export function randomHex(random: Random, bytes: number): string {
  const buffer = Buffer.alloc(bytes);
  random.fill(buffer);
  return buffer.toString("hex");
}
