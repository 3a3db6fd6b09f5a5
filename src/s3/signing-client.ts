// Adds a digest of the body and an AWS Signature Version 4 to each request.
import { createHash } from "node:crypto";
import { AwsV4Signer } from "aws4fetch";
import type { HttpReply, HttpRequest } from "../platform/http-client.ts";
import { type Environment, regionOf } from "./address.ts";
import { type CredentialHost, type CredentialSource, credentialSourceOf } from "./credentials.ts";
import type { AuthenticatedClient } from "./host.ts";

export class SigningClient implements AuthenticatedClient {
  readonly #host: CredentialHost;
  readonly #region: string;
  readonly #credentials: CredentialSource;
  readonly #signingKeys = new Map<string, ArrayBuffer>();

  /** @throws DbError `BAD_CONFIG`. */
  constructor(environment: Environment, host: CredentialHost) {
    this.#host = host;
    this.#region = regionOf(environment);
    this.#credentials = credentialSourceOf(environment, host);
  }

  async send({ method, url, headers, body }: HttpRequest): Promise<HttpReply> {
    // The server verifies this digest, and the signature covers it.
    const digest = body && { "content-md5": createHash("md5").update(body).digest("base64") };
    const signer = new AwsV4Signer({
      ...(await this.#credentials.get()),
      method,
      url: url.href,
      headers: { ...headers, ...digest },
      service: "s3",
      region: this.#region,
      cache: this.#signingKeys,
    });
    const signed = await signer.sign();
    // Keys of earlier days and credentials are never used again.
    if (this.#signingKeys.size > 1) this.#signingKeys.clear();
    return this.#host.http.send({ method, url, headers: Object.fromEntries(signed.headers), body });
  }

  discardCredentials(): boolean {
    return this.#credentials.discard();
  }
}
