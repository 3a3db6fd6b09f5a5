// Provides AWS credentials: the keys in the environment, or temporary ones that STS issues for a
// web identity token. There is no other source, and instance metadata is never queried.
import { readFile } from "node:fs/promises";
import { DbError } from "../base/errors.ts";
import type { Clock } from "../platform/clock.ts";
import type { HttpClient } from "../platform/http-client.ts";
import { type Environment, stsUrlOf } from "./address.ts";
import { serviceErrorOf, unavailableError } from "./replies.ts";
import { textOf } from "./xml.ts";

/** The keys that sign a request. */
export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

/** The platform services for obtaining and using credentials. */
export interface CredentialHost {
  readonly http: HttpClient;
  readonly clock: Clock;
  readonly warn: (text: string) => void;
}

/** A source of credentials. */
export interface CredentialSource {
  /** @throws DbError `S3_DENIED`, `S3_UNAVAILABLE`, `BAD_CONFIG`. */
  get(): Promise<Credentials>;
  /** Discards credentials that S3 has rejected as expired. Returns whether there can be others. */
  discard(): boolean;
}

/** After a failed renewal, the old credentials are used for this long before the next attempt. */
const RENEWAL_PAUSE_MS = 10_000;

/** Chooses the source. Keys take precedence, as in the AWS SDKs. @throws DbError `BAD_CONFIG`. */
export function credentialSourceOf(
  environment: Environment,
  host: CredentialHost,
): CredentialSource {
  const read = (name: string): string => environment[name]?.trim() ?? "";
  const [accessKeyId, secretAccessKey] = [read("AWS_ACCESS_KEY_ID"), read("AWS_SECRET_ACCESS_KEY")];
  const [tokenFile, role] = [read("AWS_WEB_IDENTITY_TOKEN_FILE"), read("AWS_ROLE_ARN")];
  if (accessKeyId !== "" && secretAccessKey !== "") {
    const sessionToken = read("AWS_SESSION_TOKEN");
    if (/[^!-~]/.test(accessKeyId + sessionToken)) {
      const text = "AWS_ACCESS_KEY_ID and AWS_SESSION_TOKEN must be visible ASCII characters";
      throw new DbError("BAD_CONFIG", text);
    }
    const credentials = { accessKeyId, secretAccessKey, sessionToken };
    return { get: () => Promise.resolve(credentials), discard: () => false };
  }
  if (accessKeyId + secretAccessKey === "" && tokenFile !== "" && role !== "") {
    const session = read("AWS_ROLE_SESSION_NAME") || "kvorum-backup";
    return new WebIdentity({
      url: new URL(stsUrlOf(environment)),
      tokenFile,
      role,
      session,
      ...host,
    });
  }
  throw new DbError(
    "BAD_CONFIG",
    "S3 credentials are missing: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or both " +
      "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN",
  );
}

interface WebIdentityOptions extends CredentialHost {
  readonly url: URL;
  readonly tokenFile: string;
  readonly role: string;
  readonly session: string;
}

/** Renews temporary credentials when half of their lifetime has passed. */
class WebIdentity implements CredentialSource {
  readonly #options: WebIdentityOptions;
  #credentials: Credentials | null = null;
  #renewAtMs = 0;
  #expiresAtMs = 0;
  #renewal: Promise<Credentials> | null = null;

  constructor(options: WebIdentityOptions) {
    this.#options = options;
  }

  async get(): Promise<Credentials> {
    if (this.#credentials !== null && this.#options.clock.wallMs() < this.#renewAtMs)
      return this.#credentials;
    return (this.#renewal ??= this.#renew().finally(() => (this.#renewal = null)));
  }

  discard(): boolean {
    this.#credentials = null;
    return true;
  }

  async #renew(): Promise<Credentials> {
    try {
      return (this.#credentials = await this.#assumeRole());
    } catch (error) {
      const isValid = this.#options.clock.wallMs() < this.#expiresAtMs;
      if (!(error instanceof DbError) || this.#credentials === null || !isValid) throw error;
      this.#options.warn(`the S3 credentials were not renewed, retrying later: ${error.message}`);
      this.#renewAtMs = Math.min(
        this.#expiresAtMs,
        this.#options.clock.wallMs() + RENEWAL_PAUSE_MS,
      );
      return this.#credentials;
    }
  }

  async #assumeRole(): Promise<Credentials> {
    const { url, tokenFile, role, session } = this.#options;
    // Kubernetes replaces the token regularly, so the file is read each time.
    const token = await readFile(tokenFile, "utf8").catch((error: unknown) => {
      const text = `cannot read AWS_WEB_IDENTITY_TOKEN_FILE ${tokenFile}`;
      throw new DbError("BAD_CONFIG", text, { file: tokenFile }, error);
    });
    const form = new URLSearchParams({
      Action: "AssumeRoleWithWebIdentity",
      Version: "2011-06-15",
      RoleArn: role,
      RoleSessionName: session,
      WebIdentityToken: token.trim(),
    });
    const headers = { "content-type": "application/x-www-form-urlencoded" };
    const body = Buffer.from(form.toString());
    const reply = await this.#options.http.send({ method: "POST", url, headers, body });
    const xml = reply.body.toString();
    const credentials = {
      accessKeyId: textOf(xml, "AccessKeyId"),
      secretAccessKey: textOf(xml, "SecretAccessKey"),
      sessionToken: textOf(xml, "SessionToken"),
    };
    const expiresAtMs = Date.parse(textOf(xml, "Expiration"));
    if (reply.status === 200 && expiresAtMs > 0 && Object.values(credentials).every(Boolean)) {
      this.#expiresAtMs = expiresAtMs;
      this.#renewAtMs = (this.#options.clock.wallMs() + expiresAtMs) / 2;
      return credentials;
    }
    const { text, isTransient } = serviceErrorOf(reply);
    const what = `STS at ${url.origin} issued no credentials for ${role} (${text})`;
    throw isTransient ? unavailableError(what) : new DbError("S3_DENIED", what);
  }
}
