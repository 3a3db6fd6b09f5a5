// MONITOR.
import type { SessionCommand } from "../../core/command-entry.ts";
import { family } from "../../commands/family.ts";
import { askWorkers, meansAllWorkers } from "../../core/workers.ts";

/** The command that makes a client a monitor. */
export const monitorCommands: readonly SessionCommand[] = family("server", [
  {
    name: "monitor",
    flags: ["admin", "noscript", "loading", "stale"],
    barrier: true,
    outsideTransactions: true,
    summary: "Shows each command that the clients of this node run, until RESET or the end.",
    since: "1.0.0",
    run: (session, args, reply) => {
      const { monitors } = session.server;
      if (session.state.isMonitor || !meansAllWorkers(session, reply)) {
        monitors.add(session);
        reply.ok();
        return;
      }
      const begin = monitors.addForAllWorkers(session);
      // A silent worker is no error: it runs no commands, and hears of this when it goes on.
      askWorkers(session, "monitor", args, (_answered, late) => {
        begin();
        late.ok();
      });
    },
  },
]);
