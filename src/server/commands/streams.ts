// XGROUP and XINFO, whose subcommands are data commands but for HELP.
import type { SessionCommand } from "../core/command-entry.ts";
import { container } from "./family.ts";

/** XGROUP and XINFO with their HELP. */
export const streamContainers: readonly SessionCommand[] = [
  ...container(
    {
      name: "xgroup",
      group: "stream",
      summary: "A container for commands on groups of consumers.",
      since: "5.0.0",
    },
    [],
  ),
  ...container(
    {
      name: "xinfo",
      group: "stream",
      summary: "A container for commands on what streams hold.",
      since: "5.0.0",
    },
    [],
  ),
];
