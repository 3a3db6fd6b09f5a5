// Generates random client operations, most of them on several keys, and random faults for
// `TxnHarness`.
import { encodeStep, type TestArgument } from "../../../commands/testing/command-tester.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import { argsOf } from "../../../commands/testing/command-tester.ts";
import { slotOf } from "../../../base/slot.ts";
import type { CrossShardOutcome, TxnGateway } from "../txn-gateway.ts";
import type { TxnHarness } from "./txn-harness.ts";

type CommandWords = readonly [string, ...TestArgument[]];

/** Sends random operations through two gateways, and injects faults between them. */
export class OperationMix {
  /** The number of operations that were not executed and could be sent again. */
  retryCount = 0;
  readonly #run: TxnHarness;
  #gateways: TxnGateway[] = [];
  #identity = 100;

  constructor(run: TxnHarness) {
    this.#run = run;
    this.#start();
  }

  #start(): void {
    this.#gateways = [1, 2].map(() => this.#run.gateway(this.#identity++));
  }

  /** Performs `steps` random actions, and then delivers the remaining steps. */
  async run(steps: number): Promise<void> {
    const run = this.#run;
    for (let step = 0; step < steps; step++) {
      const choice = run.below(100);
      if (choice < 40) this.#sendMultiKey();
      else if (choice < 52) this.#sendSingleKey();
      else if (choice < 53) run.migrateSlots();
      else if (choice < 55) run.shards[run.below(3)]!.restart();
      else if (choice < 57) run.shards[run.below(3)]!.pinOrLoad();
      else if (choice < 59) run.elect(1 + run.below(3));
      else if (choice < 60) run.runRecovery();
      else if (choice < 61) {
        run.crashAll();
        this.#start();
        await run.settle();
      } else await run.step();
    }
    await run.drain();
  }

  /** Sends an operation whose keys are usually in several shards. */
  #sendMultiKey(): void {
    const run = this.#run;
    const gateway = this.#gateways[run.below(2)]!;
    const database = run.below(8) === 0 ? 1 : 0;
    const kind = run.below(8);
    const line = kind < 2 ? this.#transaction() : this.#multiKeyCommand();
    const [name, ...words] = line;
    void this.#send(run.client(gateway, name, words, database));
  }

  async #send(sent: Promise<CrossShardOutcome>): Promise<void> {
    if ((await sent).outcome === "again") this.retryCount++;
  }

  #sendSingleKey(): void {
    const run = this.#run;
    const [name, ...words] = this.#singleKeyCommand();
    const command = appliedCommands.byName(name)!;
    const args = argsOf(words);
    const slot = slotOf(args.view, args.offset(1), args.length(1));
    void run.run(run.map.shardOf(slot), command, args, run.below(8) === 0 ? 1 : 0);
  }

  #transaction(): CommandWords {
    const run = this.#run;
    const steps = Array.from({ length: 1 + run.below(4) }, () => {
      const line = run.below(2) === 0 ? this.#singleKeyCommand() : this.#multiKeyCommand();
      return encodeStep([run.below(8) === 0 ? 1 : 0, ...line]);
    });
    return ["exec", run.below(2) === 0 ? "" : run.watch([run.key(), run.key()]), ...steps];
  }

  #singleKeyCommand(): CommandWords {
    const run = this.#run;
    const [id, value] = [run.below(8), run.below(999)];
    const lines: readonly CommandWords[] = [
      ["set", `s${id}`, value],
      ["append", `s${id}`, `${value}`.repeat(run.below(20))],
      ["incr", `s${id}`],
      ["rpush", `l${id}`, value, value + 1],
      ["hset", `h${id}`, value, value],
      ["hpexpire", `h${id}`, run.below(3_000) + 1, "fields", 1, value],
      ["sadd", `t${id}`, value, value + 1, value + 2],
      ["spop", `t${id}`],
      ["zadd", `z${id}`, value, value],
      ["xadd", `x${id}`, "*", "f", value],
      ["pexpire", run.key(), run.below(2_000) + 1],
      ["del", run.key()],
    ];
    return lines[run.below(lines.length)]!;
  }

  #multiKeyCommand(): CommandWords {
    const run = this.#run;
    const [first, second, third] = [run.below(8), run.below(8), run.below(8)];
    const value = run.below(999);
    const lines: readonly CommandWords[] = [
      ["mset", `s${first}`, value, `s${second}`, value + 1],
      ["msetnx", `s${first}`, value, `s${second}`, value + 1],
      ["del", run.key(), run.key(), run.key()],
      ["exists", run.key(), run.key()],
      ["rename", run.key(), run.key()],
      ["renamenx", run.key(), run.key()],
      ["copy", run.key(), run.key(), "replace"],
      ["copy", run.key(), run.key(), "db", 1],
      ["smove", `t${first}`, `t${second}`, value],
      ["lmove", `l${first}`, `l${second}`, "left", "right"],
      ["rpoplpush", `l${first}`, `l${second}`],
      ["sinterstore", `t${first}`, `t${second}`, `t${third}`],
      ["sunionstore", `t${first}`, `t${second}`, `t${third}`],
      ["sdiffstore", `t${first}`, `t${second}`, `t${third}`],
      ["zunionstore", `z${first}`, 2, `z${second}`, `t${third}`],
      ["zinterstore", `z${first}`, 2, `z${second}`, `z${third}`],
      ["zrangestore", `z${first}`, `z${second}`, 0, 5],
      ["pfadd", `p${first}`, value],
      ["pfmerge", `p${first}`, `p${second}`, `p${third}`],
      ["bitop", "xor", `s${first}`, `s${second}`, `s${third}`],
      ["sort", `t${first}`, "store", `l${second}`],
      ["lmpop", 2, `l${first}`, `l${second}`, "left", "count", 2],
      ["touch", run.key(), run.key()],
    ];
    if (run.below(60) > 0) return lines[run.below(lines.length)]!;
    return ([["flushdb"], ["flushall"], ["swapdb", 0, 1]] as const)[run.below(3)]!;
  }
}
