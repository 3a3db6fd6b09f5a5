// At least one encoded sample of every operation that a replica can apply, for the sample data.
import { viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { endSessionsArguments } from "../../commands/internal/end-sessions.ts";
import * as migration from "../../commands/internal/migration-steps.ts";
import {
  abortMigrationArguments,
  migrationArguments,
} from "../../old-data/commands/migration-steps.ts";
import { STAMP_BYTES } from "../../commands/internal/once.ts";
import {
  encodedOperation,
  encodeWithOrigin,
  OperationBuffer,
} from "../../commands/internal/operation.ts";
import { readArguments, ReadPurpose } from "../../commands/internal/read-keys.ts";
import { readStepsArguments } from "../../commands/internal/read-steps.ts";
import { readyInArguments } from "../../commands/internal/ready-in.ts";
import { replyLookupArguments } from "../../commands/internal/reply-lookup.ts";
import { splitArguments } from "../../commands/internal/split-shard.ts";
import { replicateArguments } from "../../commands/internal/standby-changes.ts";
import { commitArguments } from "../../commands/internal/txn-commit.ts";
import { decisionArguments } from "../../commands/internal/txn-decision.ts";
import { coordinatorTxnId, NO_FLAGS, packNames } from "../../commands/internal/txn-format.ts";
import { lockArguments } from "../../commands/internal/txn-lock.ts";
import { packPart, partArguments } from "../../commands/internal/txn-part.ts";
import * as txn from "../../commands/internal/txn-steps.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { argsOf, CommandTester, type TestArgument } from "../../commands/testing/command-tester.ts";
import { SAMPLE_CALLS } from "../../commands/testing/sample-commands.ts";
import { Args } from "../../resp/args.ts";
import { lock, migrateSlots, slot } from "./migration-scenario.ts";
import { ShardTester } from "./shard-tester.ts";

/** An encoded operation, with a name for test reports. */
export interface SampleOperation {
  readonly title: string;
  readonly bytes: Uint8Array;
  /** If the operation cannot be rolled back, the operations that must be applied before it. */
  readonly after?: readonly Uint8Array[];
}

const TXN = { owner: 9, number: 1, below: 0 };
const LOCKING_TXN = { ...coordinatorTxnId(2, 1, 1), below: 0 };
/** The log index at which the first operation of {@link SampleOperation.after} must be applied. */
export const FIRST_SAMPLE_INDEX = 500;
const NAMES = { keys: ["l", "h", "s", "n"].map((key) => Buffer.from(key)), system: [] };
const SCRIPT = "return {redis.call('incr', 'n'), redis.pcall(unpack(ARGV))}";

/** Encodes the operations of a client that has its own database, session, token and protocol. */
export class SampleClient {
  readonly database: number;
  readonly protocol: number;

  constructor(database: number, protocol: number) {
    this.database = database;
    this.protocol = protocol;
  }

  /** Encodes a command whose arguments are separated by spaces. */
  call(line: string): Uint8Array {
    const [name, ...words] = line.split(" ");
    const { id } = appliedCommands.byName(name!) ?? appliedCommands.byName(`${name}|${words[0]}`)!;
    const args = argsOf(words.map((word) => (word === "PAYLOAD" ? this.#payload() : word)));
    return encodedOperation(id, this.database, args);
  }

  script(line: string): Uint8Array {
    return this.#internal("script", ["", ":", SCRIPT, 0, ...line.split(" ")]);
  }

  samples(): SampleOperation[] {
    return [
      ...SAMPLE_CALLS.map((title) => ({ title, bytes: this.call(title) })),
      ...["lpop l 9", "hgetall h", "spop s 9"].flatMap((line) => this.#wrappers(line)),
      ...this.#others(),
      ...this.#slotSteps(),
    ];
  }

  #payload(): string {
    const tester = CommandTester.inMemory();
    tester.run("xadd", "x", 1, "f", this.database);
    tester.run("xadd", "x", "delay", 500, "*", "f", this.database);
    return tester.run("dump", "x") as string;
  }

  #record(key: string): Uint8Array {
    const shard = new ShardTester(1);
    shard.run(this.database, "rpush", key, this.database);
    return shard.leader.keyspace.txnKeys.recordOf(this.database, Buffer.from(key)).write();
  }

  #part(): Uint8Array {
    const pinned = { timeMs: 1.7e12, workMax: 2 ** 20, semantics: LATEST_SEMANTICS };
    const held = { lockIndex: FIRST_SAMPLE_INDEX, lockNumber: FIRST_SAMPLE_INDEX * 2 ** 16 };
    const writes = ["lset l 0 new", "ltrim l 0 9"].map((line) => ({
      operation: this.call(line),
      seed: 1,
    }));
    const replies = Buffer.from("+OK\r\n+OK\r\n");
    return packPart({ ...pinned, ...held, checksum: crc32(replies, 0, replies.length) }, writes);
  }

  #internal(name: string, args: Args | TestArgument[]): Uint8Array {
    const { id } = (appliedCommands.byName(`kvorum.${name}`) ?? appliedCommands.byName(name))!;
    return encodedOperation(id, this.database, args instanceof Args ? args : argsOf(args));
  }

  #wrappers(line: string): SampleOperation[] {
    const { database, protocol } = this;
    const [first, inner, script] = [this.call("incr n"), this.call(line), this.script(line)];
    const stamp = Buffer.alloc(STAMP_BYTES, database + 1).fill(protocol, STAMP_BYTES - 1);
    const token = `token${database}`;
    const exec = this.#internal("exec", ["", first, inner]);
    const once = this.#internal("stamped-once", [token, stamp, exec]);
    const own = { ...NAMES, system: [Buffer.from(token)] };
    const commit = { requestId: TXN, txnId: null, flags: NO_FLAGS, protocol, own, parts: [] };
    const wrappers: [string, Args | TestArgument[]][] = [
      ["exec", ["", first, inner]],
      ["once", [token, inner]],
      ["stamped-once", [token, stamp, exec]],
      ["effects", ["+OK\r\n", "12345678", first, inner]],
      ["follow", replicateArguments([{ number: 1, slot: 0, operation: inner }])],
      ["commit-txn", commitArguments(commit, once)],
      ["script", ["", ":", SCRIPT, 0, ...line.split(" ")]],
      ["script-pipeline", [script, script]],
      ["scripted-exec", ["", inner, script]],
      ["atomic-exec", ["", first, inner]],
      ["scripted-once", [token, stamp, script]],
    ];
    const origin = { session: database + 1, sequence: 1, acknowledged: 0, protocol };
    return wrappers.flatMap(([name, args]) => {
      const [bytes, forwarded] = [this.#internal(name, args), new OperationBuffer(256)];
      encodeWithOrigin(forwarded, bytes, viewOf(bytes), 0, bytes.length, origin);
      return [
        { title: `${name} of ${line}`, bytes },
        { title: `forwarded ${name} of ${line}`, bytes: forwarded.share() },
      ];
    });
  }

  #others(): SampleOperation[] {
    const { protocol } = this;
    const blocked = argsOf("group g c block 0 streams x >".split(" "));
    const stamp = Buffer.alloc(STAMP_BYTES, protocol);
    return Object.entries({
      "raw-reply": ["+OK\r\n"],
      "kv.expect": ["MATCH"],
      "watch-versions": ["l", "h"],
      "expire-keys": ["h", "s", "z"],
      "release-entries": ["x", 2e12, 1e6],
      "evict-keys": ["l", Buffer.alloc(10), "h", Buffer.alloc(10)],
      "system-set": ["name", this.database],
      "read-keys": readArguments(NAMES.keys, ReadPurpose.values),
      "read-steps": readStepsArguments([this.call("get a"), this.call("hgetall h")], protocol),
      "count-keys": [],
      "list-keys": ["*"],
      "expire-slots": ["0", "16384"],
      "look-up-reply": replyLookupArguments(
        { session: 1, sequence: 1, acknowledged: 0, protocol },
        0,
      ),
      "ready-in": readyInArguments(appliedCommands.byName("xreadgroup")!, blocked),
      "end-sessions": endSessionsArguments([[1, 2]], []),
      // An earlier time would change the results of the other samples.
      "rewind-clock": [`${Number.MAX_SAFE_INTEGER}`],
      "abort-txn": txn.abortTxnArguments(TXN, 2),
      "clean-up-txns": txn.cleanUpArguments([TXN]),
      "entry-position": [],
      "commit-parts": decisionArguments(
        LOCKING_TXN,
        0,
        [{ shard: 1, changes: this.#part() }],
        [{ requestId: TXN, reply: Buffer.from("+OK\r\n") }],
      ),
      "last-followed": [0],
      "find-token": ["token", stamp],
      "has-token": ["token"],
      "store-token": ["token", stamp, "+OK\r\n"],
      "export-values": [-1, 1e6, "l", "z"],
      "look-up": ["", "l", "z"],
      "store-value": ["l", "stores", "l", "sortstore", this.#record("l")],
      "receive-member": [2e12, "s", "m1"],
      "take-dead-letters": "x 9 xnack x g fatal ids 2 1 2 tries 1 deadletter x2".split(" "),
      "add-dead-letters": ["x2", packNames(NAMES.keys)],
      "lock-above": ["new", "me", 9000, 5],
    }).map(([title, args]) => ({ title, bytes: this.#internal(title, args) }));
  }

  #slotSteps(): SampleOperation[] {
    const slots = [slot("l")];
    const [source, target] = [new ShardTester(1), new ShardTester(2)];
    source.run(this.database, "rpush", "l", "migrated");
    migrateSlots(source, target, slots);
    const delivery = target.leader.exportSlots(lock(target, source, slots), target.timeMs);
    const step = (
      title: string,
      args: Args | TestArgument[],
      ...after: SampleOperation[]
    ): SampleOperation => ({
      title,
      bytes: this.#internal(title, args),
      after: after.map(({ bytes }) => bytes),
    });
    const locks = step("lock-slots", migration.lockArguments(1, 2, slots));
    const leaves = step("release-slots", migrationArguments(1), locks);
    const prepares = step("prepare-txn", txn.prepareArguments(TXN, 2, NAMES));
    const locksTxn = step("lock-txn", lockArguments(LOCKING_TXN, slots, NO_FLAGS));
    return [
      locksTxn,
      step("run-part", partArguments(LOCKING_TXN, 0, this.#part()), locksTxn),
      locks,
      leaves,
      step("unlock-slots", migrationArguments(1), locks),
      step("import-slots", migration.importArguments(delivery), locks, leaves),
      step("abort-migration", abortMigrationArguments(2, delivery.arrivals), locks, leaves),
      prepares,
      step("finalize-txn", txn.finalizeArguments(TXN, 0, Buffer.alloc(0)), prepares),
      step(
        "split-shard",
        splitArguments({ version: 9, voters: [1], targets: [{ shard: 2, slots }] }),
      ),
      step("end-shard", [2]),
      step("abandon-shards", [2]),
    ];
  }
}
