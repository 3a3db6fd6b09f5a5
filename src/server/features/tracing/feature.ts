// KV.TRACE: the client's own trace takes in its next command.
import { parseTraceParent } from "../../../observe/trace-parent.ts";
import type { Args } from "../../../resp/args.ts";
import type { Reply } from "../../../resp/reply.ts";
import type { SessionCommand } from "../../core/command-entry.ts";
import type { Session } from "../../core/session.ts";
import { family } from "../../commands/family.ts";

const NO_PARENT = "ERR this is no traceparent: 00-TRACEID-SPANID-FLAGS in hexadecimal digits";

function trace(session: Session, args: Args, reply: Reply): void {
  const parent = parseTraceParent(args.text(1));
  if (parent === null) {
    reply.error(NO_PARENT);
    return;
  }
  const { server, state } = session;
  if (server.tracer !== null && parent.isSampled && state.authenticated) {
    state.traceParent = parent;
    // The next command begins a burst, where the tracer looks.
    server.work = Infinity;
  }
  reply.simple("OK");
}

/** KV.TRACE. */
export const traceCommands: readonly SessionCommand[] = family("connection", [
  {
    name: "kv.trace",
    // Whatever a client may do, it may have it traced.
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "no_multi"],
    summary: "Makes the connection's next command part of a trace, where the node sends traces.",
    syntax: "traceparent",
    since: "8.6.0",
    run: trace,
  },
]);
