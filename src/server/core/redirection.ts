// `MOVED`: whom a client should ask instead, for those clients that want to be told.
import { slotOf } from "../../base/slot.ts";
import { visitKeys } from "../../commands/table.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { Session } from "./session.ts";
import type { NodeDetail } from "../report/cluster-report.ts";

/**
 * The redirection for a command with keys, or null: it runs here, or is forwarded.
 *
 * Who came by the cluster port is always redirected, but for reads after READONLY: they go through
 * this node, and are as fresh as any. On the main port it depends on `--redirect`;
 * with `auto`, on whether this very connection asked for the topology.
 *
 * A command may have keys of several shards. Clients send it to where the first one is; it runs at
 * each node that leads one of them.
 */
export function redirectionOf(session: Session, entry: CommandEntry, args: Args): string | null {
  if (!followsRedirects(session) || entry.firstKey >= args.count) return null;
  const { state, server } = session;
  if (state.freshness.consistency === "stale" || (state.readsHere && !entry.isWrite)) return null;
  if (server.backend.isDivided && hasBegunHere(session)) return null;
  const { node } = server;
  const slotAt = (index: number): number =>
    slotOf(args.view, args.offset(index), args.length(index));
  const slot = slotAt(entry.firstKey);
  const leader = node.report.leaderAt(slot);
  if (leader === null || leader.isSelf) return null;
  const isElsewhere = (index: number): boolean =>
    node.report.leaderAt(slotAt(index))?.isSelf !== true;
  if (visitKeys(entry.description.keys, args, isElsewhere) !== 0) return null;
  const { isDivided } = server.backend;
  if (isDivided && !entry.isWrite && !state.redirectedReads.note(slot)) return null;
  return `MOVED ${slot} ${leader.host}:${leader.announcedPort}`;
}

/** A transaction goes on where its first key was, whatever shards have the others. */
function hasBegunHere({ state }: Session): boolean {
  const { transaction, watched } = state;
  return watched !== null || transaction?.entries.some(({ firstKey }) => firstKey > 0) === true;
}

/** The port of a node that is of use to a client: of the kind by which it came in itself. */
export function portFor({ state }: Session, member: NodeDetail): number {
  return state.onClusterPort ? member.announcedPort : member.port;
}

/**
 * Whether this is a master in Redis's words: it leads, or whoever connects to its address may come
 * to the leader, as with `--workers`. No node calls its own address its master's.
 */
export function isMaster(session: Session): boolean {
  const { node } = session.server;
  if (node.report.role() === "leader") return true;
  const members = node.report.nodes();
  const leader = members.find((member) => member.isLeader && !member.isSelf);
  const self = members.find((member) => member.isSelf);
  if (leader === undefined || self === undefined || leader.host !== self.host) return false;
  return portFor(session, leader) === portFor(session, self);
}

function followsRedirects(session: Session): boolean {
  const { state, server } = session;
  if (state.onClusterPort) return true;
  const { redirect } = server.node.settings;
  return redirect === "always" || (redirect === "auto" && state.asksTopology);
}
