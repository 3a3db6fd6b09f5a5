// OpenTelemetry tracing, and KV.TRACE, which adds a client's next command to the client's own
// trace.
import { parseTraceParent } from "../../../telemetry/trace-parent.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Feature } from "../../core/feature.ts";
import type { Session } from "../../core/session.ts";
import { family } from "../../commands/family.ts";
import { Tracer } from "./tracer.ts";

const NO_PARENT = "ERR invalid traceparent. Expected 00-TRACEID-SPANID-FLAGS in hexadecimal digits";

function trace(session: Session, args: Args, reply: ReplyWriter): void {
  const parent = parseTraceParent(args.text(1));
  if (parent === null) {
    reply.error(NO_PARENT);
    return;
  }
  const { server, state } = session;
  const tracer = server.get(Tracer);
  if (tracer.exporter !== null && parent.isSampled && state.authenticated) {
    tracer.parents.set(session, parent);
    // Make the session yield after this command, because the tracer considers only the first
    // command of each run of input.
    server.batch.work = Infinity;
  }
  reply.simple("OK");
}

const commands = family("connection", [
  {
    name: "kv.trace",
    // Any command that a client may run can be traced, so this needs no permission.
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "no_multi"],
    summary: "Adds the connection's next command to a trace, if the node exports traces.",
    syntax: "traceparent",
    since: "0.1.0",
    run: trace,
  },
]);

export const tracingFeature: Feature = {
  parts: [Tracer],
  services: { tracing: Tracer },
  commands,
  metricsAfter: {
    kvorum_command_run_seconds: [
      {
        name: "kvorum_trace_spans_total",
        type: "counter",
        help:
          "Trace spans by outcome: accepted by the collector (`sent`), rejected by it " +
          "(`refused`), or discarded because the collector or the traced request took too long " +
          "(`dropped`). Absent without `--trace-endpoint`.",
        labels: ["outcome"],
        read: (server, samples) => {
          const { exporter } = server.get(Tracer);
          if (exporter === null) return;
          samples.add(exporter.sent, "sent");
          samples.add(exporter.rejected, "refused");
          samples.add(exporter.dropped, "dropped");
        },
      },
    ],
  },
};
