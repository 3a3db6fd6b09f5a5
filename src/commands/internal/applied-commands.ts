// The table of all commands that a Raft log entry or a leader's batch can contain.
import type { DataCommand } from "../command.ts";
import { recordCommand } from "../keys/keys.ts";
import { endSessionsCommand } from "./end-sessions.ts";
import { shardCommands } from "./end-shard.ts";
import { evictKeysCommand } from "./evict-keys.ts";
import { expiryCommands } from "./expire-slots.ts";
import { lastNumberCommand, replicateCommand } from "./standby-changes.ts";
import { txnCommands } from "./txn-commands.ts";
import { CommandTable, dataCommands } from "../table.ts";
import {
  findTokenCommand,
  hasTokenCommand,
  onceCommand,
  stampedOnceCommand,
  storeTokenCommand,
} from "./once.ts";
import { systemSetCommand } from "./system.ts";
import { scripted, scriptCommand, scriptPipelineCommand } from "./script.ts";
import { importSlotsCommand, lockSlotsCommand } from "./migration-steps.ts";
import {
  releaseSlotsCommand,
  abortMigrationCommand,
  unlockSlotsCommand,
} from "../../old-data/commands/migration-steps.ts";
import { lookUpReplyCommand } from "./reply-lookup.ts";
import { releaseEntriesCommand } from "./release-entries.ts";
import { readKeysCommand } from "./read-keys.ts";
import { readStepsCommand } from "./read-steps.ts";
import { readyInCommand } from "./ready-in.ts";
import { effectsCommand, expectCommand, rawReplyCommand } from "./steps.ts";
import { entryPositionCommand } from "./entry-position.ts";
import { execCommand } from "./transaction.ts";
import { countKeysCommand, listKeysCommand } from "./count-keys.ts";
import { watchVersionsCommand } from "./watch-versions.ts";
import { leaderRequests } from "./leader-requests.ts";

const SCRIPTED: ReadonlyMap<DataCommand, DataCommand> = new Map([
  [execCommand, scripted(execCommand, "kvorum.scripted-exec")],
  [stampedOnceCommand, scripted(stampedOnceCommand, "kvorum.scripted-once")],
]);

/**
 * For a command that contains other operations, returns the command itself or, if one of them is a
 * script, its scripted variant, which the leader runs before logging it (see `script.ts`).
 */
export function scriptedIf(hasScripts: boolean, command: DataCommand): DataCommand {
  return hasScripts ? SCRIPTED.get(command)! : command;
}

/** An EXEC that is rolled back if a command fails. The leader runs it tentatively first. */
export const atomicExecCommand: DataCommand = scripted(execCommand, "kvorum.atomic-exec", "0.3.0");

/** The commands that a replica can apply: the client commands and the internal ones. */
export const appliedCommands: CommandTable<DataCommand> = new CommandTable([
  ...dataCommands,
  execCommand,
  rawReplyCommand,
  expectCommand,
  watchVersionsCommand,
  recordCommand,
  ...expiryCommands,
  releaseEntriesCommand,
  evictKeysCommand,
  systemSetCommand,
  onceCommand,
  stampedOnceCommand,
  findTokenCommand,
  hasTokenCommand,
  storeTokenCommand,
  effectsCommand,
  scriptCommand,
  scriptPipelineCommand,
  ...SCRIPTED.values(),
  atomicExecCommand,
  lockSlotsCommand,
  importSlotsCommand,
  releaseSlotsCommand,
  abortMigrationCommand,
  unlockSlotsCommand,
  ...txnCommands,
  readKeysCommand,
  readStepsCommand,
  countKeysCommand,
  listKeysCommand,
  lookUpReplyCommand,
  readyInCommand,
  endSessionsCommand,
  ...shardCommands,
  entryPositionCommand,
  replicateCommand,
  lastNumberCommand,
  ...leaderRequests,
]);
