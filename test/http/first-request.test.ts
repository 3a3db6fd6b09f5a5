// The HTTP endpoints are loaded after the node is ready. Requests must wait for them.
import { afterAll, expect, test } from "vitest";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
afterAll(() => lab.close());

test("serves requests that arrive directly after the ready line", async () => {
  const { port } = await KvorumServer.start(lab, { ...SINGLE_NODE, http: true });
  const url = `http://127.0.0.1:${port + HTTP_PORT_DISTANCE}`;
  const responses = await Promise.all([
    fetch(`${url}/readyz`),
    fetch(`${url}/metrics`),
    fetch(`${url}/v1/keys/greeting`, { method: "PUT", body: "hello" }),
  ]);
  expect(responses.map(({ ok }) => ok)).toEqual([true, true, true]);
  expect(await (await fetch(`${url}/v1/keys/greeting`)).text()).toBe("hello");
});
