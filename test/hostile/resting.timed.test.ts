// Tests the stall statistics of a server that has been idle for long enough to rest.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, test } from "vitest";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const IDLE_MS = 6_000;
const STALL_MS = 700;

const lab = new Lab();
afterAll(() => lab.close());

test("reports a stall of the first command after a rest, but not the rest itself", async () => {
  const flags = ["--debug-commands", "yes"];
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, flags });
  await server.with(async (connection) => {
    await connection.call("CONFIG", "RESETSTAT");
    await pause(IDLE_MS);
    expect(await connection.send("DEBUG", "SLEEP", STALL_MS / 1000)).toBe("+OK");
    const stallMs = async (): Promise<number> => {
      const { text } = await connection.call("INFO", "everything");
      return Number(/event_loop_stall_ms_max:([\d.]+)/.exec(text)?.[1]);
    };
    await expect.poll(stallMs, { timeout: 5_000 }).toBeGreaterThan(STALL_MS - 50);
    expect(await stallMs()).toBeLessThan(IDLE_MS / 2);
  });
});
