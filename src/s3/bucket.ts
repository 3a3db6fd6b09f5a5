// The operations on whole objects below one prefix of a bucket. Multipart uploads are in
// `object-upload.ts`.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { type BucketAddress, bucketAddressOf, type Environment } from "./address.ts";
import { credentialSourceOf } from "./credentials.ts";
import { type HttpReply, NOT_IMPLEMENTED } from "./http-exchange.ts";
import { SignedRequests, type WriteGuard } from "./signed-requests.ts";
import { elementsOf, textOf } from "./xml.ts";

/** A multipart upload that has been neither completed nor aborted. */
export interface OpenUpload {
  readonly name: string;
  readonly id: string;
}

/** Its methods throw the errors of `SignedRequests.send`. Names are relative to the prefix. */
export class Bucket {
  readonly address: BucketAddress;
  readonly requests: SignedRequests;
  /** Reports a problem that does not stop the work. */
  readonly warn: (text: string) => void;
  #acceptsConditions = true;

  /** @throws DbError `BAD_CONFIG`. */
  constructor(url: string, environment: Environment, warn: (text: string) => void) {
    this.address = bucketAddressOf(url, environment);
    this.requests = new SignedRequests(this.address, credentialSourceOf(environment, warn));
    this.warn = warn;
  }

  /** Returns the size of each object in a directory by name. Subdirectories have the size 0. */
  async list(directory: string): Promise<Map<string, number>> {
    const prefix = this.address.prefix + (directory && `${directory}/`);
    const sizes = new Map<string, number>();
    const query = { "list-type": "2", prefix, delimiter: "/", "max-keys": `${limits.s3PageKeys}` };
    const markers = { "continuation-token": "NextContinuationToken" };
    for await (const page of this.#pages("ListBucketResult", query, markers)) {
      for (const each of elementsOf(page, "Contents")) {
        sizes.set(textOf(each, "Key").slice(prefix.length), Number(textOf(each, "Size")));
      }
      for (const each of elementsOf(page, "CommonPrefixes")) {
        sizes.set(textOf(each, "Prefix").slice(prefix.length).replace(/\/$/, ""), 0);
      }
    }
    // Web consoles create an empty object with the name of the directory itself.
    sizes.delete("");
    return sizes;
  }

  /** Returns the unfinished multipart uploads below the prefix. */
  async openUploads(): Promise<OpenUpload[]> {
    const { prefix } = this.address;
    const uploads: OpenUpload[] = [];
    const query = { uploads: "", prefix, "max-uploads": `${limits.s3PageKeys}` };
    const markers = { "key-marker": "NextKeyMarker", "upload-id-marker": "NextUploadIdMarker" };
    for await (const page of this.#pages("ListMultipartUploadsResult", query, markers)) {
      for (const each of elementsOf(page, "Upload")) {
        const [key, id] = [textOf(each, "Key"), textOf(each, "UploadId")];
        if (key.startsWith(prefix)) uploads.push({ name: key.slice(prefix.length), id });
      }
    }
    return uploads;
  }

  /** Deletes the parts of an upload, unless it no longer exists. */
  async abort({ name, id }: OpenUpload): Promise<void> {
    await this.requests.send({ method: "DELETE", name, query: { uploadId: id }, accepted: [404] });
  }

  /** Reads a small object. Returns null if it does not exist. */
  async get(name: string): Promise<HttpReply | null> {
    const reply = await this.requests.send({ method: "GET", name, accepted: [404] });
    return reply.status === 404 ? null : reply;
  }

  async put(name: string, body: Uint8Array, guard?: WriteGuard): Promise<void> {
    await this.requests.send({ method: "PUT", name, body, guard });
  }

  /**
   * Writes an object only if it has the ETag `expected`, or does not exist if that is null. A
   * server without conditional writes always writes it.
   *
   * @returns The new ETag, or null if the condition was not met.
   */
  async putIf(
    name: string,
    body: Uint8Array,
    expected: string | null,
    guard?: WriteGuard,
  ): Promise<string | null> {
    const request = { method: "PUT", name, body, guard } as const;
    if (!this.#acceptsConditions) return etagOf(await this.requests.send(request));
    const headers = expected === null ? { "if-none-match": "*" } : { "if-match": expected };
    const accepted = [404, 412, NOT_IMPLEMENTED];
    const reply = await this.requests.send({ ...request, headers, accepted });
    if (!accepted.includes(reply.status)) return etagOf(reply);
    if (reply.status === NOT_IMPLEMENTED) {
      this.#acceptsConditions = false;
      return this.putIf(name, body, expected, guard);
    }
    // An earlier attempt may have succeeded although its reply was lost.
    const present = await this.get(name);
    return present?.body.equals(body) === true ? etagOf(present) : null;
  }

  async remove(name: string, guard?: WriteGuard): Promise<void> {
    await this.requests.send({ method: "DELETE", name, accepted: [404], guard });
  }

  /**
   * Deletes an object only if it has the ETag `expected`, unless the server ignores the condition.
   *
   * @returns False if the condition was not met, or if the server rejects conditional deletions.
   */
  async removeIf(name: string, expected: string, guard: WriteGuard): Promise<boolean> {
    const headers = { "if-match": expected };
    const accepted = [400, 404, 412, NOT_IMPLEMENTED];
    const reply = await this.requests.send({ method: "DELETE", name, headers, accepted, guard });
    return !accepted.includes(reply.status);
  }

  /** @param markers By query parameter, the element of a page that has its next value. */
  async *#pages(
    element: string,
    first: Readonly<Record<string, string>>,
    markers: Readonly<Record<string, string>>,
  ): AsyncGenerator<string> {
    for (let query = first; ;) {
      const { body } = await this.requests.send({ method: "GET", name: null, query, element });
      const page = body.toString();
      yield page;
      if (textOf(page, "IsTruncated") !== "true") return;
      const next = Object.entries(markers).map(([key, name]) => [key, textOf(page, name)] as const);
      if (next.every(([key, value]) => value === "" || value === query[key])) {
        const text = `the server's listing of ${this.address.location} does not advance`;
        throw new DbError("S3_REFUSED", text);
      }
      query = { ...first, ...Object.fromEntries(next) };
    }
  }
}

/** Returns the ETag of a reply, which identifies the version of an object or part. */
export function etagOf({ headers }: HttpReply): string {
  return headers.etag ?? "";
}
