// Asks the nodes of a cluster, each itself, how they are: what `status` shows and `dev` waits for.
import { DbError } from "../../base/errors.ts";
import { nodeName } from "../../cluster/names.ts";
import type { ReplyValue } from "../../resp/reply-reader.ts";
import { type ClientAddress, RespClient, textOf } from "../../client/resp-client.ts";
import { durationText } from "./transfer-words.ts";
import type { TransferReport } from "../../server/report/types.ts";

/** What a node that cannot be asked may take of the time. */
const NODE_MS_MAX = 2_000;

/** A node as it described itself, or as another one knows it when it cannot be asked. */
export interface NodeStatus {
  /** `HOST:PORT`. */
  readonly address: string;
  /** Id in CLUSTER's words. */
  readonly name: string;
  /** Null: it did not answer, and the others are too old to know it by this name. */
  readonly nodeId: number | null;
  /** Where its machine stands; empty: nobody has said so. */
  readonly zone: string;
  /** Null: it did not answer. */
  readonly info: NodeInfo | null;
  /** Why it did not answer; empty when it did. */
  readonly failure: string;
  /**
   * It does not answer here, but the node that was asked first hears it: a name that is known among
   * the nodes alone, or a forwarded port, is no outage.
   */
  readonly isHeard: boolean;
  /** It reads its data since its start, and cannot say more; null: it does not. */
  readonly start: StartInfo | null;
}

/** How far a start is. */
export interface StartInfo {
  /** Of its data on disk. */
  readonly percent: number;
  readonly leftMs: number;
}

/** What a member lacks, as its leader sees it. */
export interface MemberLag {
  readonly bytes: number;
  readonly ms: number;
  /** Too much to take over at once. */
  readonly isBehind: boolean;
}

/** One of several shards, as a node knows it. */
export interface ShardInfo {
  readonly id: number;
  readonly slots: number;
  /** 0: nobody. */
  readonly leader: number;
}

/** Fields of `INFO kvorum` and around it. */
export interface NodeInfo {
  readonly nodeId: number;
  readonly role: string;
  readonly leaderId: number;
  readonly voters: number;
  readonly members: number;
  /** Machines that the members stand on; 0: an older node does not say. */
  readonly hosts: number;
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
  readonly clusterId: string;
  readonly version: string;
  /** What is allocated, in Redis's sense. */
  readonly usedBytes: number;
  /** What the process takes of the machine's memory. */
  readonly residentBytes: number;
  /** What its values take on disk; null: all are in memory. */
  readonly diskBytes: number | null;
  readonly keys: number;
  /** What clients are told that write; empty while all is well. */
  readonly writeRefusal: string;
  /** The disk of its log is full: it takes no entries. */
  readonly isLogFull: boolean;
  /**
   * By node id; null for a member that has not answered the leader yet. Empty at older nodes, which
   * tell no more than indexes.
   */
  readonly lags: ReadonlyMap<number, MemberLag | null>;
  /**
   * By node id where the machines of members stand; those of which nobody has said so are missing.
   */
  readonly zones: ReadonlyMap<number, string>;
  /** Empty while the cluster has one. */
  readonly shards: readonly ShardInfo[];
  /** Ids of the members that vote; empty at older nodes. */
  readonly voterIds: ReadonlySet<number>;
  /** When the first of its certificates ends, in Unix ms; `Infinity`: it has none. */
  readonly certificateEndMs: number;
  /** Ids of the members that it hears. */
  readonly onlineIds: ReadonlySet<number>;
  /** Whole states on their way from it, or to it. */
  readonly transfers: readonly TransferReport[];
}

/** The nodes of a cluster, by node id; those that did not answer at the end. */
export interface ClusterStatus {
  readonly nodes: readonly NodeStatus[];
}

/**
 * Asks one node for all others, then each of them.
 *
 * @throws DbError when that first node cannot be asked.
 */
export async function readClusterStatus(first: ClientAddress): Promise<ClusterStatus> {
  const client = await RespClient.connect(first);
  try {
    const places = placesOf(await client.call("CLUSTER", "SHARDS"));
    const own = await readOwn(client);
    const self = textOf(await client.call("CLUSTER", "MYID"));
    const answers = await Promise.all(
      places.map(async ({ address, host, port, name }): Promise<Answer> => {
        if (name === self) return { address, name, info: own, failure: "", start: null };
        return askNode({ ...first, host, port }, address, name);
      }),
    );
    const known = answers.some((node) => node.name === self);
    const address = `${first.host}:${first.port}`;
    if (!known) answers.push({ address, name: self, info: own, failure: "", start: null });
    // It may need as long as the question took to notice who is gone.
    const isWhole = answers.every(({ info }) => info !== null);
    const now = isWhole ? own : await readOwn(client);
    const nodes = answers.map((answer) => identified(answer, now));
    return { nodes: nodes.toSorted((left, right) => rankOf(left) - rankOf(right)) };
  } finally {
    client.close();
  }
}

async function readOwn(client: RespClient): Promise<NodeInfo> {
  const own = await readInfo(client);
  if (!("percent" in own)) return own;
  throw new DbError("NO_STATUS", `${startWords(own)}: ask another node`);
}

interface Answer extends Omit<NodeStatus, "nodeId" | "zone" | "isHeard"> {
  /** There was no connection: one that takes it and says nothing hangs. */
  readonly isFar?: boolean;
}

/** One that is down cannot say who it is: the node that was asked first knows. */
function identified(answer: Answer, first: NodeInfo): NodeStatus {
  const { clusterId, lags, zones, onlineIds } = first;
  const isIt = (id: number): boolean => nodeName(clusterId, id) === answer.name;
  const nodeId = answer.info?.nodeId ?? [...lags.keys()].find(isIt) ?? null;
  const { isFar = false, ...known } = answer;
  const isHeard = isFar && onlineIds.has(nodeId ?? 0);
  return { ...known, nodeId, isHeard, zone: zones.get(nodeId ?? 0) ?? "" };
}

/** Fields of some sections of INFO. @throws DbError `NO_STATUS`. */
export async function readFields(
  client: RespClient,
  ...sections: readonly string[]
): Promise<Map<string, string>> {
  const reply = await client.call("INFO", ...sections);
  if (reply.kind === "error") throw new DbError("NO_STATUS", reply.text);
  const fields = new Map<string, string>();
  for (const line of textOf(reply).split("\r\n")) {
    const colon = line.indexOf(":");
    if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1));
  }
  return fields;
}

/** `this node starts: 40 % of its data are read, 12 s left`, for a node that says so itself. */
export function startWords({ percent, leftMs }: StartInfo, who: string = "this node"): string {
  const left = durationText(leftMs);
  return `${who} starts: ${Math.floor(percent)} % of its data are read, ${left} left`;
}

/** How one node describes itself, or how far its start is. @throws DbError `NO_STATUS`. */
export async function readInfo(client: RespClient): Promise<NodeInfo | StartInfo> {
  const sections = ["server", "memory", "keyspace", "persistence", "kvorum"];
  const fields = await readFields(client, ...sections);
  if (!fields.has("node_id") && fields.get("loading") === "1") {
    const percent = Number(fields.get("loading_loaded_perc"));
    return { percent, leftMs: Number(fields.get("loading_eta_seconds")) * 1000 };
  }
  if (!fields.has("node_id")) {
    throw new DbError("NO_STATUS", "this is no Kvorum server: INFO has no section kvorum");
  }
  const number = (name: string): number => Number(fields.get(name) ?? 0);
  let keys = 0;
  for (const [name, value] of fields) {
    if (/^db\d+$/.test(name)) keys += Number(/keys=(\d+)/.exec(value)?.[1] ?? 0);
  }
  return {
    nodeId: number("node_id"),
    role: fields.get("role") ?? "",
    leaderId: number("leader_id"),
    voters: number("voters"),
    members: number("members"),
    hosts: number("hosts"),
    term: number("term"),
    lastIndex: number("last_index"),
    commitIndex: number("commit_index"),
    appliedIndex: number("applied_index"),
    snapshotIndex: number("snapshot_index"),
    clusterId: fields.get("cluster_id") ?? "",
    version: fields.get("kvorum_version") ?? "",
    usedBytes: number("used_memory"),
    residentBytes: number("used_memory_rss"),
    diskBytes: fields.has("value_log_bytes") ? number("value_log_bytes") : null,
    keys,
    writeRefusal: fields.get("write_refusal") ?? "",
    isLogFull: fields.get("aof_last_write_status") === "err",
    lags: lagsOf(fields),
    zones: zonesOf(fields),
    shards: shardsOf(fields),
    voterIds: membersWith(fields, /^voter=1/),
    onlineIds: membersWith(fields, /,online=1/),
    transfers: transfersOf(fields),
    certificateEndMs: certificateEndOf(fields),
  };
}

/** From fields like `member_2:voter=1,online=1,...`. */
function membersWith(fields: ReadonlyMap<string, string>, fact: RegExp): Set<number> {
  const ids = [...fields].flatMap(([name, text]) => {
    const [, id] = /^member_(\d+)$/.exec(name) ?? [];
    return id !== undefined && fact.test(text) ? [Number(id)] : [];
  });
  return new Set(ids);
}

/** From fields like `certificate_0:use=clients,part=certificate,end=1900000000`. */
function certificateEndOf(fields: ReadonlyMap<string, string>): number {
  const ends = [...fields].flatMap(([name, text]) => {
    const [, seconds] = /,end=(\d+)/.exec(text) ?? [];
    return name.startsWith("certificate_") && seconds !== undefined ? [Number(seconds) * 1000] : [];
  });
  return Math.min(...ends);
}

/** From fields like `transfer_0:shard=1,from=1,to=4,phase=sends,...`. */
function transfersOf(fields: ReadonlyMap<string, string>): TransferReport[] {
  return [...fields].flatMap(([name, text]) => {
    if (!/^transfer_\d+$/.test(name)) return [];
    const facts = new Map(text.split(",").map((part) => part.split("=") as [string, string]));
    const number = (fact: string): number => Number(facts.get(fact));
    return {
      shard: number("shard"),
      from: number("from"),
      to: number("to"),
      phase: facts.get("phase") as TransferReport["phase"],
      bytes: number("bytes"),
      totalBytes: number("total_bytes"),
      bytesPerSecond: number("bytes_per_second"),
      leftMs: number("left_ms"),
      attempt: number("attempt"),
    };
  });
}

/** From fields like `shard_2:slots=4096,leader=1,role=follower,...`. */
function shardsOf(fields: ReadonlyMap<string, string>): ShardInfo[] {
  return [...fields].flatMap(([name, text]) => {
    const [, id] = /^shard_(\d+)$/.exec(name) ?? [];
    const [, slots, leader] = /slots=(\d+),leader=(\d+)/.exec(text) ?? [];
    return id === undefined
      ? []
      : [{ id: Number(id), slots: Number(slots), leader: Number(leader) }];
  });
}

/** From fields like `member_2:voter=1,online=1,lag_bytes=0,lag_ms=0,behind=0`. */
function lagsOf(fields: ReadonlyMap<string, string>): Map<number, MemberLag | null> {
  const lags = new Map<number, MemberLag | null>();
  for (const [name, text] of fields) {
    if (!/^member_\d+$/.test(name)) continue;
    const facts = new Map(text.split(",").map((part) => part.split("=") as [string, string]));
    const number = (fact: string): number => Number(facts.get(fact));
    const lag = {
      bytes: number("lag_bytes"),
      ms: number("lag_ms"),
      isBehind: number("behind") === 1,
    };
    lags.set(Number(name.slice("member_".length)), facts.has("lag_bytes") ? lag : null);
  }
  return lags;
}

/**
 * From fields like `member_2:voter=1,online=1,zone=a,host=b,...`; a zone's name may have commas.
 */
function zonesOf(fields: ReadonlyMap<string, string>): Map<number, string> {
  const zones = new Map<number, string>();
  for (const [name, text] of fields) {
    const [, id] = /^member_(\d+)$/.exec(name) ?? [];
    const [, zone] = /,zone=(.*?)(?=,(?:replica|host|lag_bytes)=|$)/.exec(text) ?? [];
    if (id !== undefined && zone !== undefined) zones.set(Number(id), zone);
  }
  return zones;
}

async function askNode(address: ClientAddress, shown: string, name: string): Promise<Answer> {
  try {
    const info = await ask(address);
    if (!("percent" in info)) return { address: shown, name, info, failure: "", start: null };
    return { address: shown, name, info: null, failure: "it starts", start: info };
  } catch (error) {
    const failure = error instanceof Error ? error.message : String(error);
    const isFar = error instanceof DbError && error.code === "CONNECT_FAILED";
    return { address: shown, name, info: null, failure, start: null, isFar };
  }
}

async function ask(address: ClientAddress): Promise<NodeInfo | StartInfo> {
  const client = await RespClient.connect(address, NODE_MS_MAX);
  try {
    return await readInfo(client);
  } finally {
    client.close();
  }
}

function rankOf({ info, nodeId }: NodeStatus): number {
  return info === null ? Number.MAX_SAFE_INTEGER : nodeId!;
}

/** A node as CLUSTER names it. */
export interface Place {
  readonly address: string;
  readonly host: string;
  readonly port: number;
  readonly name: string;
}

/** The nodes in a reply to CLUSTER SHARDS. */
export function placesOf(reply: ReplyValue): Place[] {
  const places = new Map<string, Place>();
  for (const shard of itemsOf(reply)) {
    for (const node of itemsOf(fieldOf(shard, "nodes"))) {
      const host = textOf(fieldOf(node, "endpoint"));
      const port = Number(textOf(fieldOf(node, "port") ?? fieldOf(node, "tls-port")));
      const name = textOf(fieldOf(node, "id"));
      places.set(name, { address: `${host}:${port}`, host, port, name });
    }
  }
  return [...places.values()];
}

function itemsOf(reply: ReplyValue | undefined): readonly ReplyValue[] {
  return reply !== undefined && "items" in reply ? reply.items : [];
}

/** A field of a map, or of an array of names and values. */
function fieldOf(reply: ReplyValue, name: string): ReplyValue | undefined {
  const items = itemsOf(reply);
  for (let at = 0; at + 1 < items.length; at += 2)
    if (textOf(items[at]) === name) return items[at + 1];
  return undefined;
}
