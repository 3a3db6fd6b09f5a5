// Session tokens that every node can verify locally, so that a load balancer can send each request
// to any node. The private key never leaves its node's memory. The Raft log has only the public
// key, so a backup cannot be used to forge tokens.
import {
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  verify,
} from "node:crypto";
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { RespServer } from "../server/core/resp-server.ts";

/** The lifetime of a session token. */
const TOKEN_MS = 12 * 60 * 60 * 1000;
/** The lifetime of a token for a request to other nodes. It allows for clock skew. */
const SHORT_LIVED_MS = 60_000;
/** How long a key is used for signing. */
const KEY_ROTATION_MS = TOKEN_MS;
/**
 * The prefix of public keys, by key ID, in the system data (cluster-wide metadata that Raft
 * replicates). Each key is stored with the latest expiration of a token that it may have signed.
 */
const PUBLIC_KEY_PREFIX = "login-key:";
const KEY_ID_BYTES = 6;
/** The system data prefix of revoked tokens, with one record per user. */
const REVOKED_PREFIX = "ended-logins:";
// COMPAT(data 0.1.0)
/** The prefix under which the first release stored each revoked token with its expiration. */
const LEGACY_REVOKED_PREFIX = "ended-login:";
/** The length of the signature prefix that identifies a token. */
const SIGNATURE_PREFIX_LENGTH = 24;

/**
 * The result of a successful authentication, with what is needed to check that it is still valid.
 */
export interface AuthProof {
  readonly user: string;
  /**
   * The digest of the user's credentials at the time of authentication. It changes with the
   * password.
   */
  readonly loginDigest: string | undefined;
  readonly untilMs: number;
  /** The prefix of the token's signature, or empty for authentication by password. */
  readonly signature: string;
}

interface PublicKey {
  readonly key: string;
  readonly untilMs: number;
}

interface RevokedTokens {
  /**
   * All of the user's tokens that expire at or before this time count as revoked. This covers the
   * tokens that were dropped from `tokens` to keep it within `revokedLoginsMax`.
   */
  readonly untilMs: number;
  readonly tokens: readonly (readonly [signature: string, untilMs: number])[];
}

/** A decoded {@link RevokedTokens} record, for fast lookups. */
interface CachedRevocations {
  readonly text: string;
  readonly untilMs: number;
  readonly signatures: ReadonlySet<string>;
}

interface SigningKey {
  readonly id: string;
  readonly privateKey: KeyObject;
  readonly publicKey: KeyObject;
  readonly createdMs: number;
  /** Whether the public key has been replicated, so that other nodes can verify its tokens. */
  isPublished: boolean;
}

/** Issues, verifies and revokes session tokens of the form `USER.EXPIRATION.KEY_ID.SIGNATURE`. */
export class LoginTokens {
  readonly #server: RespServer;
  #currentKey: SigningKey | null = null;
  /**
   * The key publication in progress for short-lived tokens. A dashboard page requests several of
   * these tokens concurrently.
   */
  #publishing: Promise<void> | null = null;
  /** The decoded revocation record of each user. */
  readonly #revocations = new Map<string, CachedRevocations>();

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Issues a session token for a user whose password has just been verified. */
  async issue(user: string): Promise<string> {
    const own = this.#signingKey();
    if (!own.isPublished) await this.#publish(own);
    return this.#sign(own, user, TOKEN_MS);
  }

  /**
   * Issues a short-lived token for one request to other nodes. It waits only briefly for the public
   * key to be replicated, and not at all without a leader. Until that succeeds, the other nodes
   * reject the token.
   */
  async issueShortLived(user: string): Promise<string> {
    const own = this.#signingKey();
    const { node, scheduler } = this.#server;
    if (!own.isPublished && node.report.allShardsHaveLeaders()) {
      this.#publishing ??= this.#publish(own).finally(() => (this.#publishing = null));
      const shared = this.#publishing;
      await new Promise<void>((resolve, reject) => {
        const timer = scheduler.after(limits.httpNodeReplyMs / 2, resolve);
        shared.finally(() => timer.cancel()).then(resolve, reject);
      });
    }
    return this.#sign(own, user, SHORT_LIVED_MS, this.#server.level.supports("nodeTokens"));
  }

  #sign(
    { id, privateKey: key }: SigningKey,
    user: string,
    lifetimeMs: number,
    isForNodes = false,
  ): string {
    const untilMs = this.#server.clock.wallMs() + lifetimeMs;
    const name = Buffer.from(user, "latin1").toString("base64url");
    const signature = sign(null, this.#payloadOf(user, untilMs, isForNodes), key).toString(
      "base64url",
    );
    return `${name}.${untilMs.toString(36)}.${id}.${signature}`;
  }

  /**
   * Verifies a token. Returns null if it is invalid, expired or revoked, or if its user was deleted
   * or disabled or has a different password.
   */
  read(token: string): AuthProof | null {
    const [name = "", revoke = "", id = "", signature = ""] = token.split(".");
    const user = Buffer.from(name, "base64url").toString("latin1");
    const untilMs = Number.parseInt(revoke, 36);
    const key = this.#findKey(id);
    if (key === null || Number.isNaN(untilMs)) return null;
    const bytes = Buffer.from(signature, "base64url");
    const isSigned = (isForNodes: boolean): boolean =>
      verify(null, this.#payloadOf(user, untilMs, isForNodes), key, bytes);
    if (!isSigned(false) && !isSigned(true)) return null;
    const loginDigest = this.#server.users.find(user)?.loginDigest;
    // Many texts decode to the same bytes, so revocation must use the canonical encoding.
    const prefix = bytes.toString("base64url").slice(0, SIGNATURE_PREFIX_LENGTH);
    const proof = { user, loginDigest, untilMs, signature: prefix };
    return this.isValid(proof) ? proof : null;
  }

  /** Whether an earlier authentication is still valid. */
  isValid({ user, loginDigest, untilMs, signature }: AuthProof): boolean {
    const { clock, users } = this.#server;
    const account = users.find(user);
    if (account?.isOn !== true || account.loginDigest !== loginDigest) return false;
    if (signature === "") return true;
    return clock.wallMs() < untilMs && !this.#isRevoked(user, untilMs, signature);
  }

  /** Revokes a token on all nodes. */
  async revoke(token: string): Promise<void> {
    const proof = this.read(token);
    if (proof === null) return;
    const { systemData, clock } = this.#server;
    await systemData.update(REVOKED_PREFIX + proof.user, (present) => {
      const { untilMs, tokens } = decode(present);
      const unexpired = tokens.filter(([, endMs]) => endMs > clock.wallMs());
      const all = [...unexpired, [proof.signature, proof.untilMs] as const];
      all.sort(([, left], [, right]) => left - right);
      const dropped = all.splice(0, all.length - limits.revokedLoginsMax).at(-1);
      const revoked: RevokedTokens = { untilMs: dropped?.[1] ?? untilMs, tokens: all };
      return JSON.stringify(revoked);
    });
    await this.#server.access?.announce("users");
  }

  #isRevoked(user: string, untilMs: number, signature: string): boolean {
    const text = this.#server.systemData.get(REVOKED_PREFIX + user);
    if (text === null) {
      this.#revocations.delete(user);
      return false;
    }
    let read = this.#revocations.get(user);
    // Cache the decoded record, because many logouts make it long and every request checks it.
    if (read?.text !== text) {
      const revoked = decode(text);
      const signatures = new Set(revoked.tokens.map(([each]) => each));
      read = { text, untilMs: revoked.untilMs, signatures };
      this.#revocations.set(user, read);
    }
    return untilMs <= read.untilMs || read.signatures.has(signature);
  }

  /**
   * Returns the bytes to sign. They change if the password changes or the user is re-created.
   *
   * @param isForNodes Whether no client gets the token. It then holds whatever `requirepass` is.
   */
  #payloadOf(user: string, untilMs: number, isForNodes: boolean): Buffer {
    const account = this.#server.users.find(user);
    const loginDigest = isForNodes ? account?.sharedLoginDigest : account?.loginDigest;
    return Buffer.from(JSON.stringify([user, untilMs, loginDigest]));
  }

  #signingKey(): SigningKey {
    const createdMs = this.#server.clock.wallMs();
    if (this.#currentKey !== null && createdMs < this.#currentKey.createdMs + KEY_ROTATION_MS)
      return this.#currentKey;
    const { publicKey, privateKey } = generateKeyPairSync("ed25519");
    const id = randomBytes(KEY_ID_BYTES).toString("hex");
    this.#currentKey = { id, privateKey, publicKey, createdMs, isPublished: false };
    return this.#currentKey;
  }

  /** Returns the public key with an ID, or null if it is unknown or all its tokens have expired. */
  #findKey(id: string): KeyObject | null {
    if (id === this.#currentKey?.id) return this.#currentKey.publicKey;
    const { systemData, clock } = this.#server;
    const known = systemData.get(PUBLIC_KEY_PREFIX + id);
    if (known === null) return null;
    const { key, untilMs } = JSON.parse(known) as PublicKey;
    if (untilMs < clock.wallMs()) return null;
    return createPublicKey({ key: Buffer.from(key, "base64"), format: "der", type: "spki" });
  }

  /**
   * Replicates the public key to all nodes, and deletes expired records. Without a leader this
   * fails, and tokens are valid on this node only. Logins must still work then, because that is
   * when operators most need to inspect the node.
   */
  async #publish(own: SigningKey): Promise<void> {
    const { systemData, report } = this.#server;
    const key = own.publicKey.export({ format: "der", type: "spki" }).toString("base64");
    const value: PublicKey = { key, untilMs: own.createdMs + KEY_ROTATION_MS + TOKEN_MS };
    try {
      await systemData.set(PUBLIC_KEY_PREFIX + own.id, JSON.stringify(value));
      own.isPublished = true;
      await Promise.all(this.#expiredNames().map((name) => systemData.set(name, null)));
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      report("warn", "HTTP logins are valid on this node only", { error: error.message });
    }
  }

  /** Returns the names of the expired key and revocation records in the system data. */
  #expiredNames(): string[] {
    const { systemData, clock } = this.#server;
    const ends = (prefix: string, endOf: (text: string) => number): string[] =>
      systemData
        .entries(prefix)
        .filter(([, text]) => endOf(text) < clock.wallMs())
        .map(([name]) => name);
    return [
      ...ends(PUBLIC_KEY_PREFIX, (text) => (JSON.parse(text) as PublicKey).untilMs),
      ...ends(REVOKED_PREFIX, (text) => decode(text).tokens.at(-1)?.[1] ?? 0),
      ...ends(LEGACY_REVOKED_PREFIX, Number),
    ];
  }
}

function decode(text: string | null): RevokedTokens {
  return text === null ? { untilMs: 0, tokens: [] } : (JSON.parse(text) as RevokedTokens);
}
