// Tests the commands and options of feature level 10 on a cluster. They are rejected while a member
// runs an earlier release, and are served on any node after the upgrade.
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { LEVEL_OF, UPGRADE_REQUIRED } from "../../src/base/features.ts";
import { dataCommands } from "../../src/commands/table.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { ClusterView } from "../../src/server/cluster-view.ts";
import type { Machine } from "./machine.ts";
import { type PlainValue, plain, ClusterFixture } from "./testing/cluster-fixture.ts";

/** Commands, each with the reply that it gets after the upgrade. */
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

const shown = vi.spyOn(ClusterView.prototype, "commonLevel");
let site: ClusterFixture;
let follower: Machine;

beforeAll(async () => {
  await loadScripts();
  shown.mockReturnValue(LEVEL_OF.queuesAndLocks - 1);
  site = await ClusterFixture.of(3);
  follower = site.fleet.machines.find((machine) => machine !== site.fleet.leader)!;
});

afterAll(() => shown.mockRestore());

const ask = (line: string, at = follower): Promise<PlainValue> =>
  site.sendTo(at, ...line.split(" "));

test("level 10 commands are rejected without effect until all nodes are upgraded", async () => {
  await ask("XGROUP CREATE s g $ MKSTREAM");
  const commands = dataCommands
    .filter(({ requires }) => requires !== undefined && LEVEL_OF[requires] === 10)
    .map(
      ({ name, arity }) =>
        name.replace("|", " ") + " 1".repeat(Math.abs(arity) - name.split("|").length),
    );
  expect(commands).toContain("kv.lock 1 1 1");
  const script = "EVAL return(redis.pcall('kv.lock','lock','ann',5)) 0";
  for (const machine of [site.fleet.leader!, follower]) {
    for (const line of [...commands, ...LINES.map(([words]) => words), script]) {
      expect([line, await ask(line, machine)]).toEqual([line, UPGRADE_REQUIRED]);
    }
  }
  expect([await ask("KEYS *"), await ask("XLEN s")]).toEqual([["s"], "0"]);

  shown.mockRestore();
  const { machines } = site.fleet;
  await site.until(() =>
    machines.every(({ server }) => server!.resp.level.supports("queuesAndLocks")),
  );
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
