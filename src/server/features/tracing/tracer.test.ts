// Tests which requests are traced and what their spans contain. The collector is an in-memory list.
import { expect, test } from "vitest";
import { limits } from "../../../base/limits/limits.ts";
import type { CollectorResponse } from "../../../telemetry/span-delivery.ts";
import { SpanExporter } from "../../../telemetry/span-exporter.ts";
import type { Random } from "../../../platform/random.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";
import { Tracer } from "./tracer.ts";

const TRACE = "4bf92f3577b34da6a3ce929d0e0e4736";
const PARENT = `00-${TRACE}-00f067aa0ba902b7-01`;

interface SentSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string;
  readonly name: string;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly status?: { readonly code: number; readonly message: string };
}

interface Fixture {
  readonly tester: ServerTester;
  readonly client: TestClient;
  readonly tracer: Tracer;
  /** Returns the spans that the collector has received since the last call. */
  readonly collected: () => Promise<SentSpan[]>;
}

/** Returns a generator of evenly distributed numbers that do not repeat. */
function evenRandom(): Random {
  let last = 0;
  return {
    uint32: () => (last = (last + 2_654_435_769) >>> 0),
    fill: () => {},
  };
}

async function start(share: number, post?: () => Promise<CollectorResponse>): Promise<Fixture> {
  const tester = await ServerTester.start();
  const bodies: string[] = [];
  const exporter = new SpanExporter(
    {
      clock: tester.server.clock,
      scheduler: tester.server.scheduler,
      random: evenRandom(),
      post:
        post ??
        (async (body) => {
          bodies.push(body);
          return { status: 200, body: "{}", retryAfterMs: null };
        }),
      onRejection: (spans, message) => tester.reports.push(`${spans} refused: ${message}`),
      onChange: (error) => tester.reports.push(String(error)),
    },
    { "service.name": "kvorum" },
  );
  const tracer = tester.server.get(Tracer);
  tracer.start(exporter, evenRandom(), share);
  const collected = async (): Promise<SentSpan[]> => {
    tester.settle();
    await exporter.flush();
    return bodies
      .splice(0)
      .flatMap((body) => JSON.parse(body).resourceSpans[0].scopeSpans[0].spans as SentSpan[]);
  };
  return { tester, client: tester.connect(), tracer, collected };
}

test.each([
  { shards: [4], told: '"kvorum.shard","value":{"intValue":"4"}' },
  { shards: [4, 2], told: '"kvorum.shards","value":{"stringValue":"4 2"}' },
])("a span lists the shards of its command: $shards", async ({ shards, told }) => {
  const { tester, client, collected } = await start(0);
  tester.backend.shards = shards;
  client.send(`KV.TRACE ${PARENT}\r\nPUT key\r\n`);
  tester.backend.answerAll();
  tester.settle();
  expect(JSON.stringify(await collected())).toContain(told);
});

test("KV.TRACE adds only the next command, with its stages, to the client's span", async () => {
  const { tester, client, collected } = await start(0);
  client.send(`KV.TRACE ${PARENT}\r\nPUT secret-key\r\nPUT other\r\n`);
  tester.advance(5);
  tester.backend.answerAll();
  tester.settle();
  expect(client.replies()).toBe("+OK $10 secret-key $5 other");
  const [root, ...stages] = await collected();
  expect(root).toMatchObject({ traceId: TRACE, parentSpanId: "00f067aa0ba902b7", name: "PUT" });
  expect(BigInt(root!.endTimeUnixNano) - BigInt(root!.startTimeUnixNano)).toBe(5_000_000n);
  expect(stages.map(({ name }) => name)).toEqual(["queue", "sync", "replicate", "apply"]);
  for (const { traceId, parentSpanId } of stages) {
    expect({ traceId, parentSpanId }).toEqual({ traceId: TRACE, parentSpanId: root!.spanId });
  }
  expect(JSON.stringify([root, stages])).not.toContain("secret");
});

test.each([
  { what: "MULTI to EXEC is one request", lines: "MULTI\r\nPUT a\r\nEXEC", names: ["EXEC"] },
  { what: "a read", lines: "SEE a", names: ["SEE"] },
  { what: "a session command", lines: "CLIENT ID", names: ["CLIENT ID"] },
  { what: "an unknown command", lines: "NOPE", names: ["refused"] },
])("$what", async ({ lines, names }) => {
  const { tester, client, collected } = await start(0);
  client.send(`KV.TRACE ${PARENT}\r\n${lines}\r\n`);
  for (const operation of tester.backend.open.splice(0)) operation.fail("ERR no");
  tester.settle();
  const roots = (await collected()).filter(
    ({ parentSpanId }) => parentSpanId === PARENT.slice(36, 52),
  );
  expect(roots.map(({ name }) => name)).toEqual(names);
});

test.each([
  { what: "a write that fails later", line: "PUT a", isAnswered: false, code: "WRONGTYPE" },
  {
    what: "an unknown command that fails immediately",
    line: "NOPE",
    isAnswered: true,
    code: "ERR",
  },
])("a span records the error of its command: $what", async ({ line, isAnswered, code }) => {
  const { tester, client, collected } = await start(0);
  client.send(`KV.TRACE ${PARENT}\r\n${line}\r\n`);
  const open = tester.backend.open.splice(0);
  expect(open.length).toBe(isAnswered ? 0 : 1);
  for (const operation of open) operation.fail("WRONGTYPE not that");
  tester.settle();
  const [root] = await collected();
  expect(root!.status).toEqual({ code: 2, message: code });
  expect(JSON.stringify(root)).toContain(`{"key":"error.type","value":{"stringValue":"${code}"}}`);
  client.send(`KV.TRACE ${PARENT}\r\nPUT b\r\n`);
  tester.backend.answerAll();
  tester.settle();
  expect((await collected())[0]).not.toHaveProperty("status");
});

test("an unsampled parent produces no span, and an invalid one is rejected", async () => {
  const { client, collected } = await start(0);
  expect(client.ask(`KV.TRACE ${PARENT.slice(0, -1)}0`)).toBe("+OK");
  expect(client.ask(`KV.TRACE 00-${"0".repeat(32)}-00f067aa0ba902b7-01`)).toMatch(
    /^-ERR invalid traceparent/,
  );
  client.ask("SEE a");
  expect(await collected()).toEqual([]);
});

test("other requests are sampled at the configured ratio", async () => {
  const { client, collected } = await start(0.1);
  for (let round = 0; round < 2000; round++) client.command("SEE", "a");
  const spans = await collected();
  expect(spans.length).toBeGreaterThan(150);
  expect(spans.length).toBeLessThan(250);
  expect(new Set(spans.map(({ traceId }) => traceId)).size).toBe(spans.length);
});

test("spans that the collector fails to accept are dropped, counted and logged once", async () => {
  const { tester, client, tracer, collected } = await start(1, async () => {
    throw new Error("it answers 503");
  });
  for (let round = 0; round < 3; round++) {
    client.command("SEE", "a");
    await collected();
  }
  expect({ sent: tracer.exporter!.sent, dropped: tracer.exporter!.dropped }).toEqual({
    sent: 0,
    dropped: 3,
  });
  expect(tester.reports).toEqual(["it answers 503"]);
  for (let round = 0; round < 5000; round++) client.command("SEE", "a");
  expect(tracer.exporter!.dropped).toBeGreaterThan(900);
});

test("blocked clients do not stop tracing, because the oldest loses its span", async () => {
  const { tester, client, tracer, collected } = await start(1);
  for (let at = 0; at < limits.tracedRequestsMax; at++) tester.connect().command("PUT", "a");
  for (let round = 0; round < 3; round++) client.command("SEE", "a");
  expect((await collected()).map(({ name }) => name)).toEqual(["SEE", "SEE", "SEE"]);
  expect(tracer.exporter!.dropped).toBe(1);
  tester.answer();
  expect(await collected()).toEqual([]);
  tester.answer();
  expect((await collected())[0]).toMatchObject({ name: "PUT" });
});
