// Tests that a part of a cross-shard read is never repeated in a shard that has lost its slots.
import { expect, test, vi } from "vitest";
import { SLOT_COUNT } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import { WATCH_VERSION_BYTES } from "../../commands/internal/watch-versions.ts";
import { waitFailure } from "../../replica/outcome.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { MACHINES, ShardedCluster } from "../testing/sharded-cluster.ts";
import { MigrationPauses } from "./migration-pauses.ts";

const KEYS = Array.from({ length: 30 }, (_, at) => `key${at}`);

/** Runs `read` on two shards, where a command finds no leader until there are four. */
async function readAcrossMigration<Result>(
  commandId: number,
  read: (send: (...words: string[]) => Promise<string>) => Promise<Result>,
): Promise<Result> {
  const cluster = await ShardedCluster.of(1, 2);
  await cluster.run(1, "mset", ...KEYS.flatMap((key) => [key, "1"]));
  const spies = [...cluster.nodeOf(1).shards.values()].map((shard) => {
    const submit = shard.submit.bind(shard);
    return vi.spyOn(shard, "submit").mockImplementation((...operation) => {
      const [command, , , , target, sequence] = operation;
      if (command.id === commandId) target.failReply(sequence, waitFailure("leader", false));
      else submit(...operation);
    });
  });
  // A pause would delay the migration for longer than the read waits.
  const pauses = vi.spyOn(MigrationPauses.prototype, "tick").mockReturnValue();
  const client = cluster.client(1);
  const result = read((...words) => client.run(...words));
  await cluster.changePlan((plan) => reshardedPlan(plan, 4, MACHINES));
  await cluster.until("the slots have migrated", () =>
    [1, 2, 3, 4].every((shard) => cluster.slotsAt(1, shard) === SLOT_COUNT / 4),
  );
  for (const spy of [...spies, pauses]) spy.mockRestore();
  return cluster.world.settle(result);
}

test("WATCH finds the keys that have migrated", async () => {
  const reply = await readAcrossMigration(CommandId.watchVersions, (send) =>
    send("kvorum.watch-versions", ...KEYS),
  );
  const versions = reply.slice(reply.indexOf("\n") + 1);
  const arePresent = KEYS.map((_, at) => versions.codePointAt(at * WATCH_VERSION_BYTES));
  expect(arePresent).toEqual(KEYS.map(() => 1));
});

test("SCAN finds the keys that have migrated", async () => {
  const found = await readAcrossMigration(CommandId.scan, async (send) => {
    const keys = new Set<string>();
    let cursor = "0";
    do {
      const lines = (await send("scan", cursor, "count", "1000")).split("\r\n");
      expect(lines[0]).toBe("*2");
      cursor = lines[2]!;
      for (const line of lines) if (line.startsWith("key")) keys.add(line);
    } while (cursor !== "0");
    return keys;
  });
  expect(found).toEqual(new Set(KEYS));
});
