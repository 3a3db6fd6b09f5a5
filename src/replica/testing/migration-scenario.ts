// Test helpers that migrate slots between two test shards, step by step or randomly between writes.
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { slotOf } from "../../base/slot.ts";
import {
  lockArguments,
  lockSlotsCommand,
  importArguments,
  importSlotsCommand,
} from "../../commands/internal/migration-steps.ts";
import {
  releaseSlotsCommand,
  migrationArguments,
} from "../../old-data/commands/migration-steps.ts";
import type { SlotLock } from "../../storage/ownership.ts";
import { same } from "../../storage/testing/same.ts";
import { ShardTester } from "./shard-tester.ts";

/** The reply of a migration step that succeeded. */
export const DONE = ":1\r\n";

/** Returns the hash slot of a key. */
export function slot(key: string): number {
  const bytes = Buffer.from(key);
  return slotOf(viewOf(bytes), 0, bytes.length);
}

/** Locks slots on the source shard for a migration. */
export function lock(source: ShardTester, target: ShardTester, slots: readonly number[]): SlotLock {
  const move = source.leader.keyspace.ownership.lastMigration + 1;
  const ascending = [...new Set(slots)].toSorted((left, right) => left - right);
  const args = lockArguments(move, target.shard, ascending);
  invariant(
    source.apply(lockSlotsCommand, args) === DONE,
    "slots that the source owns can be locked",
  );
  return source.leader.keyspace.ownership.lockOf(move)!;
}

/** Imports the locked slots into the target shard, and returns its reply. */
export function importSlots(source: ShardTester, target: ShardTester, held: SlotLock): string {
  const delivery = source.leader.exportSlots(held, source.timeMs);
  return target.apply(importSlotsCommand, importArguments(delivery));
}

/** Removes the migrated slots from the source shard, and returns its reply. */
export function releaseSlots(source: ShardTester, { move }: SlotLock): string {
  return source.apply(releaseSlotsCommand, migrationArguments(move));
}

/** Runs all steps of a migration. */
export function migrateSlots(
  source: ShardTester,
  target: ShardTester,
  slots: readonly number[],
): void {
  const held = lock(source, target, slots);
  const replies = [importSlots(source, target, held), releaseSlots(source, held)];
  invariant(
    replies.every((reply) => reply === DONE),
    "locked slots can be migrated",
  );
}

/**
 * Runs random writes and migrations on two shards, and the same writes on a single reference shard.
 */
export class MigrationScenario {
  readonly shards: readonly [ShardTester, ShardTester] = [
    new ShardTester(1, 70),
    new ShardTester(2),
  ];
  readonly reference: ShardTester = new ShardTester(1);
  migrations = 0;
  #random: number;
  #current: { readonly lock: SlotLock; readonly from: 0 | 1; isImported: boolean } | null = null;

  constructor(seed: number) {
    this.#random = seed;
  }

  below(limit: number): number {
    this.#random = (Math.imul(this.#random, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.#random / 2 ** 32) * limit);
  }

  step(): void {
    const choice = this.below(100);
    if (choice < 85) this.#write();
    else if (choice < 95) this.#migrate();
    else if (choice < 97) this.shards[this.below(2)]!.restart();
    else this.shards[this.below(2)]!.pinOrLoad();
  }

  #write(): void {
    const tag = `{${this.below(12)}}`;
    const [at, id] = [slot(tag), this.below(3)];
    const shard = this.shards.find(({ leader: { keyspace } }) => keyspace.ownership.has(at));
    if (shard === undefined || this.#current?.lock.slots.includes(at) === true) return;
    const many = Array.from(
      { length: this.below(20) === 0 ? 400 : 2 },
      () => `v${this.below(999)}`,
    );
    const pairs = many.flatMap((value) => [`${this.below(500)}`, value]);
    const fields = ["fields", 1, this.below(500)];
    const commands: readonly (readonly [string, ...(string | number)[]])[] = [
      ["set", `${tag}s${id}`, many.join("")],
      ["append", `${tag}s${id}`, many.join("")],
      ["rpush", `${tag}l${id}`, ...many],
      ["lpop", `${tag}l${id}`],
      ["hset", `${tag}h${id}`, ...pairs],
      ["hpexpire", `${tag}h${id}`, this.below(5_000) + 1, ...fields],
      ["sadd", `${tag}t${id}`, ...many],
      ["spop", `${tag}t${id}`],
      ["zadd", `${tag}z${id}`, ...pairs],
      ["xadd", `${tag}x${id}`, "*", ...pairs],
      ["xgroup|create", "create", `${tag}x${id}`, "g", 0],
      ["xreadgroup", "group", "g", "c", "count", 2, "streams", `${tag}x${id}`, ">"],
      ["pexpire", `${tag}${"slhtzx"[this.below(6)]!}${id}`, this.below(5_000) + 1],
      ["del", `${tag}${"slhtzx"[this.below(6)]!}${id}`],
      ["kvorum.expire-keys", `${tag}${"slhtzx"[this.below(6)]!}${id}`],
    ];
    const [name, ...words] = commands[this.below(commands.length)]!;
    const database = this.below(3);
    const timeMs = this.reference.timeMs + this.below(300);
    const replies = [shard, this.reference].map((one) => {
      one.timeMs = timeMs;
      one.seed = this.reference.seed;
      return one.run(database, name, ...words);
    });
    same(replies[0], replies[1], `reply of ${name}`);
  }

  /** Starts a migration, or runs the next step of the current one. Steps are often repeated. */
  #migrate(): void {
    const held = this.#current;
    if (held === null) {
      const from = this.below(2) as 0 | 1;
      const { ownership } = this.shards[from].leader.keyspace;
      const tags = Array.from({ length: 5 }, () => slot(`{${this.below(12)}}`));
      const slots = tags.filter((tag) => ownership.has(tag));
      if (slots.length === 0) return;
      this.#current = {
        lock: lock(this.shards[from], this.shards[from ^ 1]!, slots),
        from,
        isImported: false,
      };
      return;
    }
    const [source, target] = [this.shards[held.from], this.shards[held.from ^ 1]!];
    const isAgain = this.below(3) === 0;
    if (!held.isImported || isAgain) {
      source.timeMs = target.timeMs = this.reference.timeMs;
      same(importSlots(source, target, held.lock), DONE, "taking slots");
      held.isImported = true;
      return;
    }
    releaseSlots(source, held.lock);
    this.#current = null;
    this.migrations++;
  }

  /** Throws unless the two shards together have the same data as the reference shard. */
  check(): void {
    while (this.#current !== null) this.#migrate();
    const lanes = [...this.shards, this.reference].map((shard) => {
      shard.check();
      return shard.leader.keyspace
        .digest()
        .match(/.{8}/gu)!
        .map((lane) => parseInt(lane, 16));
    });
    const [left, right, reference] = lanes as [number[], number[], number[]];
    const together = left.map((lane, place) => (lane + right[place]!) >>> 0);
    same(together.join(" "), reference.join(" "), "what both have together");
  }
}
