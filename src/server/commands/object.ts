// OBJECT, whose subcommands are data commands but for HELP.
import type { SessionCommand } from "../core/command-entry.ts";
import { container } from "./family.ts";

/** OBJECT and OBJECT HELP. */
export const objectContainer: readonly SessionCommand[] = container(
  {
    name: "object",
    group: "generic",
    summary: "A container for commands on how a value is kept.",
    since: "2.2.3",
  },
  [],
);
