// Tests the pipelining, results and size limits of POST /v1/batch.
import { setImmediate as turn } from "node:timers/promises";
import { afterEach, beforeEach, expect, test } from "vitest";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { HttpTester } from "./testing/http-tester.ts";

let http: HttpTester;
beforeEach(async () => {
  http = await HttpTester.start();
});
afterEach(async () => {
  await http.close();
  changeLimits({});
});

interface Outcome {
  readonly results: readonly { readonly type: string; readonly value: unknown }[];
  /** The largest number of operations that were in flight at the same time. */
  readonly inFlightMax: number;
}

async function batch(commands: readonly (readonly string[])[]): Promise<Outcome> {
  const { tester, port } = http;
  const url = `http://127.0.0.1:${port}/v1/batch`;
  const wait = { isOver: false };
  const asked = fetch(url, { method: "POST", body: JSON.stringify({ commands }) });
  const end = (): void => {
    wait.isOver = true;
  };
  asked.then(end, end);
  let inFlightMax = 0;
  while (!wait.isOver) {
    inFlightMax = Math.max(inFlightMax, tester.backend.open.length);
    while (tester.backend.open.length > 0) tester.answer();
    tester.settle();
    await turn();
  }
  return { ...((await (await asked).json()) as Pick<Outcome, "results">), inFlightMax };
}

test("pipelines writes and returns each result in order", async () => {
  changeLimits({ httpPipelineCommandsMax: 50 });
  const commands = Array.from({ length: 300 }, (_, at) => {
    if (at === 100) return ["SELECT", "1"];
    if (at === 200) return ["NOSUCH"];
    return at % 2 === 0 ? ["INCR", "counter"] : ["GET", "counter"];
  });
  const { results, inFlightMax } = await batch(commands);
  expect(inFlightMax).toBeGreaterThan(20);
  expect(inFlightMax).toBeLessThanOrEqual(limits.httpPipelineCommandsMax);
  let counter = 0;
  const expected = commands.map(([name]) => {
    if (name === "INCR") return { type: "integer", value: ++counter };
    if (name === "GET") return { type: "string", value: `${counter}` };
    return { type: "error", value: expect.objectContaining({ code: "ERR" }) as unknown };
  });
  expect(results).toEqual(expected);
});

test("sends all writes together once the first has had a brief reply", async () => {
  const sets = Array.from({ length: 100 }, (_, at) => ["SET", `key:${at}`, "value"]);
  expect((await batch(sets)).inFlightMax).toBe(99);
  // These replies could have any size.
  const swaps = sets.map((args) => args.concat("GET"));
  expect((await batch(swaps)).inFlightMax).toBe(37);
  expect((await batch([["SET", "new", "value", "NX"], ...swaps])).inFlightMax).toBe(38);
});

test("a result that is too long as JSON fails alone, wherever it is in the batch", async () => {
  await batch([["SET", "zeros", "\0".repeat(3_000)]]);
  changeLimits({ httpJsonBytesMax: 10_000 });
  const [count, read] = [
    ["INCR", "n"],
    ["GET", "zeros"],
  ];
  const { results } = await batch([read, count, read, ["GETEX", "zeros", "PERSIST"], count]);
  expect(results.map(({ value }) => value.code ?? value)).toEqual([
    "TOO_LARGE",
    1,
    "TOO_LARGE",
    "UNCERTAIN",
    2,
  ]);
});

test("skips the remaining commands once the results exceed the size limit", async () => {
  changeLimits({ httpBatchResultBytesMax: 1_000 });
  await batch([["SET", "long", "x".repeat(400)]]);
  const reads = Array.from({ length: 100 }, () => ["GET", "long"]);
  const { results } = await batch([...reads, ["SET", "long", "changed"]]);
  expect(results.filter(({ type }) => type === "string")).toHaveLength(3);
  expect(results.at(-1)!.value).toMatchObject({ code: "TOO_LARGE" });
  expect((await batch([["STRLEN", "long"]])).results).toEqual([{ type: "integer", value: 400 }]);
});

test("ends a pipeline whose results are far larger than the earlier ones", async () => {
  changeLimits({ httpBatchResultBytesMax: 1_000_000 });
  await batch([["SET", "long", "x".repeat(100_000)]]);
  const reads = Array.from({ length: 511 }, (_, at) => ["GET", at < 255 ? "missing" : "long"]);
  const { results } = await batch(reads);
  expect(results).toHaveLength(511);
  // The guard fires at twice the limit, and the session then sends the replies that it has.
  expect(results.filter(({ type }) => type === "string").length).toBeLessThan(40);
});

test("an oversized argument does not fail other commands", async () => {
  const { options } = http.tester.server;
  options.limits = { ...options.limits, argumentBytesMax: 1_000 };
  const body = "x".repeat(2_000);
  const others = Array.from({ length: 20 }, (_, at) =>
    http.request(`/v1/keys/k${at}`, { method: "PUT", body: "1" }),
  );
  const long = http.request("/v1/keys/long", { method: "PUT", body });
  expect((await long).status).toBe(413);
  expect(new Set((await Promise.all(others)).map(({ status }) => status))).toEqual(new Set([201]));
  const { results } = await batch([
    ["INCR", "n"],
    ["SET", "long", body],
    ["INCR", "n"],
  ]);
  expect(results.map(({ type }) => type)).toEqual(["integer", "error", "integer"]);
});
