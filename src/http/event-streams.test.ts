// Every event stream must pass a buffering proxy, and let EventSource reconnect across a restart.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { allRoutes } from "./routes/all-routes.ts";
import { basicAuth, HttpTester } from "./testing/http-tester.ts";

const EVENT_SOURCE = { headers: { accept: "text/event-stream" } };
const paths = allRoutes
  .filter(({ response }) => response === "events")
  .map(({ example }) => /\$URL([^"' ]*)/.exec(example)![1]!);

let http: HttpTester;
beforeEach(async () => {
  http = await HttpTester.start();
});
afterEach(() => http.close());

const STREAM = { status: 200, type: "text/event-stream", buffering: "no" };

/** Reads a stream to its end, as EventSource would request it. */
async function streamAt(path: string): Promise<Record<string, unknown>> {
  const answer = await http.request(path, EVENT_SOURCE);
  const { status, headers } = answer;
  const text = await http.runUntil(answer.text());
  const data = /^event: problem\ndata: (.*)\n\n$/.exec(text)?.[1];
  const [type, buffering] = [headers.get("content-type"), headers.get("x-accel-buffering")];
  return { status, type, buffering, problem: JSON.parse(data ?? "null") };
}

describe.each(paths)("%s", (path) => {
  test("a node that serves no requests answers EventSource with an event", async () => {
    await http.runUntil(http.http.close(0));
    expect(await streamAt(path)).toMatchObject({ ...STREAM, problem: { code: "LOADING" } });
    expect((await http.request(path)).status).toBe(503);
  });

  test("a node that is shutting down ends the stream with status 200", async () => {
    http.http.announceShutdown();
    expect(await streamAt(path)).toMatchObject(STREAM);
  });

  test("a permanent failure keeps its status", async () => {
    await http.setUser("nobody", "on", ">pw");
    const headers = { ...EVENT_SOURCE.headers, ...basicAuth("nobody", "pw") };
    expect((await http.request(path, { headers })).status).toBe(403);
  });
});

// /v1/events is excluded, because the node's state is available before the users are loaded.
test.each(paths.filter((path) => path !== "/v1/events"))(
  "%s: a node that has not loaded its users answers EventSource with an event",
  async (path) => {
    http.tester.backend.systemIndex = -1;
    expect(await streamAt(path)).toMatchObject({ ...STREAM, problem: { code: "LOADING" } });
    expect((await http.request(path)).status).toBe(503);
  },
);

test("other endpoints keep their status, whatever the client accepts", async () => {
  await http.runUntil(http.http.close(0));
  for (const path of ["/readyz", "/v1/keys/a", "/v1/state"]) {
    expect((await http.request(path, EVENT_SOURCE)).status).toBe(503);
  }
  const publish = { ...EVENT_SOURCE, method: "POST", body: "hello" };
  expect((await http.request("/v1/channels/news", publish)).status).toBe(503);
});
