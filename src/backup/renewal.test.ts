// Tests that a restore shifts the TTLs of a large collection without keeping it in memory.
import { expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../base/limits/limits.ts";
import { appliedCommands } from "../commands/internal/applied-commands.ts";
import { MemoryDisk } from "../platform/system/memory-disk.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { argsOf } from "../resp/args-builder.ts";
import { RespWriter } from "../resp/writer.ts";
import { OfflineShard, openValues } from "./offline-shard.ts";
import { renew } from "./renewal.ts";

const MIB = 1024 * 1024;
const NAMES = Array.from({ length: 3_000 }, (_, at) => `${at}`.padEnd(2_000, "x"));

test.each([
  ["h", "FIELDS", (name: string) => ["hset", "key", name, "value"]],
  ["s", "MEMBERS", (name: string) => ["sadd", "key", name]],
  ["z", "MEMBERS", (name: string) => ["zadd", "key", `${Number.parseInt(name, 10)}`, name]],
])("each TTL that %spexpireat has set is shifted once", async (type, keyword, add) => {
  changeLimits({ pagedValueBytesMin: 4_096 });
  onTestFinished(() => changeLimits({}));
  const time = { clock: nodeClock, scheduler: nodeScheduler };
  const host = { ...time, disk: new MemoryDisk(), cacheBytes: 2 * MIB };
  const state = new OfflineShard(host, 1, [1, 2], await openValues(host, "/values"));
  const { context, keyspace } = state.applier;
  const reply = new RespWriter();
  const run = (...words: string[]): string => {
    appliedCommands.byName(words[0]!)!.apply(context, argsOf(words), reply);
    return reply.take().toString();
  };
  for (const [at, name] of NAMES.entries()) {
    run(...add(name));
    if (at % 3 === 0) run(`${type}pexpireat`, "key", `${at + 1}`, keyword, "1", name);
  }
  await state.freeMemory();
  const sizes: number[] = [];
  const freeMemory = state.freeMemory.bind(state);
  vi.spyOn(state, "freeMemory").mockImplementation(() => {
    sizes.push(keyspace.stats().liveBytes);
    return freeMemory();
  });
  const rest = { voters: [1], keepsLocks: true, repair: null, unsplit: [] };
  await renew(state, { nowMs: 0, reachedMs: 0, expiryShiftMs: 5_000, ...rest });
  expect(sizes.length).toBeGreaterThan(1);
  expect(Math.max(...sizes)).toBeLessThan(5 * MIB);
  const times = NAMES.map((_, at) => `:${at % 3 === 0 ? at + 5_001 : -1}\r\n`).join("");
  expect(run(`${type}pexpiretime`, "key", keyword, "3000", ...NAMES)).toBe(`*3000\r\n${times}`);
  await state.close();
});
