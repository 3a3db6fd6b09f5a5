// The subcommands that need most of the database's code. They share one lazy import, because each
// further import divides the bundle into more files, which a starting server opens all at once.
import type { Command } from "commander";
import { addBackupCommand } from "./backup/backup-command.ts";
import { addExportCommand } from "./backup/export-command.ts";
import { addRestoreCommand } from "./backup/restore-command.ts";
import { addCheckCommand } from "./check-command.ts";
import { addConfigCommand } from "./config-command.ts";
import { addConvertCommand } from "./convert-command.ts";

type AddCommand = (program: Command) => void;
type Name = "backup" | "check" | "config" | "convert" | "export" | "restore";

/** The functions that add these subcommands to the program. */
export const dataSubcommands: Readonly<Record<Name, AddCommand>> = {
  backup: addBackupCommand,
  check: addCheckCommand,
  config: addConfigCommand,
  convert: addConvertCommand,
  export: addExportCommand,
  restore: addRestoreCommand,
};
