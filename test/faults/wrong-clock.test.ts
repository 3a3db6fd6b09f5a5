// Tests expiration on three real nodes while libfaketime steps the system clock of one of them.
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { EXPIRY_ERROR_MS } from "../../sim/invariants/true-time.ts";
import { FakeClocks, findFaketime } from "../../sim/nemesis/faults/clocks.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const HOUR_MS = 3_600_000;
/** The library rereads the offset once per second. */
const NOTICE_MS = 1_500;
const library = findFaketime();
if (library === null && process.env["REQUIRE_PEERS"] === "1")
  throw new Error("libfaketime is missing");

test.skipIf(library === null).each([2 * HOUR_MS, -2 * HOUR_MS])(
  "keys expire on time after a step of %i ms, its correction and a failover",
  async (stepMs) => {
    const lab = new Lab();
    onTestFinished(() => lab.close());
    const clocks = new FakeClocks(library!, lab.freshDirectory("clocks"));
    const cluster = await ProcessCluster.start(lab, {
      wrapper: (index) => clocks.commandPrefixes[index]!,
      onExit: ({ pid }) => clocks.cleanUp(pid),
    });
    const wrong = await cluster.leader();
    const due = new Map<string, { fromMs: number; toMs: number }>();
    const set = (key: string, ttlMs: number) =>
      cluster.until(`${key} is set`, async () => {
        const fromMs = Date.now() + ttlMs;
        const reply = await cluster.send(wrong, "SET", key, "1", "PX", `${ttlMs}`);
        due.set(key, { fromMs, toMs: Date.now() + ttlMs });
        return reply === "+OK";
      });
    const setAll = async (phase: string) => {
      for (const ttlMs of [4_000, 9_000, HOUR_MS]) await set(`${phase}:${ttlMs}`, ttlMs);
    };
    let errorMsMax = 0;
    const replies = new Set<string>();
    const checkFor = async (ms: number) => {
      for (const endMs = Date.now() + ms; Date.now() < endMs; await pause(20)) {
        for (const [key, { fromMs, toMs }] of due) {
          const sentMs = Date.now();
          const reply = await cluster.send(wrong, "EXISTS", key);
          const errorMs = reply === ":1" ? sentMs - toMs : reply === ":0" ? fromMs - Date.now() : 0;
          expect(errorMs, `${key}: ${reply}`).toBeLessThan(EXPIRY_ERROR_MS);
          errorMsMax = Math.max(errorMsMax, errorMs);
          replies.add(reply);
        }
      }
    };

    await setAll("before");
    clocks.jump(wrong, stepMs);
    await checkFor(NOTICE_MS);
    await cluster.nodes[wrong]!.program.waitFor(/system clock stepped/);
    await setAll("wrong");
    await checkFor(1_000);
    clocks.jump(wrong, 0);
    await checkFor(NOTICE_MS);
    await setAll("corrected");
    const leader = await cluster.leader();
    await cluster.kill(leader === wrong ? cluster.others(wrong)[0]! : leader);
    await setAll("failover");
    await checkFor(9_000 + EXPIRY_ERROR_MS);
    expect([...replies]).toEqual(expect.arrayContaining([":0", ":1"]));
    for (const key of due.keys())
      expect(await cluster.send(wrong, "EXISTS", key)).toBe(
        key.endsWith(`${HOUR_MS}`) ? ":1" : ":0",
      );
    console.log(`step of ${stepMs} ms: keys expired at most ${errorMsMax} ms early or late`);
  },
  90_000,
);
