// Runs random writes of every command, and checks that none forgets to emit its event.
import { expect, test } from "vitest";
import { latin1 } from "../../base/bytes.ts";
import { dataCommands } from "../../commands/table.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import { WriteMix } from "../changefeed/testing/write-mix.ts";
import { ShardTester } from "../testing/shard-tester.ts";
import { parseClasses } from "./event-classes.ts";
import { KeyEvents } from "./key-events.ts";
import { WrittenKey } from "./written-keys.ts";

/**
 * These have no event if they change only a consumer group, the count of duplicate entries, or the
 * TTL of a member that the destination already has.
 */
const SOMETIMES_SILENT = "smove xackdel xadd xautoclaim xclaim xdelex xreadgroup".split(" ");
const ENTRIES_MIN = 3_000;
const ENTRIES_MAX = 40_000;

test("a write that changes a key emits an event for it", () => {
  const shard = new ShardTester(1);
  const events = new KeyEvents(new SimWorld(1).host("node").start().scheduler, () => {});
  events.classes = parseClasses("AKE")!;
  const withEvent = dataCommands.filter((command) => typeof command.events === "object");
  const [unseen, silent] = [new Set(withEvent.map(({ name }) => name)), new Set<string>()];
  shard.isFollowerLagging = true;
  shard.leader.observe({
    run(command, context, args, reply) {
      if (!withEvent.includes(command)) return events.run(command, context, args, reply);
      // Treat every argument as a key, in case the row omits one.
      const keys = Array.from(
        { length: args.count },
        (_, index) => new WrittenKey(context, args, index, context.database),
      );
      const versions = keys.map(({ version }) => version);
      events.take();
      events.run(command, context, args, reply);
      const named = new Set(events.take().map(({ key }) => latin1(key)));
      for (const [index, key] of keys.entries()) {
        if (key.version === versions[index]) continue;
        if (named.has(latin1(key.name))) unseen.delete(command.name);
        else silent.add(command.name);
      }
    },
    onMiss() {},
    onReplaced() {},
  });
  const mix = new WriteMix(shard, 1);
  for (let step = 0; step < ENTRIES_MIN || (step < ENTRIES_MAX && unseen.size > 0); step++) {
    const { operations, database } = mix.next();
    const id = /\d+-\d+/.exec(shard.applyAll(operations, database))?.[0];
    if (id !== undefined) mix.observeChange(["XADD", "", id].map((word) => Buffer.from(word)));
  }
  expect([...silent].filter((name) => !SOMETIMES_SILENT.includes(name))).toEqual([]);
  expect([...unseen]).toEqual([]);
});
