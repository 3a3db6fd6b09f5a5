// Every command that clients can call, in one list.
import type { DataCommand } from "../commands/command.ts";
import { recordCommand } from "../commands/keys/keys.ts";
import { dataCommands } from "../commands/table.ts";
import type { SessionCommand } from "./core/command-entry.ts";
import { sessionCommands } from "./commands/table.ts";
import { onceCommands } from "./features/transactions/once.ts";
import { transactionCommands } from "./features/transactions/feature.ts";

/** Commands that the server adds to those on data. */
export const ownCommands: readonly (DataCommand | SessionCommand)[] = [
  ...sessionCommands,
  ...transactionCommands,
  ...onceCommands,
  recordCommand,
];

/** What a server is made with. */
export const serverCommands: readonly (DataCommand | SessionCommand)[] = [
  ...dataCommands,
  ...ownCommands,
];
