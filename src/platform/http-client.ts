// The injectable interface for requests to an object storage service.

/** A request with its whole body. */
export interface HttpRequest {
  readonly method: string;
  readonly url: URL;
  /** The names are in lowercase. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

/** A complete reply. */
export interface HttpReply {
  readonly status: number;
  /** The names are in lowercase. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly body: Buffer;
}

/** Neither retries requests nor follows redirects. */
export interface HttpClient {
  /**
   * The caller may reuse the body as soon as the promise has settled.
   *
   * @throws DbError `S3_UNAVAILABLE` without a complete reply, `S3_REFUSED` for an oversized one.
   */
  send(request: HttpRequest): Promise<HttpReply>;
}
