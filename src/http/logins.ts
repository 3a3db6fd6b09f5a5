// Authenticates HTTP requests by password (Basic), by session token (Bearer or cookie), by client
// certificate, or by a token of the Upstash protocol.
import { hash as digestOf } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import type { FastifyRequest } from "fastify";
import { LocalClient } from "../server/local-client.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { USERS_NOT_LOADED } from "../server/core/system-data.ts";
import { areUsersLoaded, DEFAULT_USER } from "../server/core/users.ts";
import type { RequestUser } from "./http-session-pool.ts";
import { LoginTokens, type AuthProof } from "./login-tokens.ts";
import { throwIfError, Problem } from "./problem.ts";

const INVALID_TOKEN = "the session token is invalid or has expired: log in again";

/**
 * Returns the user name in a connection's client certificate, or an empty string if there is none.
 */
export type CertificateNameOf = (socket: Socket) => string;

/** The hash of the last valid credential on a connection, and the result of verifying it. */
interface CachedCredential {
  readonly credential: string;
  readonly proof: AuthProof;
}

/** Authenticates requests on this node, and logs users in and out. */
export class Logins {
  readonly #server: RespServer;
  readonly #tokens: LoginTokens;
  /**
   * The cache is per connection, so that one client's login does not speed up the checks for
   * another client, which may be guessing passwords.
   */
  readonly #credentialCache = new WeakMap<Socket, CachedCredential>();
  readonly #cookie: RegExp;
  readonly #certificateNameOf: CertificateNameOf | null;
  /** The name includes the cluster ID, because all ports of a host share their cookies. */
  readonly cookieName: string;

  /** @param certificateNameOf Null if client certificates do not identify users. */
  constructor(server: RespServer, certificateNameOf: CertificateNameOf | null) {
    this.#server = server;
    this.#certificateNameOf = certificateNameOf;
    this.#tokens = new LoginTokens(server);
    this.cookieName = `kvorum-${server.node.identity.clusterId.slice(0, 8)}`;
    this.#cookie = new RegExp(`(?:^|;\\s*)${this.cookieName}=([\\w.-]+)`);
  }

  /**
   * Returns the user of a request, or null if it has no credential. The result is a promise only
   * if a password has to be checked.
   *
   * @throws Problem if the credential is invalid or has expired, or if a token arrives
   *   before this node has loaded its users.
   */
  userOf({
    headers,
    socket,
  }: Pick<FastifyRequest, "headers" | "socket">): RequestUser | Promise<RequestUser> {
    const refreshed = this.#server.access?.whenUsersRefreshed() ?? null;
    if (refreshed !== null) return refreshed.then(() => this.userOf({ headers, socket }));
    const { authorization, cookie = "" } = headers;
    const token = this.#cookie.exec(cookie)?.[1];
    const credential = authorization ?? token;
    if (credential === undefined) return this.#byCertificate(socket);
    const hash = digestOf("sha256", credential, "base64");
    const cached = this.#credentialCache.get(socket);
    if (cached?.credential === hash && this.#tokens.isValid(cached.proof)) return cached.proof.user;
    const remember = (proof: AuthProof): RequestUser => {
      this.#credentialCache.set(socket, { credential: hash, proof });
      return proof.user;
    };
    if (authorization !== undefined) return this.#byHeader(authorization, socket, remember);
    const proof = this.#readToken(credential);
    if (proof !== null) return remember(proof);
    const certified = this.#byCertificate(socket);
    if (certified === null) throw new Problem("NOAUTH", INVALID_TOKEN);
    return certified;
  }

  /**
   * Like {@link userOf}, but rejects an unauthenticated request if a password is required.
   * @throws Problem
   */
  requiredUserOf(
    request: Pick<FastifyRequest, "headers" | "socket">,
  ): RequestUser | Promise<RequestUser> {
    const user = this.userOf(request);
    return user instanceof Promise ? user.then((late) => this.#require(late)) : this.#require(user);
  }

  #require(user: RequestUser): RequestUser {
    if (user === null && !this.#server.users.isOpen) {
      throw new Problem(
        "NOAUTH",
        "authentication required: send an Authorization header (Basic or Bearer), or log in " +
          "with POST /v1/login",
      );
    }
    return user;
  }

  /**
   * Returns the user of a request of the Upstash protocol, whose bearer token is `USER:PASSWORD` or
   * the default user's password. The header is required even if no password is set, and no other
   * credential counts. A browser never adds this header by itself, so another site cannot use it.
   *
   * @throws Problem
   */
  async upstashUserOf({
    headers,
    socket,
  }: Pick<FastifyRequest, "headers" | "socket">): Promise<RequestUser> {
    const match = /^bearer(?: +(.*))?$/i.exec(headers.authorization ?? "");
    if (match === null)
      throw new Problem("NOAUTH", "authentication required: send Authorization: Bearer TOKEN");
    await this.#server.access?.whenUsersRefreshed();
    const token = match[1] ?? "";
    // The prefix keeps the other endpoints from accepting this token from the cache.
    const credential = `upstash ${digestOf("sha256", token, "base64")}`;
    const cached = this.#credentialCache.get(socket);
    if (cached?.credential === credential && this.#tokens.isValid(cached.proof))
      return cached.proof.user;
    const proof = await this.#byUpstashToken(token, remoteOf(socket));
    this.#credentialCache.set(socket, { credential, proof });
    return proof.user;
  }

  /** @param token Has one character per byte, as do internal user names. */
  async #byUpstashToken(token: string, remote: string): Promise<AuthProof> {
    const { users } = this.#server;
    const bytes = Buffer.from(token, "latin1");
    const colon = token.indexOf(":");
    // Without a password, the default user would accept the wrong token of any user.
    if (colon > 0 && (users.isOpen || users.find(token.slice(0, colon)) !== undefined)) {
      try {
        return await this.#prove(token.slice(0, colon), bytes.subarray(colon + 1), remote);
      } catch (error) {
        // The default user's password may start with a user's name and a colon. It is compared
        // only after the throttled attempt, and a wrong token counts as one failure.
        const isWrong = Problem.of(error)?.code === "WRONGPASS";
        if (!isWrong || users.isOpen || !users.defaultUser.accepts(bytes)) throw error;
      }
    }
    return this.#prove(DEFAULT_USER, bytes, remote);
  }

  #byCertificate(socket: Socket): RequestUser {
    if (this.#certificateNameOf === null) return null;
    const name = internalUserName(this.#certificateNameOf(socket));
    if (this.#server.users.find(name)?.isOn === true) return name;
    if (name === "") return null;
    if (!areUsersLoaded(this.#server)) throw Problem.ofReply(USERS_NOT_LOADED);
    throw new Problem("NOAUTH", "the client certificate names no enabled user: send a password");
  }

  #readToken(token: string): AuthProof | null {
    if (!areUsersLoaded(this.#server)) throw Problem.ofReply(USERS_NOT_LOADED);
    return this.#tokens.read(token);
  }

  /**
   * Checks a password, and resolves with a session token that is valid on all nodes.
   * @throws Problem
   */
  async logIn(name: string, password: string, remote: string): Promise<string> {
    const user = internalUserName(name);
    await this.#checkPassword(user, password, remote);
    return this.#tokens.issue(user);
  }

  /**
   * Issues a token with which this node queries other nodes on behalf of an authenticated user. The
   * user's own credential is not forwarded: a password must stay on this node, and a certificate
   * cannot be forwarded.
   */
  issueNodeToken(user: string): Promise<string> {
    return this.#tokens.issueShortLived(user);
  }

  /** Revokes the session tokens of a request, if it has any, on all nodes. */
  async logOut(headers: IncomingHttpHeaders): Promise<void> {
    const cookie = this.#cookie.exec(headers.cookie ?? "")?.[1];
    const bearer = /^bearer (.+)$/i.exec(headers.authorization ?? "")?.[1];
    for (const token of [cookie, bearer]) if (token !== undefined) await this.#tokens.revoke(token);
  }

  #byHeader(
    authorization: string,
    socket: Socket,
    remember: (proof: AuthProof) => RequestUser,
  ): RequestUser | Promise<RequestUser> {
    const [, scheme, value] = /^(\w+) +(\S+)$/.exec(authorization) ?? [];
    if (value !== undefined && scheme!.toLowerCase() === "bearer") {
      const proof = this.#readToken(value);
      if (proof !== null) return remember(proof);
      throw new Problem("NOAUTH", INVALID_TOKEN);
    }
    if (value === undefined || scheme!.toLowerCase() !== "basic") {
      throw new Problem("NOAUTH", "the Authorization header must use the Basic or Bearer scheme");
    }
    return this.#byPassword(value, remoteOf(socket)).then(remember);
  }

  async #byPassword(value: string, remote: string): Promise<AuthProof> {
    const text = Buffer.from(value, "base64").toString("utf8");
    const colon = text.indexOf(":");
    if (colon < 0)
      throw new Problem("NOAUTH", "Basic authentication requires USER:PASSWORD in base64");
    const user = internalUserName(text.slice(0, colon) || "default");
    return this.#prove(user, text.slice(colon + 1), remote);
  }

  async #prove(user: string, password: string | Buffer, remote: string): Promise<AuthProof> {
    // Read the digest first, because the password may change during the check.
    const loginDigest = this.#server.users.find(user)?.loginDigest;
    await this.#checkPassword(user, password, remote);
    return { user, loginDigest, untilMs: Infinity, signature: "" };
  }

  /** Runs AUTH in a dedicated session, so that failures are throttled as for any other client. */
  async #checkPassword(user: string, password: string | Buffer, remote: string): Promise<void> {
    const client = new LocalClient(this.#server, { remote, user: null });
    try {
      throwIfError(await client.call("AUTH", Buffer.from(user, "latin1"), password));
    } finally {
      client.close();
    }
  }
}

/** Converts a user name to its internal form, which has one character per UTF-8 byte. */
export function internalUserName(text: string): string {
  return Buffer.from(text, "utf8").toString("latin1");
}

/** Converts a user name from its internal form back to Unicode text. */
export function displayUserName(user: string): string {
  return Buffer.from(user, "latin1").toString("utf8");
}

/** Returns the remote address of a socket as `HOST:PORT`, the form that sessions use. */
export function remoteOf({ remoteAddress = "", remotePort = 0 }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}
