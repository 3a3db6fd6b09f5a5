// The status commands for operators and tools: INFO, ROLE, TIME, LOLWUT and MODULE LIST.
import { MODULES } from "../../commands/modules.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { Feature } from "../core/feature.ts";
import { info, infoTask } from "../info/info.ts";
import { UsedMemory } from "../info/used-memory.ts";
import { isMaster, portFor } from "../core/redirection.ts";
import type { Session } from "../core/session.ts";
import { comparableShards, combinedProgress } from "../report/shard-sums.ts";
import { container, family, writeMap } from "./family.ts";

function role(session: Session, _args: Args, reply: ReplyWriter): void {
  if (isMaster(session)) writeLeaderRole(session, reply);
  else writeFollowerRole(session, reply);
}

function writeLeaderRole(session: Session, reply: ReplyWriter): void {
  const { node } = session.server;
  const members = node.report.nodeCount() === 1 ? [] : node.report.nodes();
  const replicas = members.filter((member) => !member.isSelf && member.isOnline);
  reply.array(3);
  reply.bulkText("master");
  reply.integer(combinedProgress(comparableShards(node.report.localShards())).commitIndex);
  reply.array(replicas.length);
  for (const replica of replicas) {
    reply.array(3);
    reply.bulkText(replica.host);
    reply.bulkText(String(portFor(session, replica)));
    reply.bulkText(String(replica.durableIndex ?? 0));
  }
}

function writeFollowerRole(session: Session, reply: ReplyWriter): void {
  const { node } = session.server;
  const leader = node.report.nodes().find((member) => member.isLeader);
  reply.array(5);
  reply.bulkText("slave");
  reply.bulkText(leader?.host ?? "");
  reply.integer(leader === undefined ? 0 : portFor(session, leader));
  reply.bulkText(leader === undefined ? "connect" : leader.isOnline ? "connected" : "connecting");
  reply.integer(leader === undefined ? -1 : node.report.progress().appliedIndex);
}

function time(session: Session, _args: Args, reply: ReplyWriter): void {
  const { microseconds, clock } = session.server;
  const usec = microseconds.at(clock.wallMs(), clock.monotonicMs());
  reply.array(2);
  reply.bulkText(String(Math.floor(usec / 1e6)));
  reply.bulkText(String(usec % 1e6));
}

function lolwut(session: Session, _args: Args, reply: ReplyWriter): void {
  const { version } = session.server.node.identity;
  reply.verbatim("txt", `Kvorum ver. ${version}: a majority agrees.\n`);
}

const own = family("server", [
  {
    name: "info",
    flags: ["loading", "stale"],
    categories: ["dangerous"],
    summary: "Returns information and statistics about the server, by section.",
    syntax: "[section [section ...]]",
    since: "1.0.0",
    run: info,
  },
  {
    name: "role",
    flags: ["noscript", "loading", "stale", "fast"],
    categories: ["admin", "dangerous"],
    summary: "Returns the replication role of this node, with its followers or its leader.",
    since: "2.8.12",
    run: role,
  },
  {
    name: "time",
    flags: ["loading", "stale", "fast"],
    summary: "Returns the server time as Unix seconds and microseconds.",
    since: "2.6.0",
    run: time,
  },
  {
    name: "lolwut",
    flags: ["readonly", "fast"],
    summary: "Returns the Kvorum version.",
    syntax: "[VERSION version:integer]",
    since: "5.0.0",
    run: lolwut,
  },
]);

const modules = container(
  {
    name: "module",
    group: "server",
    summary: "A container for module commands.",
    since: "4.0.0",
  },
  [
    {
      name: "list",
      flags: ["admin", "noscript"],
      summary: "Lists ReJSON and search, which are built in. Other modules cannot be loaded.",
      since: "4.0.0",
      run: (_session, _args, reply) => {
        reply.array(MODULES.length);
        for (const each of MODULES) writeMap(reply, each);
      },
    },
  ],
);

export const statusFeature: Feature = {
  commands: [...own, ...modules],
  parts: [UsedMemory],
  tasks: [infoTask],
};
