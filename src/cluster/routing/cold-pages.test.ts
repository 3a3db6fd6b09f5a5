// Tests the random numbers of reads and of their dry runs.
import { afterEach, expect, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { argsOf, CommandTester } from "../../commands/testing/command-tester.ts";
import { ReplyRecorder } from "../../commands/testing/reply-recorder.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { ShardTester } from "../../replica/testing/shard-tester.ts";
import { corruptValue } from "../../storage/disk/value-log.ts";
import { ColdKeyspace } from "../../storage/testing/cold-keyspace.ts";
import { fetchPage } from "./cold-pages.ts";

afterEach(() => changeLimits({}));

/** Returns a state machine that has a paged set, but has applied no entry, as after a restart. */
function start() {
  changeLimits({ pagedValueBytesMin: 1_500, pageBytesMax: 300 });
  const keyspace = new ColdKeyspace({ seed0: 1, seed1: 2 });
  keyspace.offloadsAutomatically = false;
  const members = Array.from({ length: 500 }, (_, n) => `${n}`.padEnd(50, "."));
  new CommandTester(keyspace).run("sadd", "set", ...members);
  keyspace.offloadAll();
  const applier = new Applier(keyspace, appliedCommands);
  const [command, args] = [appliedCommands.byName("srandmember")!, argsOf(["set"])];
  const read = () => {
    const reply = new ReplyRecorder();
    command.apply(applier.reading, args, reply);
    return reply.take();
  };
  return { keyspace, applier, read, fetch: () => fetchPage(applier, command, 0, args) };
}

test("random reads vary before the first entry", () => {
  expect(new Set(Array.from({ length: 30 }, start().read)).size).toBeGreaterThan(20);
});

test("a dry run loads the page that a random read needs, even across a write", async () => {
  const { keyspace, applier, read, fetch } = start();
  const shard = new ShardTester(1, 1);
  shard.leader = applier;
  for (let round = 0; round < 10; round++) {
    await fetch();
    shard.run(0, "incr", "counter");
    const { reads } = keyspace.log;
    expect(fetch()).toBeNull();
    read();
    expect(keyspace.log.reads).toBe(reads);
  }
  expect(keyspace.log.reads).toBeGreaterThan(5);
});

test("after a dry run has chosen a corrupt page, the next one chooses again", () => {
  const { keyspace, fetch } = start();
  const chosen = new Set<number>();
  vi.spyOn(keyspace.store.residency!.pager, "open").mockImplementation((page) => {
    chosen.add(page);
    throw corruptValue({ file: 1, offset: 0, length: 1 });
  });
  for (let round = 0; round < 10; round++) expect(fetch).toThrow(/corrupt/);
  expect(chosen.size).toBeGreaterThan(5);
});
