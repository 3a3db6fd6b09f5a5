// Tests commands that Redis 7 lacks on a follower.
import { beforeAll, expect, test } from "vitest";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import type { Machine } from "./machine.ts";
import { type PlainValue, plain, ClusterFixture } from "./testing/cluster-fixture.ts";

/** Commands, each with the reply that it gets. */
const LINES: readonly (readonly [string, unknown])[] = [
  ["CL.THROTTLE limit 1 1 60", ["0", "2", "1", "-1", "60"]],
  ["KV.LOCK lock ann 60000 WAIT 0", expect.stringMatching(/^\d+$/)],
  ["KV.ONCE token KV.UNLOCK lock ann", "1"],
  ["SADDEX set EX 60 MEMBERS 1 a", "1"],
  ["XADD s IDMP p 1 * f v", expect.stringMatching(/^\d+-0$/)],
  ["XADD later DELAY 60000 * f v", expect.stringMatching(/^\d+-\d+$/)],
  ["XREADGROUP GROUP g c BLOCK 10 CLAIM 0 STREAMS s >", expect.any(Array)],
  ["XTRIM s MAXLEN 0 DELREF", "1"],
  ["CLIENT ATOMIC ON", "OK"],
  ["MULTI ATOMIC", "OK"],
];

let site: ClusterFixture;
let follower: Machine;

beforeAll(async () => {
  await loadScripts();
  site = await ClusterFixture.of(3);
  follower = site.fleet.machines.find((machine) => machine !== site.fleet.leader)!;
});

const ask = (line: string, at = follower): Promise<PlainValue> =>
  site.sendTo(at, ...line.split(" "));

test("a follower serves locks, rate limits, queues and atomic transactions", async () => {
  await ask("XGROUP CREATE s g $ MKSTREAM");
  const script = "EVAL return(redis.pcall('kv.lock','lock','ann',5)) 0";
  for (const [line, reply] of LINES) expect([line, await ask(line)]).toEqual([line, reply]);
  expect(await ask(script)).toMatch(/^\d+$/);
});

test("BLMOVEM blocks on a follower until the list has enough elements", async () => {
  const words = "BLMOVEM from to LEFT RIGHT 0 EXACTLY 3 BULK".split(" ");
  const waiting = site.clientAt(follower).call(...words);
  await site.advance(50);
  await ask("RPUSH from a b", site.fleet.leader!);
  await site.advance(50);
  expect(await ask("INFO clients")).toContain("blocked_clients:1\r");
  await ask("RPUSH from c d", site.fleet.leader!);
  expect(plain(await site.run(waiting))).toEqual(["a", "b", "c"]);
  expect([await ask("LRANGE from 0 -1"), await ask("LLEN to")]).toEqual([["d"], "3"]);
});
