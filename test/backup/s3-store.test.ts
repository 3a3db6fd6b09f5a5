// Tests the S3 client and the bucket store against real servers, through a proxy that injects
// faults. Short limits stand in for long waits and large listings.
import { randomBytes } from "node:crypto";
import { readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { openBucket } from "../../src/bootstrap/open-bucket.ts";
import type { Bucket } from "../../src/s3/bucket.ts";
import { BucketStore } from "../../src/s3/bucket-store.ts";
import { partBytesFor } from "../../src/s3/object-upload.ts";
import { deployTool } from "../support/deploy-tools.ts";
import { Lab } from "../support/lab.ts";
import { BUCKET, s3Environment, startS3Server } from "../support/s3-servers.ts";
import { errorReply, S3Proxy } from "./s3-proxy.ts";

const MIB = 1024 * 1024;
const SHORT = { s3PartBytes: 5 * MIB, s3PageKeys: 3, s3LeaseMs: 3000 };
const SNAPSHOT = "shard-1/00000001-9.snap";
const DATA = randomBytes(11 * MIB);
const SOON = { timeout: 30_000, interval: 50 };
const lab = new Lab();
const programs = { weed: deployTool("weed"), rclone: deployTool("rclone") };
const endpoints = { weed: "", rclone: "" };
let proxy: S3Proxy;
let url: string;
let warnings: string[];

beforeAll(async () => {
  const starts = (["weed", "rclone"] as const).map(async (kind) => {
    if (programs[kind] === null) return;
    const start = (args: readonly string[]): unknown => lab.start(programs[kind]!, args);
    endpoints[kind] = await startS3Server(kind, lab.freshDirectory(kind), start);
  });
  await Promise.all(starts);
}, 120_000);
afterAll(() => lab.close());

function useServer(kind: "weed" | "rclone"): void {
  beforeEach(async () => {
    changeLimits(SHORT);
    proxy = await S3Proxy.start(endpoints[kind]);
    [url, warnings] = [`s3://${BUCKET}/a b+&é/${randomBytes(4).toString("hex")}`, []];
  });
  afterEach(() => {
    proxy[Symbol.dispose]();
    changeLimits({});
  });
}

function storeOf(variables: Record<string, string> = {}, spool = lab.directory): BucketStore {
  const environment = { ...s3Environment(proxy.endpoint), ...variables };
  const bucket = openBucket(url, environment, (it) => warnings.push(it));
  return new BucketStore(bucket, { cipher: null, spool });
}

function bucketOf(): Bucket {
  return openBucket(url, s3Environment(proxy.endpoint), (it) => warnings.push(it));
}

async function upload(store: BucketStore, bytes: Buffer): Promise<void> {
  const writer = await store.create(SNAPSHOT, bytes.length);
  try {
    await writer.append(bytes);
    await writer.sync();
  } finally {
    await writer.close();
  }
}

async function download(store: BucketStore, name = SNAPSHOT): Promise<Buffer> {
  const reader = (await store.open(name))!;
  const bytes = Buffer.alloc((await reader.size()) + 1);
  const length = await reader.read(bytes, 0, bytes.length, 0);
  await reader.close();
  return bytes.subarray(0, length);
}

const KINDS = (["weed", "rclone"] as const).filter((kind) => programs[kind] !== null);

describe.for(KINDS)("%s", (kind) => {
  useServer(kind);

  test("a multipart upload and a ranged download survive faults in each step", async () => {
    proxy.inject(/POST .*uploads=/, errorReply(500, "InternalError"));
    proxy.inject(/partNumber=2/, "cutRequest", errorReply(503, "SlowDown"), "dropReply");
    const cutShort = { status: 200, body: "  \n" };
    proxy.inject(/POST .*uploadId/, errorReply(200, "InternalError"), cutShort, "dropReply");
    proxy.inject(/GET .*snap/, "cutReply", errorReply(502, ""), "dropReply");
    const store = storeOf();
    await upload(store, DATA);
    expect((await download(store)).equals(DATA)).toBe(true);
    expect(proxy.injected).toBe(10);
    expect(proxy.matching(/partNumber=1/)).toHaveLength(1);
  });

  test("an error inside a 200 reply fails the upload, and its parts are removed", async () => {
    proxy.inject(/POST .*uploadId/, errorReply(200, "InvalidPart"));
    const store = storeOf();
    await expect(upload(store, DATA)).rejects.toMatchObject({ code: "S3_REFUSED" });
    expect(await store.open(SNAPSHOT)).toBeNull();
    expect(await bucketOf().openUploads()).toEqual([]);
  });

  test("a discarded upload is not mistaken for an older object of the same size", async () => {
    const store = storeOf();
    await upload(store, DATA);
    proxy.inject(/POST .*uploadId/, errorReply(404, "NoSuchUpload"));
    await expect(upload(store, DATA)).rejects.toThrow("has discarded the upload");
  });

  test("files are extended only where an interrupted upload leaves them intact", async () => {
    changeLimits({ ...SHORT, s3RetryMsMax: 0 });
    const store = storeOf();
    const lock = await store.lock();
    await upload(store, DATA.subarray(0, MIB));
    proxy.inject(/PUT .*snap/, "cutRequest");
    await expect(upload(store, DATA.subarray(0, MIB + 1))).rejects.toThrow("even after retries");
    const isIntact = async () =>
      (await store.open(SNAPSHOT)) !== null &&
      (await download(store)).equals(DATA.subarray(0, MIB));
    // rclone may delete the object only after the client has seen the failure.
    await expect.poll(isIntact, SOON).toBe(kind === "weed");
    expect(store.extendBytesMax > 0).toBe(kind === "weed");
    await lock.release();
  });

  test("lists all pages, and reads empty and missing objects", async () => {
    const store = storeOf();
    const names = Array.from({ length: 8 }, (_, at) => `file-${at}`);
    for (const name of names) await store.createEmpty(`moments/${name}`);
    proxy.inject(/continuation-token/, "cutReply", { status: 200, body: "<ListBucketResult>" });
    expect(await store.list("moments")).toEqual(names);
    expect(proxy.injected).toBe(2);
    expect([await store.list(""), await store.list("shard-1")]).toEqual([["moments"], []]);
    expect(await download(store, "moments/file-0")).toHaveLength(0);
    expect(await store.sizeOf("moments/other")).toBeNull();
  });

  test("a growing file is uploaded at each sync, and leaves nothing in the spool", async () => {
    const spool = lab.freshDirectory("spool");
    const store = storeOf({}, spool);
    const writer = await store.create(SNAPSHOT, null);
    await writer.append(DATA.subarray(0, 100));
    await writer.sync();
    await writer.append(DATA.subarray(100));
    expect(await download(store)).toEqual(DATA.subarray(0, 100));
    expect(readdirSync(spool)).toEqual([]);
    await writer.sync();
    await writer.close();
    expect((await download(store)).equals(DATA)).toBe(true);
  });

  test("a second writer is refused until the first has finished", async () => {
    const lock = await storeOf().lock();
    const unenforced = expect.stringContaining("does not enforce conditional writes");
    expect(warnings).toEqual(kind === "rclone" ? [unenforced] : []);
    await expect(storeOf().lock()).rejects.toMatchObject({ code: "BACKUP_BUSY" });
    await lock.release();
    await (await storeOf().lock()).release();
    expect(await storeOf().list("")).toEqual([]);
  });

  test("a writer that is cut off is replaced, and then changes nothing", async () => {
    changeLimits({ ...SHORT, s3RetryMsMax: 100, s3FirstRetryMsMax: 100 });
    using own = await S3Proxy.start(endpoints[kind]);
    const first = storeOf(s3Environment(own.endpoint));
    const firstLock = await first.lock();
    await first.createEmpty("kept");
    for (const at of [1, 2, 3, 4]) {
      await (
        await first.create(`shard-1/0000000${at}-1.snap`, 0)
      ).append(DATA.subarray(0, 6 * MIB));
    }
    await (await first.create(`nested/${SNAPSHOT}`, 0)).append(DATA.subarray(0, 6 * MIB));
    own.faultOf = () => errorReply(503, "ServiceUnavailable");
    const lock = await storeOf().lock();
    own.faultOf = () => null;
    await expect(first.remove("kept")).rejects.toMatchObject({ code: "BACKUP_BUSY" });
    await firstLock.release();
    expect((await storeOf().list("")).toSorted()).toEqual([".writer", "kept"]);
    // The new writer has removed the abandoned uploads, except that of another backup.
    expect(await bucketOf().openUploads()).toMatchObject([{ name: `nested/${SNAPSHOT}` }]);
    await lock.release();
  });

  test("wrong keys and a missing bucket fail without a retry", async () => {
    const wrong = storeOf({ AWS_SECRET_ACCESS_KEY: "wrong" });
    await expect(wrong.readWhole("a")).rejects.toMatchObject({ code: "S3_DENIED" });
    expect(proxy.seen).toHaveLength(1);
    url = "s3://no-such-bucket/a";
    await expect(storeOf().readWhole("a")).rejects.toMatchObject({ code: "S3_NO_BUCKET" });
  });
});

describe.skipIf(programs.weed === null)("conditions and retries", () => {
  useServer("weed");

  test("only one of several simultaneous writers gets the lease", async () => {
    const results = await Promise.allSettled([1, 2, 3, 4].map(() => storeOf().lock()));
    const locks = results.flatMap((it) => (it.status === "fulfilled" ? [it.value] : []));
    expect(locks).toHaveLength(1);
    await locks[0]!.release();
  });

  test("a repeated release does not delete the lease of the next writer", async () => {
    changeLimits({});
    const lock = await storeOf().lock();
    proxy.inject(/DELETE/, { ...errorReply(503, "SlowDown"), headers: { "retry-after": "2" } });
    const released = lock.release();
    await vi.waitFor(() => expect(proxy.injected).toBe(1), SOON);
    await bucketOf().put(".writer", Buffer.from("the next writer\n1\n"));
    await released;
    expect(await storeOf().list("")).toEqual([".writer"]);
    expect(proxy.matching(/DELETE .*writer/)[0]!.headers).toHaveProperty("if-match");
  });

  test("a writer whose host was suspended checks its lease before it writes", async () => {
    changeLimits({});
    const store = storeOf();
    const lock = await store.lock();
    await bucketOf().put(".writer", Buffer.from("the next writer\n1\n"));
    const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 30_000);
    const written = store.createEmpty("late").finally(() => clock.mockRestore());
    await expect(written).rejects.toMatchObject({ code: "BACKUP_BUSY" });
    await lock.release();
  });

  test("a conditional write tells its own lost reply from the work of another writer", async () => {
    const [store, name] = [storeOf(), "moments/00000001.json"];
    proxy.inject(/PUT/, "dropReply");
    await store.replace(name, Buffer.from("1"), true);
    proxy.inject(/PUT/, "dropReply");
    await store.replace(name, Buffer.from("2"), false);
    const busy = { code: "BACKUP_BUSY" };
    await expect(storeOf().replace(name, Buffer.from("3"), true)).rejects.toMatchObject(busy);
    await bucketOf().put(name, Buffer.from("4"));
    await expect(store.replace(name, Buffer.from("5"), false)).rejects.toMatchObject(busy);
    expect(String(await download(store, name))).toBe("4");
  });

  test("a server that rejects conditions is used without them", async () => {
    proxy.faultOf = ({ headers }) =>
      (headers["if-none-match"] ?? headers["if-match"]) ? errorReply(501, "NotImplemented") : null;
    await (await storeOf().lock()).release();
    expect(warnings).toEqual([expect.stringContaining("does not enforce conditional writes")]);
  });

  test("the writer reuses a long listing, and keeps it up to date", async () => {
    const store = storeOf();
    const lock = await store.lock();
    for (const name of "abcd") await store.createEmpty(`moments/${name}`);
    await store.list("moments");
    await store.remove("moments/a");
    await store.replace("moments/e", Buffer.from("e"), true);
    expect(await store.list("moments")).toEqual(["b", "c", "d", "e"]);
    expect(proxy.matching(/prefix=.*moments/)).toHaveLength(2);
    await lock.release();
  });

  test("a silent server times out, throttling is obeyed, and retries end", async () => {
    changeLimits({ s3IdleMsMax: 500, s3RetryMsMax: 300, s3FirstRetryMsMax: 30_000 });
    const store = storeOf();
    proxy.inject(/GET/, "hang", { ...errorReply(429, "Slow"), headers: { "retry-after": "1" } });
    expect(await store.list("")).toEqual([]);
    expect(proxy.seen[2]!.atMs - proxy.seen[1]!.atMs).toBeGreaterThan(990);
    proxy.faultOf = () => errorReply(503, "SlowDown");
    await expect(store.list("")).rejects.toMatchObject({ code: "S3_UNAVAILABLE" });
  });

  test("explains a wrong region, an endless listing and an oversized reply", async () => {
    const moved = errorReply(301, "PermanentRedirect");
    proxy.inject(/GET/, { ...moved, headers: { "x-amz-bucket-region": "eu-west-1" } });
    await expect(storeOf().list("")).rejects.toThrow("set AWS_REGION to eu-west-1");
    const body = "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
    proxy.inject(/GET/, { status: 200, body });
    await expect(storeOf().list("")).rejects.toThrow("does not advance");
    proxy.inject(/GET/, { status: 200, body: " ".repeat(17 * MIB) });
    await expect(storeOf().list("")).rejects.toThrow("more than 16 MiB");
  });

  test("a file of a terabyte needs at most 10,000 parts", () => {
    expect((2 ** 40 * 1.001) / partBytesFor(2 ** 40)).toBeLessThan(10_000);
  });
});

describe.skipIf(programs.rclone === null)("temporary credentials", () => {
  useServer("rclone");
  const lastToken = (): unknown => proxy.seen.at(-1)!.headers["x-amz-security-token"];

  test("a session token is sent, and missing keys are reported", async () => {
    await storeOf({ AWS_SESSION_TOKEN: "session" }).list("");
    expect(lastToken()).toBe("session");
    expect(() => storeOf({ AWS_SECRET_ACCESS_KEY: "" })).toThrow("S3 credentials are missing");
  });

  test("web identity credentials are renewed with the current token", async () => {
    const keys = s3Environment(proxy.endpoint);
    const forms: Record<string, string>[] = [];
    const failures = [errorReply(500, "InternalFailure")];
    let lifetimeMs = 2000;
    const sts = createServer((incoming, outgoing) => {
      void text(incoming).then((form) => {
        forms.push(Object.fromEntries(new URLSearchParams(form)));
        const credentials =
          `<Credentials><AccessKeyId>${keys["AWS_ACCESS_KEY_ID"]}</AccessKeyId>` +
          `<SecretAccessKey>${keys["AWS_SECRET_ACCESS_KEY"]}</SecretAccessKey>` +
          `<SessionToken>session-${forms.length}</SessionToken><Expiration>` +
          `${new Date(Date.now() + lifetimeMs).toISOString()}</Expiration></Credentials>`;
        const { status, body } = failures.shift() ?? { status: 200, body: credentials };
        return outgoing.writeHead(status, { connection: "close" }).end(body);
      });
    });
    await once(sts.listen(0, "127.0.0.1"), "listening");
    await using _sts = sts;
    const tokenFile = join(lab.freshDirectory("token"), "token");
    writeFileSync(tokenFile, "first\n");
    const store = storeOf({
      AWS_ACCESS_KEY_ID: "",
      AWS_SECRET_ACCESS_KEY: "",
      AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
      AWS_ROLE_ARN: "arn:aws:iam::1:role/backup",
      AWS_ENDPOINT_URL_STS: `http://127.0.0.1:${(sts.address() as AddressInfo).port}`,
    });
    await store.list("");
    expect(lastToken()).toBe("session-2");
    expect(forms[1]).toMatchObject({
      Action: "AssumeRoleWithWebIdentity",
      RoleArn: "arn:aws:iam::1:role/backup",
      WebIdentityToken: "first",
    });
    writeFileSync(tokenFile, "second");
    lifetimeMs = 3_600_000;
    await vi.waitUntil(() => store.list("").then(() => lastToken() === "session-3"), SOON);
    expect(forms[2]).toMatchObject({ WebIdentityToken: "second" });
    proxy.inject(/GET/, errorReply(400, "ExpiredToken"));
    await store.list("");
    expect(lastToken()).toBe("session-4");
    // A failed renewal does no harm while the old credentials are valid.
    failures.push(errorReply(400, "InvalidIdentityToken"), errorReply(403, "AccessDenied"));
    const later = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 0.75 * lifetimeMs);
    await store.list("").finally(() => later.mockRestore());
    expect([lastToken(), warnings]).toEqual(["session-4", [expect.stringMatching("not renewed")]]);
    proxy.inject(/GET/, errorReply(400, "ExpiredToken"));
    await expect(store.list("")).rejects.toMatchObject({ code: "S3_DENIED" });
  });
});
