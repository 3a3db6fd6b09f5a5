// The operations on whole objects below one prefix of a bucket. Multipart uploads are in
// `object-upload.ts`.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { HttpReply } from "../platform/http-client.ts";
import { type BucketAddress, bucketAddressOf, type Environment } from "./address.ts";
import { ignoredVariantsOf } from "./aws-hosts.ts";
import type { S3Host } from "./host.ts";
import { isRejection, NOT_IMPLEMENTED } from "./replies.ts";
import { RetriedRequests, type WriteGuard } from "./retried-requests.ts";
import { choiceOf, encryptionHeadersOf } from "./settings.ts";
import { elementsOf, textOf } from "./xml.ts";

const MARK_BYTES = 12;

type Condition = "if-none-match" | "if-match";
/** Ceph sends ETags in quotes, but accepts them in the condition of a write only without. */
type ConditionForm = "standard" | "unquoted" | "omitted";

/** A multipart upload that has been neither completed nor aborted. */
export interface OpenUpload {
  readonly name: string;
  readonly id: string;
}

/** Its methods throw the errors of `RetriedRequests.send`. Names are relative to the prefix. */
export class Bucket {
  readonly address: BucketAddress;
  readonly requests: RetriedRequests;
  /** Reports a problem that does not stop the work. */
  readonly warn: (text: string) => void;
  readonly host: S3Host;
  /** Whether an object must never be replaced. */
  readonly isWriteOnce: boolean;
  /** Headers for each request that starts an object. */
  readonly encryptionHeaders: Readonly<Record<string, string>>;
  /** For each header, the forms that the server may accept. The first success leaves only one. */
  readonly #forms: Record<Condition, readonly ConditionForm[]> = {
    "if-none-match": ["standard", "omitted"],
    "if-match": ["standard", "unquoted", "omitted"],
  };

  /** @throws DbError `BAD_CONFIG`. */
  constructor(url: string, environment: Environment, host: S3Host) {
    this.address = bucketAddressOf(url, environment);
    this.requests = new RetriedRequests(this.address, host);
    this.warn = host.warn;
    this.host = host;
    this.isWriteOnce = choiceOf(environment, "KVORUM_S3_WRITE_ONCE", ["true", "false"]) === "true";
    this.encryptionHeaders = encryptionHeadersOf(environment);
    for (const text of ignoredVariantsOf(this.address.region, environment)) host.warn(text);
  }

  /** Returns a random text that no other writer uses. */
  newMark(): string {
    const bytes = Buffer.alloc(MARK_BYTES);
    this.host.random.fill(bytes);
    return bytes.toString("hex");
  }

  /** Returns the header that requires an ETag or, for null, that the object does not exist. */
  conditionHeaders(
    expected: string | null,
    form: ConditionForm = this.#forms[conditionFor(expected)][0]!,
  ): Record<string, string> {
    if (form === "omitted") return {};
    const value = expected ?? "*";
    return { [conditionFor(expected)]: form === "unquoted" ? unquoted(value) : value };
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
    if (!this.isWriteOnce) {
      const headers = this.encryptionHeaders;
      await this.requests.send({ method: "PUT", name, headers, body, guard });
    } else if ((await this.putIf(name, body, null, guard)) === null) throw this.conflictError(name);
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
    const condition = conditionFor(expected);
    const forms = this.#forms[condition];
    const isProtected = async (): Promise<boolean> =>
      this.isWriteOnce && (await this.get(name)) !== null;
    const request = {
      method: "PUT",
      name,
      body,
      guard,
      accepted: [404, 412],
      isProtected,
    } as const;
    for (const form of forms) {
      const headers = { ...this.encryptionHeaders, ...this.conditionHeaders(expected, form) };
      const reply = await this.requests.send({ ...request, headers }).catch((error: unknown) => {
        if (form === forms.at(-1) || !isUnsupported(error)) throw error;
        return null;
      });
      const isStored = reply !== null && reply.status < 300;
      const present = isStored ? reply : await this.get(name);
      // An earlier attempt may have succeeded although its reply was lost.
      if (present !== null && (isStored || present.body.equals(body))) {
        if (reply !== null) this.#forms[condition] = [form];
        return etagOf(present);
      }
      // Only the rejection of a true condition justifies the next form. An ETag never returns, but
      // an object that is absent now may have existed a moment ago.
      const wasTrue =
        expected === null
          ? present === null && reply === null
          : present !== null && unquoted(etagOf(present)) === unquoted(expected);
      if (!wasTrue) return null;
    }
    const text = `the server of ${this.address.location} rejects a valid If-Match header`;
    throw new DbError("S3_REFUSED", text);
  }

  /** Returns the error for an object that is not as this writer expects it. */
  conflictError(name: string): DbError {
    const text = `another process has written or deleted ${this.address.location}/${name}`;
    return new DbError("BACKUP_BUSY", text);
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
    const headers = this.conditionHeaders(expected);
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
  return headers["etag"] ?? "";
}

function conditionFor(expected: string | null): Condition {
  return expected === null ? "if-none-match" : "if-match";
}

function unquoted(etag: string): string {
  return etag.replaceAll('"', "");
}

/** Whether an error may mean that the server does not know a header. */
function isUnsupported(error: unknown): boolean {
  return isRejection(error) && [400, NOT_IMPLEMENTED].includes(Number(error.facts["status"]));
}
