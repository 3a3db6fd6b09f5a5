// Tests the writer's lease, the probes and the retries on simulated time, against a bucket in
// memory. No request leaves the process.
import { describe, expect, test } from "vitest";
import { codeOf, DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import { sleep } from "../platform/clock.ts";
import type { HttpReply, HttpRequest } from "../platform/http-client.ts";
import { SimWorld } from "../platform/simulated/sim-world.ts";
import type { Environment } from "./address.ts";
import { Bucket } from "./bucket.ts";
import { BucketOutage } from "./outage.ts";
import { unavailableError } from "./replies.ts";
import { startWriting, type WriterPlan } from "./start-writing.ts";
import { immutable, MemoryS3, type Quirk, rejection } from "./testing/memory-s3.ts";
import type { WriterLease } from "./writer-lease.ts";

const FOLLOW = { isContinuous: true };
const WRITE_ONCE = { KVORUM_S3_WRITE_ONCE: "true" };
const [BUSY, DENIED] = [{ code: "BACKUP_BUSY" }, { code: "S3_DENIED" }];
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];

/** Rejects the requests whose method, URL and headers match. */
function rejects(pattern: RegExp, status = 403, code?: string): Quirk {
  return ({ method, url, headers }) =>
    pattern.test(`${method} ${url.href} ${Object.entries(headers).join(" ")}`)
      ? rejection(status, code)
      : null;
}

class Scene {
  readonly world: SimWorld;
  readonly s3: MemoryS3;
  readonly warnings: string[] = [];
  /** The percentage of lost replies. Half of these requests also arrive up to 3 s late. */
  lossPercent = 0;

  constructor(server: Partial<MemoryS3> = {}, seed = 1) {
    this.world = new SimWorld(seed);
    this.s3 = Object.assign(new MemoryS3(this.world.clock), server);
  }

  bucket(processName: string, variables: Environment = {}): Bucket {
    const { clock, scheduler, random } = this.world.host(processName).start();
    const pause = (ms: number): Promise<void> => sleep(scheduler, ms);
    const send = async (request: HttpRequest): Promise<HttpReply> => {
      await pause(random.uint32() % 20);
      if (random.uint32() % 100 < this.lossPercent) {
        const delayMs = (random.uint32() % 2) * (random.uint32() % 3000);
        this.world.schedule(delayMs, () => void this.s3.answer(request));
        throw unavailableError("the reply was lost");
      }
      const reply = this.s3.answer(request);
      await pause(random.uint32() % 20);
      return reply;
    };
    const client = { send, discardCredentials: () => false };
    const warn = (text: string): void => void this.warnings.push(text);
    const host = { clock, scheduler, random, pause, client, processName, warn };
    return new Bucket("s3://bucket", { AWS_ENDPOINT_URL: "http://localhost", ...variables }, host);
  }

  async start(name: string, plan: WriterPlan = FOLLOW, variables = {}): Promise<WriterLease> {
    return (await this.world.settle(startWriting(this.bucket(name, variables), plan)))!;
  }
}

const ENFORCING: Record<string, Partial<MemoryS3>> = {
  "follows the standard": {},
  "rejects quoted ETags": { quirk: rejects(/^PUT.*if-match,"/, 412) },
};
const LAX: Record<string, Partial<MemoryS3>> = {
  "rejects every ETag": { quirk: rejects(/if-match/, 412) },
  "finds no object for an ETag": { quirk: rejects(/if-match/, 404) },
  "answers conditions with 400": { quirk: rejects(/if-.*match/, 400) },
  "answers conditions with 501": { quirk: rejects(/if-.*match/, 501) },
  "ignores If-Match": { ignoredHeaders: ["if-match"] },
  "ignores conditions": { ignoredHeaders: ["if-match", "if-none-match"] },
};

describe.each(Object.entries({ ...ENFORCING, ...LAX }))("a server that %s", (name, server) => {
  test("keeps one writer until it is suspended, and then admits the next", async () => {
    const scene = new Scene(server);
    const { world, s3 } = scene;
    const first = await scene.start("a");
    expect(first.isEnforced).toBe(name in ENFORCING);
    expect(scene.warnings).toHaveLength(name in ENFORCING ? 0 : 1);
    await world.advance(60_000);
    await expect(scene.start("b")).rejects.toMatchObject(BUSY);
    await world.settle(first.confirm());
    world.host("a").suspend();
    const suspendedMs = world.nowMs;
    const next = await scene.start("c");
    expect(world.nowMs - suspendedMs).toBeGreaterThan(0.75 * limits.s3LeaseMs);
    expect(next.isEnforced).toBe(name in ENFORCING);
    world.host("a").resume();
    await expect(world.settle(first.confirm())).rejects.toMatchObject(BUSY);
    await world.settle(first.release());
    expect([...s3.objects.keys()]).toEqual([".writer"]);
    await world.settle(next.release());
    expect([...s3.objects.keys()]).toEqual([]);
  });
});

describe.each(Object.entries(ENFORCING))("lost replies from a server that %s", (_name, server) => {
  test.each(SEEDS)("one of two rivals gets a free or expired lease, seed %i", async (seed) => {
    const scene = new Scene(server, seed);
    scene.lossPercent = 20;
    for (const round of ["free", "expired"]) {
      const names = [`${round}-a`, `${round}-b`];
      const outcomes = names.map(async (name) => {
        const bucket = scene.bucket(name);
        const lease = (await startWriting(bucket, FOLLOW))!;
        for (let count = 0; count < 10; count++) {
          await bucket.put(name, Buffer.from("data"), () => lease.confirm());
          await bucket.host.pause(5000);
        }
        return lease.isEnforced;
      });
      const ends = await scene.world.settle(Promise.all(outcomes.map((it) => it.catch(codeOf))));
      expect(new Set(ends)).toEqual(new Set([true, "BACKUP_BUSY"]));
      expect(names.filter((name) => scene.s3.objects.has(name))).toHaveLength(1);
      for (const name of names) scene.world.host(name).kill();
    }
  });
});

describe("the probes", () => {
  test.each([
    [/^POST/, "large files cannot be backed up"],
    [/^GET.*uploads=/, "abandoned multipart uploads were not removed"],
    [/^DELETE.*uploadId/, "failed uploads cannot be aborted"],
    [/^DELETE[^?]*$/, "the files of an interrupted backup cannot be deleted"],
    [/range,/, "restores may fail"],
  ])("only warn if %s is denied", async (pattern, warning) => {
    const scene = new Scene({ quirk: rejects(pattern, 403) });
    await scene.start("a");
    expect(scene.warnings).toEqual([expect.stringContaining(warning)]);
  });

  test("only warn if a continuous backup may not delete old recovery points", async () => {
    const scene = new Scene({ quirk: rejects(/^DELETE.*moments/) });
    await scene.start("a", { ...FOLLOW, hasRetention: true });
    expect(scene.warnings).toEqual([expect.stringContaining("retention will fail")]);
  });

  test("need to renew the lease only to follow", async () => {
    const scene = new Scene({ quirk: rejects(/^PUT.*if-match/) });
    await expect(scene.start("a", { ...FOLLOW, hasRetention: true })).rejects.toMatchObject(DENIED);
    expect(scene.s3.objects.size).toBe(0);
    await scene.start("b", { hasRetention: true });
    expect(scene.warnings).toEqual([expect.stringContaining("will fail")]);
  });

  test("request encryption exactly when they start an object", async () => {
    const scene = new Scene();
    await scene.start("a", FOLLOW, { KVORUM_S3_SSE_KMS_KEY_ID: "alias/a" });
    let starts = 0;
    for (const { method, url, headers } of scene.s3.seen) {
      const isStart = ["PUT", "POST?uploads="].includes(method + url.search);
      if (isStart) starts++;
      const values = Object.entries(headers).filter(([name]) => name.includes("encryption"));
      expect(values.map(([, value]) => value)).toEqual(isStart ? ["aws:kms", "alias/a"] : []);
    }
    expect(starts).toBeGreaterThan(0);
  });
});

describe.each([403, 409])("a bucket that answers overwriting with %i", (status) => {
  test("is reported with the setting that it needs", async () => {
    const scene = new Scene({ quirk: immutable(status) });
    await expect(scene.start("a")).rejects.toThrow("KVORUM_S3_WRITE_ONCE");
    await expect(scene.start("b")).rejects.toThrow("KVORUM_S3_WRITE_ONCE");
  });

  test.each(SEEDS)("stores one rival's object despite lost replies, seed %i", async (seed) => {
    const scene = new Scene({ quirk: immutable(status) }, seed);
    scene.lossPercent = 30;
    const outcomes = ["a", "b"].map(async (name) => {
      const bucket = scene.bucket(name, WRITE_ONCE);
      await startWriting(bucket, FOLLOW);
      return bucket.put("point", Buffer.from(name)).then(() => name, codeOf);
    });
    const ends = new Set(await scene.world.settle(Promise.all(outcomes)));
    expect(ends).toEqual(new Set([String(scene.s3.objects.get("point")!.body), "BACKUP_BUSY"]));
    expect(scene.warnings).toEqual([]);
  });
});

describe("retries", () => {
  test.each([
    { status: 503, firstMs: limits.s3FirstRetryMsMax, laterMs: limits.s3RetryMsMax },
    { status: 403, firstMs: 0, laterMs: limits.s3DeniedRetryMsMax },
  ])("outlast a passing $status, and end on time", async ({ status, firstMs, laterMs }) => {
    const scene = new Scene();
    const [{ world, s3 }, bucket] = [scene, scene.bucket("a")];
    const attempt = async (outageMs: number): Promise<unknown[]> => {
      const startMs = world.nowMs;
      s3.quirk = () => (world.nowMs < startMs + outageMs ? rejection(status) : null);
      const end = await world.settle(bucket.get("absent").catch(codeOf));
      return [end, Math.round((world.nowMs - startMs) / 1000) * 1000];
    };
    const code = status === 403 ? "S3_DENIED" : "S3_UNAVAILABLE";
    expect(await attempt(Infinity)).toEqual([code, firstMs]);
    expect(await attempt(0)).toEqual([null, 0]);
    expect((await attempt(laterMs - 100))[0]).toBeNull();
    expect(await attempt(Infinity)).toEqual([code, laterMs]);
    expect(s3.seen.length).toBeLessThan(70);
  });

  test("the lease survives a denial of two minutes", async () => {
    const scene = new Scene();
    const lease = await scene.start("a");
    scene.s3.quirk = rejects(/./, 403, "RequestTimeTooSkewed");
    await scene.world.advance(120_000);
    await expect(scene.world.settle(lease.confirm())).rejects.toThrow("correct the clock");
    scene.s3.quirk = () => null;
    await expect(scene.world.settle(lease.confirm())).resolves.toBeUndefined();
  });

  test("a continuous backup waits out a denial, unless it lasts", () => {
    const world = new SimWorld(1);
    const [outage, denial] = [new BucketOutage(world.clock), new DbError("S3_DENIED", "")];
    expect(outage.mayPass(denial)).toBe(true);
    world.advanceSync(limits.s3DeniedMsMax);
    expect([outage.mayPass(denial), outage.mayPass(unavailableError(""))]).toEqual([false, true]);
    outage.end();
    expect(outage.mayPass(denial)).toBe(true);
  });
});
