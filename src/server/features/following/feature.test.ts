// KV.FOLLOW where no real cluster is needed; the rest is in test/following/.
import { expect, test } from "vitest";
import { LocalClient } from "../../local-client.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { textOf } from "./source.ts";

test("a cluster with members of an earlier release follows none", async () => {
  const tester = await ServerTester.start();
  const client = new LocalClient(tester.server, { remote: "127.0.0.1:1", user: null });
  const reply = client.call("KV.FOLLOW", "START", "127.0.0.1:6379");
  await expect.poll(() => (tester.settle(), client.isIdle)).toBe(true);
  expect(textOf(await reply)).toContain("finish the upgrade first");
});
