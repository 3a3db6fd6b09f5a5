// Maps the manual failover and node removal commands of Redis to leadership transfers and
// membership changes. Any node accepts these commands.
import { integerArgument } from "../../commands/arguments.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { SessionCommand } from "../core/feature.ts";
import { runAdminOperation } from "../core/deferred-replies.ts";
import type { Session } from "../core/session.ts";
import { echoed, family, type SessionCommandRow } from "./family.ts";
import type { NodeDetail } from "../report/cluster-report.ts";

const USE_JOIN_INSTEAD =
  "ERR Kvorum replicates with Raft and cannot be made a replica by command. To add a replica, " +
  "start a node with --join HOST:PEERPORT";

function transferLeadership(session: Session, to: number): void {
  runAdminOperation(session, to === 0 ? "" : `node ${to}`, async () => {
    await session.server.node.transferLeadership(to);
  });
}

/** CLUSTER FAILOVER. As in Redis, it is sent to the node that should become the leader. */
function takeOver(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3 || (args.count === 3 && !args.is(2, "FORCE") && !args.is(2, "TAKEOVER"))) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  transferLeadership(session, session.server.node.identity.nodeId);
}

function forget(session: Session, args: Args, reply: ReplyWriter): void {
  const name = args.text(2);
  const isNamed = (member: NodeDetail): boolean =>
    member.name === name.toLowerCase() || String(member.id) === name;
  const member = session.server.node.report.nodes().find(isNamed);
  if (member === undefined) {
    reply.error(`ERR Unknown node ${echoed(args, 2)}`);
    return;
  }
  runAdminOperation(session, `node ${member.id}`, () => session.server.node.removeNode(member.id));
}

/** `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms]`. FORCE and TIMEOUT have no effect. */
function failOver(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count === 2 && args.is(1, "ABORT")) {
    reply.error("ERR No failover in progress.");
    return;
  }
  let to: NodeDetail | null | undefined = null;
  for (let at = 1; at < args.count; at++) {
    if (args.is(at, "TO") && at + 2 < args.count && to === null) {
      const host = args.text(at + 1);
      const port = integerArgument(args, at + 2);
      to = session.server.node.report
        .nodes()
        .find(
          (member) => member.host === host && [member.announcedPort, member.port].includes(port),
        );
      at += 2;
    } else if (args.is(at, "TIMEOUT") && at + 1 < args.count) {
      if (Number.isNaN(integerArgument(args, ++at))) {
        reply.error(NOT_AN_INTEGER);
        return;
      }
    } else if (!args.is(at, "FORCE") || to === null) {
      reply.error(SYNTAX_ERROR);
      return;
    }
  }
  if (to === undefined) reply.error("ERR FAILOVER target HOST and PORT is not a replica.");
  else transferLeadership(session, to?.id ?? 0);
}

/** The CLUSTER subcommands that change the membership or the leader. */
export const clusterAdminRows: readonly SessionCommandRow[] = [
  {
    name: "failover",
    flags: ["admin", "noscript", "stale", "no_multi"],
    summary: "Transfers leadership to this node, and replies when the transfer is complete.",
    syntax: "[FORCE|TAKEOVER]",
    since: "3.0.0",
    run: takeOver,
  },
  {
    name: "forget",
    flags: ["admin", "noscript", "stale", "no_multi"],
    summary: "Permanently removes a node from the cluster.",
    syntax: "node-id",
    since: "3.0.0",
    run: forget,
  },
];

/**
 * Accepts `NO ONE`, which admin scripts send to make a node writable. It has no effect, because
 * every node accepts writes and finds the leader automatically.
 */
function replicaOf(_session: Session, args: Args, reply: ReplyWriter): void {
  if (args.is(1, "NO") && args.is(2, "ONE")) reply.ok();
  else reply.error(USE_JOIN_INSTEAD);
}

const REPLICA_OF = {
  flags: ["admin", "noscript", "stale"],
  summary: "Accepts only NO ONE, which has no effect because every node accepts writes.",
  syntax: "NO ONE",
  run: replicaOf,
} as const;

/** FAILOVER, REPLICAOF and SLAVEOF. */
export const failoverCommands: readonly SessionCommand[] = family("server", [
  {
    name: "failover",
    flags: ["admin", "noscript", "stale", "no_multi"],
    summary: "Transfers leadership to another node, and replies when the transfer is complete.",
    syntax: "[TO host port:integer [FORCE]] [ABORT] [TIMEOUT milliseconds:integer]",
    since: "6.2.0",
    run: failOver,
  },
  { ...REPLICA_OF, name: "replicaof", since: "5.0.0" },
  { ...REPLICA_OF, name: "slaveof", since: "1.0.0" },
]);
