// `kvorum shard`: lists shards and changes the placement plan (the desired shards with their slots
// and nodes), through any node. Without `--no-wait`, a change waits until the cluster has reached
// the requested layout, or reports why it cannot.
import { Argument, type Command, Option } from "commander";
import { terminalColumns } from "../../terminal/text-table.ts";
import { numberParser } from "../arguments.ts";
import { type ConfirmFlags, addConfirmFlags, confirm, printResult } from "../confirm.ts";
import { addConnectFlags, type ConnectFlags, withClient } from "../connect-flags.ts";
import { abandon, ABANDON_ABOUT } from "./shard-abandon.ts";
import {
  readShards,
  shardsText,
  changeShards,
  recommendationText,
  readRecommendation,
} from "./shard-list.ts";
import {
  waitForShards,
  moveGoal,
  removeGoal,
  reshardGoal,
  splitGoal,
  type LayoutGoal,
} from "./shard-wait.ts";

const ABOUT = `
A shard owns a subset of the 16384 hash slots. Each shard is a Raft group with
its own log and leader, so several nodes can process writes in parallel.
Sharding is transparent to clients: any node accepts every command, even during
resharding.

Examples:
  kvorum shard reshard 3 --dry-run  preview resharding into three shards
  kvorum shard reshard 3            reshard, and wait until it is complete
  kvorum shard reshard 1            merge back into a single shard
  kvorum shard split 1              split shard 1 in two, without moving data
  kvorum shard plan                 show the balancer's recommendation
  kvorum shard list                 show leaders and migrations in progress`;

const RESHARD_ABOUT = `
Slots migrate online, a few megabytes at a time. Writes to a migrating slot wait
for tens of milliseconds. Interrupting this command (Ctrl-C) does not stop the
migration. Run kvorum shard list to see its progress.

The exit code is 0 when resharding is complete. It is 1 if resharding cannot
complete because a shard has no quorum, a slot is too large to migrate, or
another command changes the placement plan. To add shards without migrating
slots, use kvorum shard split.

Examples:
  kvorum shard reshard 4
  kvorum shard reshard 8 --replication-factor 3
  kvorum shard reshard 4 --yes --no-wait --json`;

const SPLIT_ABOUT = `
Each replica of the shard divides its own data, so nothing crosses the network
and slots of any size can be split off. Clients wait only for the first election
of the new shards. If there are more hosts than replicas, the replicas of the
new shards then move in the background. Run kvorum status to see their progress.

Without slots, the shard is split into parts with equal numbers of slots, and
keeps the first. With slots, those go to one new shard.

Examples:
  kvorum shard split 1
  kvorum shard split 2 --parts 4 --dry-run
  kvorum shard split 1 7 100-199`;

const PLAN_ABOUT = `
A cluster shards itself automatically if it has more hosts than the replication
factor, or if one node is saturated while others have spare capacity. The
balancer rebalances load and data, and merges shards again after an hour of low
load. The balance setting controls it: on, advise (only recommend) or off.

Until it nears its capacity, a cluster stays in one shard if it is almost empty
and idle, or if its transactions, scripts or multi-key commands span hash slots.

Examples:
  kvorum shard plan
  kvorum cli config set balance advise`;

const REPLICATION_FACTOR_ABOUT = `
If there are more hosts than replicas, each host stores part of the data
according to its capacity, and every new host adds capacity. A factor of 3
tolerates one host failure; 5 tolerates two. New clusters use 3.

The command returns when slot migration is complete. Run kvorum status to see
replicas that are still being created.

Examples:
  kvorum cluster replication-factor 3 --dry-run
  kvorum cluster replication-factor all`;

type ShardFlags = ConnectFlags & ConfirmFlags & { readonly wait: boolean };

type ReshardFlags = ShardFlags & { readonly replicationFactor?: number };

/** Adds `kvorum shard` with its subcommands. */
export function addShardCommand(program: Command): void {
  const shard = program
    .command("shard")
    .summary("list and split shards, reshard and migrate hash slots");
  shard.addHelpText("after", ABOUT);
  addConnectFlags(shard.command("list"))
    .summary("list shards with their leaders, slots and data size")
    .option("--json", "print the result as JSON", false)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const shardList = await withClient(flags, readShards);
      printResult(flags, shardList, shardsText(shardList, Date.now()));
    });
  addConnectFlags(shard.command("plan"))
    .summary("show the balancer's recommendation and its reason")
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", PLAN_ABOUT)
    .action(async (flags: ConnectFlags & { readonly json: boolean }) => {
      const advice = await withClient(flags, readRecommendation);
      printResult(flags, advice, recommendationText(advice, terminalColumns()));
    });
  addReshardCommand(shard);
  addSplitCommand(shard);
  addChangeCommand(shard, "add")
    .summary("add empty shards, as targets for kvorum shard move")
    .argument("[count]", "number of shards to add", readNumber, 1)
    .addHelpText("after", "\nExamples:\n  kvorum shard add\n  kvorum shard add 2 --yes")
    .action((count: number, flags: ShardFlags) =>
      confirmAndChange(flags, ["ADD", `${count}`], () => null),
    );
  addChangeCommand(shard, "move")
    .summary("migrate hash slots to a shard")
    .argument("<id>", "ID of the target shard, as shown by kvorum shard list", readNumber)
    .argument("<slots...>", "slots or slot ranges, such as 7 100-199")
    .addHelpText(
      "after",
      "\nExamples:\n  kvorum shard move 2 0-99\n  kvorum shard move 1 7 100-199",
    )
    .action((id: number, slots: readonly string[], flags: ShardFlags) =>
      confirmAndChange(flags, ["MOVE", `${id}`, ...slots], moveGoal(id, slots)),
    );
  addChangeCommand(shard, "remove")
    .summary("migrate a shard's slots to the other shards and remove it")
    .argument("<id>", "shard ID, as shown by kvorum shard list", readNumber)
    .addHelpText("after", "\nExamples:\n  kvorum shard remove 3 --dry-run\n  kvorum shard remove 3")
    .action((id: number, flags: ShardFlags) =>
      confirmAndChange(flags, ["REMOVE", `${id}`], removeGoal(id)),
    );
  addAbandonCommand(shard);
}

function addReshardCommand(shard: Command): void {
  const factor = new Option(
    "--replication-factor <count>",
    "number of replicas of each shard: 1, 3 or 5",
  );
  addChangeCommand(shard, "reshard")
    .summary("set the number of shards and distribute the slots evenly")
    .argument("<count>", "number of shards; 1 merges all shards", readNumber)
    .addOption(factor.argParser(readNumber))
    .addHelpText("after", RESHARD_ABOUT)
    .action((count: number, flags: ReshardFlags) => {
      const replicas = flags.replicationFactor;
      const copies = replicas === undefined ? [] : ["COPIES", `${replicas}`];
      return confirmAndChange(flags, ["SPREAD", `${count}`, ...copies], reshardGoal(count));
    });
}

function addSplitCommand(shard: Command): void {
  const command = addChangeCommand(shard, "split")
    .summary("split a shard in place, without migrating data")
    .argument("<id>", "shard ID, as shown by kvorum shard list", readNumber)
    .argument("[slots...]", "slots or slot ranges to split off, such as 7 100-199")
    .option("--parts <count>", "number of equal parts (default: 2)", readNumber)
    .addHelpText("after", SPLIT_ABOUT);
  command.action(
    async (
      id: number,
      slots: readonly string[],
      flags: ShardFlags & { readonly parts?: number },
    ) => {
      if (slots.length > 0 && flags.parts !== undefined) {
        command.error("error: specify either slots or --parts, not both");
      }
      const { parts = 2 } = flags;
      const how = slots.length > 0 ? ["SLOTS", ...slots] : ["PARTS", `${parts}`];
      const goal = splitGoal(await withClient(flags, readShards), parts - 1);
      await confirmAndChange(flags, ["SPLIT", `${id}`, ...how], goal);
    },
  );
}

function addAbandonCommand(shard: Command): void {
  addChangeCommand(shard, "abandon")
    .summary("abandon a shard that has lost its quorum permanently")
    .argument("<id>", "shard ID, as shown by kvorum shard list", readNumber)
    .option("--from <node>", "keep the replica on this node (ID or HOST:PORT)")
    .addHelpText("after", ABANDON_ABOUT)
    .action(abandon);
}

/** Adds `replication-factor` to `kvorum cluster`. */
export function addReplicationFactorCommand(cluster: Command): void {
  const factor = new Argument("<count>", "number of hosts that store each key");
  addChangeCommand(cluster, "replication-factor")
    .summary("set the replication factor and rebalance the data")
    .addArgument(factor.choices(["1", "3", "5", "all"]))
    .addHelpText("after", REPLICATION_FACTOR_ABOUT)
    .action((count: string, flags: ShardFlags) =>
      confirmAndChange(flags, ["COPIES", count], () => null),
    );
}

function addChangeCommand(shard: Command, name: string): Command {
  const command = addConnectFlags(addConfirmFlags(shard.command(name)));
  return command.option("--no-wait", "return immediately; the change continues in the background");
}

/** Runs a KV.SHARD change as a dry run, prompts for confirmation, applies it and waits for it. */
async function confirmAndChange(
  flags: ShardFlags,
  args: readonly string[],
  goal: LayoutGoal,
): Promise<void> {
  const effect = await changeShards(flags, ...args, "DRYRUN");
  if (!(await confirm(effect, flags))) return;
  await changeShards(flags, ...args);
  if (!flags.wait) {
    printResult(flags, { done: false, effect }, `started: ${effect}`);
    return;
  }
  const shardList = await waitForShards(flags, goal);
  printResult(flags, { done: true, effect, ...shardList }, shardsText(shardList, Date.now()));
}

const readNumber = numberParser("Expected a positive integer.", /^[1-9]\d{0,8}$/);
