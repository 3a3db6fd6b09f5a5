// One S3 bucket in memory, with the deviations of real providers. It does not check signatures.
import { createHash } from "node:crypto";
import type { Clock } from "../../platform/clock.ts";
import type { HttpReply, HttpRequest } from "../../platform/http-client.ts";

type Headers = Record<string, string>;

/** Returns a reply in place of the usual one, or null. `exists` refers to the request's object. */
export type Quirk = (request: HttpRequest, exists: boolean) => HttpReply | null;

/** Returns a reply with an error document. */
export function rejection(status: number, code = "AccessDenied"): HttpReply {
  return { ...success(`<Error><Code>${code}</Code></Error>`), status };
}

/** Rejects every replacement and deletion of an object with this status. */
export function immutable(status: number): Quirk {
  return ({ method, url }, exists) => {
    const isChange = url.searchParams.has("uploadId")
      ? method === "POST"
      : method === "PUT" || method === "DELETE";
    return exists && isChange ? rejection(status) : null;
  };
}

function success(body = "", headers: Headers = {}): HttpReply {
  return { status: 200, headers, body: Buffer.from(body) };
}

/** The bucket's name is `bucket`, in the path or in the host name. */
export class MemoryS3 {
  readonly objects: Map<string, HttpReply> = new Map();
  readonly seen: HttpRequest[] = [];
  quirk: Quirk = () => null;
  ignoredHeaders: string[] = [];
  readonly #uploads = new Map<string, { parts: Buffer[]; metadata: Headers }>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  answer(request: HttpRequest): HttpReply {
    this.seen.push(request);
    const key = request.url.pathname.replace(/^\/(bucket\/?)?/, "");
    const reply = this.quirk(request, this.objects.has(key)) ?? this.#usual(request, key);
    return { ...reply, headers: { ...reply.headers, date: this.#date } };
  }

  get #date(): string {
    return new Date(this.#clock.wallMs()).toUTCString();
  }

  #usual(request: HttpRequest, key: string): HttpReply {
    const { method, url, headers, body } = request;
    if (key === "") return this.#list(url.searchParams);
    const object = this.objects.get(key);
    const [match, noneMatch] = ["if-match", "if-none-match"].map((name) =>
      this.ignoredHeaders.includes(name) ? undefined : headers[name]?.replaceAll('"', ""),
    );
    if ((noneMatch && object) || (match && `"${match}"` !== object?.headers["etag"])) {
      return rejection(412, "PreconditionFailed");
    }
    if (url.search !== "") return this.#multipart(request, key);
    if (method === "PUT") return success("", { etag: this.#store(key, Buffer.from(body!), {}) });
    if (method !== "DELETE") return object ?? rejection(404, "NoSuchKey");
    this.objects.delete(key);
    return success();
  }

  #multipart({ method, url, headers, body }: HttpRequest, key: string): HttpReply {
    const id = url.searchParams.get("uploadId");
    if (id === null) {
      const pairs = Object.entries(headers).filter(([name]) => name.startsWith("x-amz-meta-"));
      this.#uploads.set(`${this.seen.length}`, { parts: [], metadata: Object.fromEntries(pairs) });
      return success(`<UploadId>${this.seen.length}</UploadId>`);
    }
    const upload = this.#uploads.get(id);
    if (upload === undefined) return rejection(404, "NoSuchUpload");
    if (method === "PUT") {
      upload.parts[Number(url.searchParams.get("partNumber")) - 1] = Buffer.from(body!);
      return success();
    }
    this.#uploads.delete(id);
    if (method === "DELETE") return success();
    this.#store(key, Buffer.concat(upload.parts), upload.metadata);
    return success("<CompleteMultipartUploadResult></CompleteMultipartUploadResult>");
  }

  #store(key: string, body: Buffer, metadata: Headers): string {
    const etag = `"${createHash("md5").update(body).digest("hex")}"`;
    const headers = { ...metadata, etag, "last-modified": this.#date };
    this.objects.set(key, { status: 200, headers, body });
    return etag;
  }

  #list(query: URLSearchParams): HttpReply {
    if (query.has("uploads")) {
      return success("<ListMultipartUploadsResult></ListMultipartUploadsResult>");
    }
    const prefix = query.get("prefix")!;
    const items = [...this.objects].map(([key, { body }]) => {
      if (!key.startsWith(prefix)) return "";
      const slash = key.indexOf("/", prefix.length);
      return slash === -1
        ? `<Contents><Key>${key}</Key><Size>${body.length}</Size></Contents>`
        : `<CommonPrefixes><Prefix>${key.slice(0, slash + 1)}</Prefix></CommonPrefixes>`;
    });
    return success(`<ListBucketResult>${items.join("")}</ListBucketResult>`);
  }
}
