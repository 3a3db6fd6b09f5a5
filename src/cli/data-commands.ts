// The subcommands that need most of the database's code. They share one lazy import, because each
// further import divides the bundle into more files, which a starting server opens all at once.
export { addBackupCommand } from "./backup/backup-command.ts";
export { addExportCommand } from "./backup/export-command.ts";
export { addRestoreCommand } from "./backup/restore-command.ts";
export { addCheckCommand } from "./check-command.ts";
export { addConfigCommand } from "./config-command.ts";
export { addConvertCommand } from "./convert-command.ts";
