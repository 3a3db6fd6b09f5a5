// Queries every node of a cluster for its status, for `kvorum status`, `kvorum dev` and others. It
// uses RESP, because a node may have no HTTP port.
import { DbError } from "../../base/errors.ts";
import { oldServerError } from "../../base/old-server.ts";
import { RUNBOOK } from "../../base/runbook.ts";
import { type ClientAddress, type RespClient, withAddress } from "../../client/resp-client.ts";
import { nodeName } from "../../cluster/names.ts";
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import type { ClusterReport, StatusReport } from "../../server/report/types.ts";
import { callOrThrow, fieldsOf, infoFieldsOf, numberOf, readInfo } from "../../client/replies.ts";
import { durationText } from "../../base/durations.ts";

/** The timeout for querying one node. */
const QUERY_MS_MAX = 2_000;

/** A node as listed by CLUSTER SHARDS. */
interface ListedNode {
  /** `HOST:PORT`. */
  readonly address: string;
  readonly host: string;
  readonly port: number;
  /** The node ID in the format of Redis Cluster. */
  readonly name: string;
}

/** The progress of a node that is still loading its data and cannot report anything else. */
interface StartupStatus {
  readonly percent: number;
  readonly leftMs: number;
  /** True if the data directory is empty, so the node is waiting to join the cluster. */
  readonly isJoining?: boolean;
}

/** The result of querying one node. */
interface NodeQueryResult {
  /** Null if the node did not report its status. */
  readonly report: StatusReport | null;
  /** The reason why there is no report. Empty if there is one. */
  readonly failure: string;
  readonly start: StartupStatus | null;
}

/**
 * A node's own status, combined with what the seed node (the one queried first) reports about it.
 */
export interface QueriedNode extends ListedNode, NodeQueryResult {
  /** Null if the node did not reply, and the seed node's report does not list it. */
  readonly nodeId: number | null;
  readonly zone: string;
  /**
   * True if the node is unreachable from here, but the seed node sees it online. That is not an
   * outage: its host name may resolve only inside the cluster, or a port may be forwarded.
   */
  readonly isUpIndirectly: boolean;
  /** True for the seed node, which supplied the list of nodes. */
  readonly isSeed: boolean;
}

/**
 * Gets the list of nodes from the seed node `seed`, then queries each of them.
 *
 * @returns The nodes sorted by ID, with those that did not reply at the end.
 * @throws DbError if the seed node cannot be queried.
 */
export function queryCluster(seed: ClientAddress): Promise<readonly QueriedNode[]> {
  return withAddress(seed, async (client) => {
    const listed = await listNodes(client);
    const own = await readRunningStatus(client);
    const self = textOf(await client.call("CLUSTER", "MYID"));
    if (listed.every(({ name }) => name !== self)) listed.push(listedNodeOf(seed, self));
    const results = await Promise.all(
      listed.map(async ({ host, port, name }) =>
        name === self ? resultOf(own) : queryNode({ ...seed, host, port }),
      ),
    );
    // Query the seed node again, because it may only now have detected that a node is down.
    const now = results.every(({ report }) => report !== null)
      ? own
      : await readRunningStatus(client);
    const nodes = results.map(({ isUnreachable, ...result }, at): QueriedNode => {
      const listedNode = listed[at]!;
      // A node that is down cannot report its ID, so look it up by name.
      const nodeId = result.report?.nodeId ?? idByName(now, listedNode.name);
      const { isOnline = false, zone = "" } = now.nodes.find(({ id }) => id === nodeId) ?? {};
      const isSeed = listedNode.name === self;
      return Object.assign(result, listedNode, {
        nodeId,
        zone,
        isUpIndirectly: isUnreachable && isOnline,
        isSeed,
      });
    });
    return nodes.toSorted((left, right) => rankOf(left) - rankOf(right));
  });
}

function rankOf({ report }: QueriedNode): number {
  return report?.nodeId ?? Number.MAX_SAFE_INTEGER;
}

/**
 * Returns the ID of the node with this Redis Cluster name, or null if the report does not list it.
 */
export function idByName({ clusterId, nodes }: StatusReport, name: string): number | null {
  return nodes.find(({ id }) => nodeName(clusterId, id) === name)?.id ?? null;
}

/** Returns a node's status, or its progress if it is starting. @throws DbError `NO_STATUS`. */
export async function readStatus(client: RespClient): Promise<StatusReport | StartupStatus> {
  const report = (await readInfo(client, "report")).get("report");
  if (report !== undefined) {
    const status = JSON.parse(report) as StatusReport;
    if (!Array.isArray(status.problems)) throw oldServerError();
    return status;
  }
  const fields = await readInfo(client, "persistence");
  if (fields.get("loading") !== "1") throw noReport();
  const percent = Number(fields.get("loading_loaded_perc"));
  const leftMs = Number(fields.get("loading_eta_seconds")) * 1000;
  return { percent, leftMs, isJoining: fields.get("loading_total_bytes") === "0" };
}

function noReport(): DbError {
  return new DbError("NO_STATUS", "this is not a Kvorum server: its INFO reply has no report");
}

/** Returns a node's status. @throws DbError `NO_STATUS` if the node is still starting. */
export async function readRunningStatus(client: RespClient): Promise<StatusReport> {
  const status = await readStatus(client);
  if (!("percent" in status)) return status;
  const advice =
    status.isJoining === true
      ? `Connect to a node that still has its data. If most nodes have lost theirs, see ${RUNBOOK}`
      : "Wait, or connect to another node";
  throw new DbError("NO_STATUS", `${startupText(status)}. ${advice}`);
}

/** Returns text such as `this node is starting: 40% of its data loaded, 12 s left`. */
export function startupText(start: StartupStatus, subject: string = "this node"): string {
  const { percent, leftMs, isJoining } = start;
  if (isJoining === true)
    return `${subject} has no data, and cannot join until the cluster has a leader`;
  const left = durationText(leftMs);
  return `${subject} is starting: ${Math.floor(percent)}% of its data loaded, ${left} left`;
}

/**
 * `isUnreachable` means that connecting failed. It is false for a node that accepts the connection
 * and then hangs.
 */
type NodeQueryOutcome = NodeQueryResult & { readonly isUnreachable: boolean };

async function queryNode(address: ClientAddress): Promise<NodeQueryOutcome> {
  try {
    return resultOf(await withAddress(address, readStatus, QUERY_MS_MAX));
  } catch (error) {
    const failure = error instanceof Error ? error.message : String(error);
    const isUnreachable = error instanceof DbError && error.code === "CONNECT_FAILED";
    return { report: null, failure, start: null, isUnreachable };
  }
}

function resultOf(status: StatusReport | StartupStatus): NodeQueryOutcome {
  if ("percent" in status)
    return { report: null, failure: "the node is starting", start: status, isUnreachable: false };
  return { report: status, failure: "", start: null, isUnreachable: false };
}

/**
 * Makes a node with `cluster-enabled no` answer CLUSTER on this connection. A client name would not
 * do, because a starting node delays the commands that set one.
 */
export async function enableClusterCommands(client: RespClient): Promise<void> {
  await client.call("INFO", "report");
}

/** Returns the client address of each node, without duplicates. */
export async function listNodes(client: RespClient): Promise<ListedNode[]> {
  await enableClusterCommands(client);
  const shards = itemsOf(await client.call("CLUSTER", "SHARDS")).map(fieldsOf);
  const listed = new Map<string, ListedNode>();
  for (const node of shards.flatMap((shard) => itemsOf(shard.get("nodes"))).map(fieldsOf)) {
    const name = textOf(node.get("id"));
    const port = numberOf(node.get("port") ?? node.get("tls-port"));
    listed.set(name, listedNodeOf({ host: textOf(node.get("endpoint")), port }, name));
  }
  return [...listed.values()];
}

/** Returns the peer address of each node. @throws DbError `REFUSED`. */
export async function readPeers(client: RespClient): Promise<ClusterReport["nodes"]> {
  const report = infoFieldsOf(await callOrThrow(client, "INFO", "cluster-report")).get("report");
  if (report === undefined) throw noReport();
  return (JSON.parse(report) as ClusterReport).nodes;
}

function listedNodeOf({ host, port }: Pick<ListedNode, "host" | "port">, name: string): ListedNode {
  return { address: `${host}:${port}`, host, port, name };
}
