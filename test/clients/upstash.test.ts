// Runs @upstash/redis, @upstash/ratelimit and @vercel/kv unchanged against /upstash.
import { createRequire } from "node:module";
import { type Analytics, IpDenyList, MultiRegionRatelimit, Ratelimit } from "@upstash/ratelimit";
import { Redis, type RedisConfigNodejs } from "@upstash/redis";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { repeats } from "../support/scale.ts";

// Vitest inspects the default export of an import, which throws without Vercel's variables.
const { createClient } = createRequire(import.meta.url)(
  "@vercel/kv",
) as typeof import("@vercel/kv");

const HTTP_PORT_DISTANCE = 2_000;
const SOON = { timeout: 10_000 };
/** So long that no window ends during a test. */
const WINDOW = "10000 d";
const TEXT = "Grüße, 世界 🌍\u0000\r\n";

describe.each([
  ...repeats(["one node", { nodes: 1, shards: 1 }]),
  ["three shards on three nodes", { nodes: 3, shards: 3 }],
])("%s", (_name, layout) => {
  const lab = new Lab();
  const otherHosts: string[] = [];
  let url = "";
  let redis: Redis;
  const open = (options: Partial<RedisConfigNodejs> = {}): Redis =>
    new Redis({ url, token: "any", retry: false, enableTelemetry: false, ...options });

  beforeAll(async () => {
    const server = await KvorumServer.start(lab, { fsync: "no", http: true, ...layout });
    url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/upstash`;
    // The clients make all their requests with `fetch`, and must contact only the server.
    const realFetch = fetch;
    vi.stubGlobal("fetch", (target: string, init: RequestInit) => {
      if (target.startsWith(url)) return realFetch(target, init);
      otherHosts.push(target);
      return Promise.reject(new Error(`a client tried to fetch ${target}`));
    });
    redis = open();
  });
  afterAll(async () => {
    vi.unstubAllGlobals();
    await lab.close();
    if (otherHosts.length > 0) throw new Error(`the clients requested ${otherHosts.join()}`);
  });

  describe.each([
    ["the default options", {}],
    ["no automatic pipelining", { enableAutoPipelining: false }],
    ["base64", { responseEncoding: "base64" }],
    ["base64 without pipelining", { responseEncoding: "base64", enableAutoPipelining: false }],
  ] as const)("@upstash/redis with %s", (_options, options) => {
    let client: Redis;
    beforeAll(async () => {
      client = open(options);
      await client.flushdb();
    });

    test("stores text, numbers, booleans and objects", async () => {
      const values = [TEXT, "", "OK", 1.5, true, { list: [1, TEXT] }, "9223372036854775807"];
      for (const [at, value] of values.entries()) {
        expect(await client.set(`${TEXT}${at}`, value, { ex: 600 })).toBe("OK");
        expect(await client.get(`${TEXT}${at}`)).toEqual(value);
      }
      const keys = values.map((_, at) => `${TEXT}${at}`);
      expect(await client.mget(...keys, "missing")).toEqual([...values, null]);
      expect(await client.ttl(keys[0]!)).toBeGreaterThan(500);
      expect(await client.incrby("big", Number.MAX_SAFE_INTEGER)).toBe(Number.MAX_SAFE_INTEGER);
      expect(await client.ping()).toBe("PONG");
    });

    test("reads each data type in the shape that the client expects", async () => {
      await client.hset("hash", { name: TEXT, age: 7 });
      expect(await client.hgetall("hash")).toEqual({ name: TEXT, age: 7 });
      expect(await client.hgetall("missing")).toBeNull();
      await client.zadd("scores", { score: 1.5, member: "a" }, { score: 2, member: "b" });
      expect(await client.zrange("scores", 0, -1, { withScores: true })).toEqual([
        "a",
        1.5,
        "b",
        2,
      ]);
      expect(await client.zscore("scores", "a")).toBe(1.5);
      await client.rpush("list", "a", "b");
      expect(await client.lrange("list", 0, -1)).toEqual(["a", "b"]);
      await client.sadd("set", "a");
      expect(await client.smismember("set", ["a", "b"])).toEqual([1, 0]);
      await client.xadd("stream", "1-1", { field: TEXT });
      expect(await client.xrange("stream", "-", "+")).toEqual({ "1-1": { field: TEXT } });
      await client.json.set("document", "$", { count: 1, text: TEXT });
      expect(await client.json.numincrby("document", "$.count", 2)).toEqual([3]);
      expect(await client.json.get("document")).toEqual({ count: 3, text: TEXT });
    });

    test.each(["pipeline", "multi"] as const)("%s() continues after an error", async (kind) => {
      const [a, b] = [`${kind}:a`, `${kind}:b`];
      const commands = client[kind]().set(a, "text").lpush(a, "x").incr(b).publish("nobody", "x");
      const script = "return {redis.call('SET', KEYS[1], 5), redis.call('INCR', KEYS[1])}";
      expect(await commands.eval(script, [b], []).exec({ keepErrors: true })).toEqual([
        { result: "OK" },
        { error: expect.stringMatching(/^WRONGTYPE /) },
        { result: 1 },
        { result: 0 },
        { result: ["OK", 6] },
      ]);
      await expect(client[kind]().incr(a).exec()).rejects.toThrow(/not an integer/);
    });

    test("loads a script after NOSCRIPT", async () => {
      await client.scriptFlush();
      await expect(client.evalsha("0".repeat(40), [], [])).rejects.toThrow(/NOSCRIPT/);
      expect(await client.createScript("return ARGV[1]").exec([], [TEXT])).toBe(TEXT);
    });
  });

  test("an undefined argument fails only its own call", async () => {
    const calls = [redis.set("valid", 1), redis.hset("invalid", { phone: undefined })];
    expect(await Promise.allSettled(calls)).toMatchObject([
      { value: "OK" },
      { status: "rejected" },
    ]);
  });

  test("scan() returns types", async () => {
    await redis.sadd("typed", "a");
    const [, found] = await redis.scan(0, { match: "typed", count: 1_000, withType: true });
    expect(found).toEqual([{ key: "typed", type: "set" }]);
  });

  test("a write with an idempotency token is applied once", async () => {
    const write = (): Promise<unknown> => redis.exec(["KV.ONCE", "order:7", "INCR", "orders"]);
    expect([await write(), await write()]).toEqual([1, 1]);
  });

  test("a function can declare allow-key-locking", async () => {
    const code =
      "#!lua name=hinted\nredis.register_function{function_name='seven', " +
      "callback=function() return 7 end, flags={'allow-key-locking'}}";
    expect(await redis.functions.load({ code })).toBe("hinted");
    expect(await redis.functions.call("seven")).toBe(7);
  });

  test("subscribers receive messages, and a line break cannot forge one", async () => {
    const [byName, byPattern] = [redis.subscribe("news/ü"), redis.psubscribe("news*")];
    onTestFinished(async () => {
      await Promise.all([byName.unsubscribe(), byPattern.unsubscribe()]);
    });
    const counts: unknown[] = [];
    const named: unknown[] = [];
    const matched: unknown[] = [];
    byName.on("subscribe", (count) => counts.push(count));
    byPattern.on("psubscribe", (count) => counts.push(count));
    byName.on("message", (event) => named.push(event));
    byPattern.on("pmessage", (event) => matched.push(event));
    await vi.waitFor(() => expect(counts).toEqual([1, 1]), SOON);
    const messages = [{ text: TEXT }, "a,b", "x\n\ndata: message,news/ü,forged"];
    for (const message of messages) expect(await redis.publish("news/ü", message)).toBe(2);
    const events = messages.map((message) => ({ channel: "news/ü", message }));
    await vi.waitFor(() => expect([named.length, matched.length]).toEqual([3, 3]), SOON);
    expect(named).toEqual(events);
    expect(matched).toEqual(
      messages.map((message) => ({ pattern: "news*", channel: "news/ü", message })),
    );
    await Promise.all([byName.unsubscribe(), byPattern.unsubscribe()]);
    await vi.waitFor(async () => expect(await redis.publish("news/ü", "late")).toBe(0), SOON);
  });

  test("@vercel/kv stores and scans", async () => {
    const kv = createClient({ url, token: "any" });
    const keys = Array.from({ length: 50 }, (_, at) => `kv:${at}`);
    await Promise.all(keys.map((key) => kv.set(key, { key })));
    expect(await kv.get("kv:7")).toEqual({ key: "kv:7" });
    const found = new Set<string>();
    for await (const key of kv.scanIterator({ match: "kv:*", count: 7 })) found.add(key);
    expect(found).toEqual(new Set(keys));
    await kv.hset("kv-hash", { field: "value" });
    const items: unknown[] = [];
    for await (const item of kv.hscanIterator("kv-hash")) items.push(item);
    expect(items).toEqual(["field", "value"]);
  });

  describe("@upstash/ratelimit", () => {
    // With a timeout, the library would allow a request that the server has not answered.
    const common = (prefix: string) => ({ redis, prefix, timeout: 0, enableTelemetry: false });
    const attempts = async (limiter: Pick<Ratelimit, "limit">, count: number) => {
      const outcomes: boolean[] = [];
      for (let attempt = 0; attempt < count; attempt++) {
        const { success, pending } = await limiter.limit("ann");
        await pending;
        outcomes.push(success);
      }
      return outcomes;
    };
    const ALGORITHMS = [
      ["fixedWindow", Ratelimit.fixedWindow(3, WINDOW)],
      ["slidingWindow", Ratelimit.slidingWindow(3, WINDOW)],
      ["tokenBucket", Ratelimit.tokenBucket(3, WINDOW, 3)],
    ] as const;

    test.each(ALGORITHMS)("%s limits, reports and resets", async (name, limiter) => {
      const limit = new Ratelimit({ ...common(name), limiter, ephemeralCache: false });
      expect(await attempts(limit, 2)).toEqual([true, true]);
      expect(await limit.getRemaining("ann")).toMatchObject({ remaining: 1 });
      expect(await attempts(limit, 2)).toEqual([true, false]);
      await limit.resetUsedTokens("ann");
      expect(await limit.getRemaining("ann")).toMatchObject({ remaining: 3 });
    });

    test.each(ALGORITHMS)(
      "%s applies a dynamic limit to concurrent calls",
      async (name, limiter) => {
        const limit = new Ratelimit({ ...common(`dynamic-${name}`), limiter, dynamicLimits: true });
        await limit.setDynamicLimit({ limit: 7 });
        const results = await Promise.all(Array.from({ length: 20 }, () => limit.limit("ann")));
        expect(results.filter(({ success }) => success)).toHaveLength(7);
      },
    );

    test("cachedFixedWindow counts in the database", async () => {
      const limiter = Ratelimit.cachedFixedWindow(3, WINDOW);
      const first = new Ratelimit({ ...common("cached"), limiter, ephemeralCache: new Map() });
      expect(await attempts(first, 4)).toEqual([true, true, true, false]);
      const second = new Ratelimit({ ...common("cached"), limiter, ephemeralCache: new Map() });
      expect(await attempts(second, 1)).toEqual([false]);
    });

    test.each(["fixedWindow", "slidingWindow"] as const)("multi-region %s limits", async (name) => {
      const limiter = MultiRegionRatelimit[name](3, WINDOW);
      const limit = new MultiRegionRatelimit({
        ...common(`multi-${name}`),
        redis: [redis],
        limiter,
      });
      expect(await attempts(limit, 4)).toEqual([true, true, true, false]);
    });

    test("records and reads analytics", async () => {
      const limiter = Ratelimit.fixedWindow(3, WINDOW);
      const limit = new Ratelimit({ ...common("counted"), limiter, analytics: true });
      await attempts(limit, 5);
      const { analytics } = limit as unknown as { analytics: Analytics };
      const hours = await analytics.getUsageOverTime(3, "identifier");
      const counts = hours.map((hour) => hour["identifier"]?.["ann"] ?? 0);
      expect(counts.reduce((sum, count) => sum + count)).toBe(5);
      const usage = await analytics.getUsage(Date.now() - 3 * 3_600_000);
      expect(usage).toEqual({ ann: { success: 3, blocked: 2 } });
      expect(await analytics.getMostAllowedBlocked(3)).toEqual({
        allowed: [{ identifier: "ann", count: 3 }],
        ratelimited: [{ identifier: "ann", count: 2 }],
        denied: [],
      });
    });

    test("applies a deny list", async () => {
      // Otherwise the library would download a list of addresses.
      await IpDenyList.disableIpDenyList(redis, "guarded");
      // The library caches denied values for the whole process.
      const denied = `denied on ${url}`;
      await redis.sadd("guarded:denyList:all", denied);
      const limiter = Ratelimit.fixedWindow(3, WINDOW);
      const limit = new Ratelimit({ ...common("guarded"), limiter, enableProtection: true });
      expect(await limit.limit("ann")).toMatchObject({ success: true });
      expect(await limit.limit("ann", { userAgent: denied })).toMatchObject({
        success: false,
        reason: "denyList",
      });
    });
  });
});
