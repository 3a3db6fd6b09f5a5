// The script flag `allow-key-locking` works during an upgrade, although an older leader rejects it.
import { afterAll, expect, test } from "vitest";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { commandOf, missingHistory } from "../support/releases.ts";

const RELEASE = "0.3.0";
const SCRIPT = "#!lua flags=allow-key-locking\nreturn redis.call('INCR', KEYS[1])";
const LIBRARY =
  "#!lua name=hinted\nredis.register_function{function_name='one', " +
  "callback=function() return 1 end, flags={'allow-key-locking'}}";

const lab = new Lab();
afterAll(() => lab.close());

test("an upgraded node runs scripts with the flag on an older leader", async ({ skip }) => {
  const command = commandOf(RELEASE);
  if (command === null) return skip(missingHistory(RELEASE));
  const leader = await KvorumServer.start(lab, { command, fsync: "no" });
  const flags = ["--join", `127.0.0.1:${leader.peerPort}`];
  const upgraded = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", flags });
  await leader.with(async (client) => {
    expect(await client.send("EVAL", SCRIPT, 1, "n")).toMatch(/Unexpected flag/);
  });
  await upgraded.with(async (client) => {
    await expect.poll(() => client.send("EVAL", "return 1", 0), { timeout: 20_000 }).toBe(":1");
    expect(await client.send("EVAL", SCRIPT, 1, "n")).toBe(":1");
    const { text: sha } = await client.call("SCRIPT", "LOAD", SCRIPT);
    expect(await client.send("EVALSHA", sha, 1, "n")).toBe(":2");
    const readOnly = SCRIPT.replace("locking", "locking,no-writes");
    expect(await client.send("EVAL", readOnly, 1, "n")).toMatch(/Write commands are not allowed/);
    expect(await client.send("FUNCTION", "LOAD", LIBRARY)).toMatch(/upgrad/i);
  });
});
