// The list of the internal commands of cross-shard transactions.
import type { DataCommand } from "../command.ts";
import { commandHalves } from "./command-halves.ts";
import { commitTxnCommand } from "./txn-commit.ts";
import { commitPartsCommand } from "./txn-decision.ts";
import { lockTxnCommand } from "./txn-lock.ts";
import { runPartCommand } from "./txn-part.ts";
import {
  abortTxnCommand,
  cleanUpTxnsCommand,
  finalizeTxnCommand,
  prepareTxnCommand,
} from "./txn-steps.ts";
import { exportValuesCommand, lookUpCommand, storeValueCommand } from "./value-transfer.ts";

export const txnCommands: readonly DataCommand[] = [
  prepareTxnCommand,
  finalizeTxnCommand,
  abortTxnCommand,
  cleanUpTxnsCommand,
  commitTxnCommand,
  lockTxnCommand,
  commitPartsCommand,
  runPartCommand,
  exportValuesCommand,
  lookUpCommand,
  storeValueCommand,
  ...commandHalves,
];
