// A single node loads the HTTP endpoints after it is ready, and a cluster member before it joins.
import { afterAll, expect, test } from "vitest";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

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

test("a node loads the endpoints before it joins, so that no voter pauses for them", async () => {
  const hook = `
    import { writeSync } from "node:fs";
    import { registerHooks } from "node:module";
    registerHooks({
      load(url, context, next) {
        if (url.includes("/http-server")) writeSync(2, "loading the endpoints\\n");
        return next(url, context);
      },
    });`;
  const nodeOptions = ["--import", `data:text/javascript,${encodeURIComponent(hook)}`];
  const options = { nodes: 2, formation: "join", http: true, nodeOptions } as const;
  const cluster = await ProcessCluster.start(lab, options);
  expect(cluster.nodes[1]!.program.output).toMatch(/loading the endpoints[^]*joined the cluster/);
});
