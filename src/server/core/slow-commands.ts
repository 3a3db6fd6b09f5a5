// Passes slow commands that ran here for the clients of other nodes to SLOWLOG and LATENCY.
import type { ForwardTimeListener } from "../../replica/forwarding/forward-receiver.ts";
import type { RespServer } from "./resp-server.ts";

/** Only the forwarding node knows the real client, so that node is reported in its place. */
export function forwardTimeListenerOf(server: RespServer): ForwardTimeListener {
  return (from, command, usec, args) => {
    const entry = usec < server.slowUsec ? undefined : server.commands.byName(command.name);
    if (entry === undefined) return;
    const sender = server.node.report.nodes().find(({ id }) => id === from);
    const client = { address: `${sender?.host ?? "?"}:${sender?.port ?? 0}`, name: `node-${from}` };
    for (const part of server.parts) part.onSlow?.(client, entry, usec, args);
  };
}
