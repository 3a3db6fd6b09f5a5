// Tests that a request with several writes gets status 503 only if none of them was applied.
import { expect, onTestFinished, test } from "vitest";
import { HttpTester } from "./testing/http-tester.ts";

test.each([
  { accepted: 0, status: 503 },
  { accepted: 1, status: 504 },
])("a deletion by prefix that stops after $accepted keys", async ({ accepted, status }) => {
  const http = await HttpTester.start();
  onTestFinished(() => http.close());
  const { tester } = http;
  const client = tester.connect();
  await tester.replyOf(client, "MSET a1 1 a2 2");
  let writes = 0;
  tester.server.batch.writeAdmission.errorForCommand = () =>
    writes++ < accepted ? null : "MISCONF full";
  const body = JSON.stringify({ action: "delete", prefix: "a" });
  expect((await http.request("/v1/prefix", { method: "POST", body })).status).toBe(status);
  expect(await tester.replyOf(client, "EXISTS a1 a2")).toBe(`:${2 - accepted}`);
});
