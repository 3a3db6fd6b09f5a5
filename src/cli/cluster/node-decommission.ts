// `kvorum node decommission`: drains a node (moves its replicas away) and removes it. Every step is
// idempotent, so after a connection or server error the procedure is retried through the next node.
// The cluster, not this code, checks that each step is safe.
import { setTimeout as pause } from "node:timers/promises";
import { DbError } from "../../base/errors.ts";
import { type RespClient, withAddress } from "../../client/resp-client.ts";
import { textOf } from "../../resp/reply-reader.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { type ConfirmFlags, confirm, printResult } from "../confirm.ts";
import { addressOf, type ConnectFlags, withClient } from "../connect-flags.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { callOrThrow } from "../../client/replies.ts";
import { listNodes, readRunningStatus } from "./cluster-status.ts";
import { STALL_MS_MAX } from "./node-drain.ts";
import { readShards } from "./shard-list.ts";

const POLL_MS = 250;
/** A removal may have to wait for a leadership transfer, an election and a quorum. */
const REPLY_MS_MAX = 20_000;

/** The remaining work of a decommission. */
interface DecommissionProgress {
  /**
   * The number of shards in which the node votes, excluding the system shard (shard 1, which every
   * node stores). Null once the node is removed.
   */
  readonly shards: number | null;
  readonly why: string;
}

const REMOVED: DecommissionProgress = { shards: null, why: "" };

/** Drains and removes node `id`, after confirmation. */
export async function decommission(id: number, flags: ConnectFlags & ConfirmFlags): Promise<void> {
  const { addresses, effect } = await withClient(flags, async (client) => {
    const { nodeId, leaderId, nodes } = await readRunningStatus(client);
    const remaining = nodes.filter((each) => each.id !== id);
    // A node that was already removed has no leader and cannot do the dry run. The other nodes are
    // queried after the confirmation instead.
    const mayBeRemoved = id === nodeId && leaderId === 0 && !flags.dryRun;
    const drainEffect = mayBeRemoved
      ? ""
      : `; ${textOf(await callOrThrow(client, "KV.SHARD", "DRAIN", `${id}`, "DRYRUN"))}`;
    const online = remaining.filter(({ isOnline }) => isOnline).length;
    const rest = `remaining nodes: ${remaining.length} (${online} online)`;
    const risk = remaining.length < 3 ? ", too few for failover" : "";
    const text = `node ${id} will be drained and removed; ${rest}${risk}${drainEffect}`;
    return { addresses: await listNodes(client), effect: text };
  });
  if (!(await confirm(effect, flags))) return;
  await retryUntilRemoved(id, flags, [flags, ...addresses]);
  printResult(
    flags,
    { done: true, effect },
    `node ${id} is decommissioned. You can now stop its service`,
  );
}

async function retryUntilRemoved(
  id: number,
  flags: ConnectFlags,
  addresses: readonly Pick<ConnectFlags, "host" | "port">[],
): Promise<void> {
  using progress = new ProgressLine();
  let [at, least, progressedMs, why] = [0, Infinity, performance.now(), "no node responds"];
  // Do not request the drain on every poll, because each admin operation is logged.
  const poll = (client: RespClient): Promise<DecommissionProgress> =>
    step(client, id, least === Infinity);
  while (performance.now() - progressedMs < STALL_MS_MAX) {
    const { host, port } = addresses[at % addresses.length]!;
    const address = { ...addressOf(flags), host, port };
    try {
      const rest = await withAddress(address, poll, REPLY_MS_MAX);
      if (rest.shards === null) return;
      if (rest.shards < least) [least, progressedMs] = [rest.shards, performance.now()];
      ({ why } = rest);
    } catch (error) {
      // A killed node resets its connections, so system errors are retried too, not only
      // `DbError`.
      if (!(error instanceof Error) || !("code" in error)) throw error;
      // A connection error is less informative than an earlier reply from another node.
      if (error.code === "REFUSED" || least === Infinity) why = error.message;
      at++;
    }
    progress.show(why, null);
    await pause(POLL_MS);
  }
  const next =
    "Check kvorum status for a lack of capacity. " +
    `Run the command again, or cancel with kvorum node drain ${id} --undo`;
  throw new DbError("NOT_DRAINED", `could not decommission node ${id}: ${why}. ${next}`);
}

async function step(
  client: RespClient,
  id: number,
  mustDrain: boolean,
): Promise<DecommissionProgress> {
  const { nodeId, leaderId, nodes } = await readRunningStatus(client);
  // Trust only the leader's member list, because a follower may not have seen the node join yet.
  if (leaderId === nodeId && nodes.every((node) => node.id !== id)) return REMOVED;
  // A node without a leader, such as a removed one, would report stale state forever.
  if (leaderId === 0) throw new DbError("NO_STATUS", `node ${nodeId} has no leader`);
  if (mustDrain) await callOrThrow(client, "KV.SHARD", "DRAIN", `${id}`);
  const { shards } = await readShards(client);
  // Every node has the system shard. The removal itself transfers its vote and leadership.
  const votingShards = shards.filter(
    (shard) => shard.id !== SYSTEM_SHARD && shard.voters.includes(id),
  );
  if (votingShards.length > 0)
    return { shards: votingShards.length, why: `replicas left to move: ${votingShards.length}` };
  await callOrThrow(client, "CLUSTER", "FORGET", `${id}`);
  return REMOVED;
}
