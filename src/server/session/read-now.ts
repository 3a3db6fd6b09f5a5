// Runs a read at once: nothing of its session is open, and this node may answer.
import type { CommandContext } from "../../commands/command.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandEntry } from "../command-entry.ts";
import { refuseDamaged } from "./cold-values.ts";
import type { Session } from "./session.ts";
import { BURST_REPLY_BYTES_MAX } from "./session-output.ts";
import { runQuick, runTimed } from "./timing.ts";

export function readNow(
  session: Session,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
): void {
  const { server } = session;
  entry.calls++;
  server.readAhead.want();
  const from = server.writer.length;
  try {
    if (entry.isFast) {
      server.timedUntilMs = 0;
      runQuick(server, entry, context, args);
    } else runTimed(session, entry, context, args);
  } catch (error) {
    refuseDamaged(session, from, error);
  }
  if (server.writer.length - from > BURST_REPLY_BYTES_MAX) session.output.refuseLong(from);
}
