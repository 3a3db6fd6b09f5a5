// Tests what a coordinator tells participants about running, aborted and undecided transactions.
import { expect, test, vi } from "vitest";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { finalizeTxnCommand, readStatusReply } from "../../commands/internal/txn-steps.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { notExecuted } from "../../replica/outcome.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { LogPort } from "./log-port.ts";
import { TxnCoordinator } from "./txn-coordinator.ts";
import { TxnFinalizer, UNCHANGED } from "./txn-finalizer.ts";

function setUp(term: number) {
  const run = vi.fn<LogPort["run"]>(async () => notExecuted("CLUSTERDOWN no leader"));
  const port = { run, read: async () => null };
  const applier = new Applier(new ShardKeyspace({ seed0: 1, seed1: 2, shard: 3 }), appliedCommands);
  const replica = { state: applier, clock: { acceptedMsMax: Infinity } };
  return { run, coordinator: new TxnCoordinator(3, term, replica, port, new TxnFinalizer(port)) };
}

test("a participant waits for a running transaction, and is released when it aborts", async () => {
  const { coordinator, run } = setUp(1);
  const txn = coordinator.begin();
  expect(coordinator.answerStatusQuery(txn, 1)).toBeNull();
  await coordinator.end(txn, [1, 2], UNCHANGED);
  expect(run.mock.calls.map(([shard, command]) => [shard, command])).toEqual([
    [1, finalizeTxnCommand],
    [2, finalizeTxnCommand],
  ]);
  expect(readStatusReply(coordinator.answerStatusQuery(txn, 1)!).changes).toHaveLength(0);
});

test("only a later leader decides a transaction whose commit has an unknown outcome", async () => {
  const { coordinator } = setUp(2);
  const txn = coordinator.begin();
  await coordinator.end(txn, [1], null);
  expect(coordinator.answerStatusQuery(txn, 1)).toBeNull();
  expect(setUp(1).coordinator.answerStatusQuery(txn, 1)).toBeNull();
  expect(readStatusReply(setUp(3).coordinator.answerStatusQuery(txn, 1)!).changes).toHaveLength(0);
});
