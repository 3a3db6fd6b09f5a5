// The client side of `KV.BACKUP`: a backup's connections to the node that the user specified, and
// to the nodes that have replicas of each shard. Cuts and held snapshots are explained in
// docs/internals/backups.md.
import { DbError } from "../base/errors.ts";
import type { Cut, HeldFiles, NodeAddress, ShardEnd } from "../cluster/backup/backup-types.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";

/** A connection to a node. Calls fail with a `DbError` if it is lost. */
export interface BackupConnection {
  call(...args: readonly string[]): Promise<ReplyValue>;
  close(): void;
}

/** Connects and authenticates. Null stands for the user's address. Fails with a `DbError`. */
export type ConnectToNode = (address: NodeAddress | null) => Promise<BackupConnection>;

/** The error codes for which a retry, or another node, may succeed. */
const TRANSIENT_REPLY_CODES: ReadonlySet<string> = new Set([
  "TRYAGAIN",
  "CLUSTERDOWN",
  "LOADING",
  "BUSY",
]);

/** Returns the error for a failure that is worth retrying. */
export function transientError(why: string): DbError {
  return new DbError("BACKUP_FAILED", why);
}

/** Whether an error is worth retrying. */
export function isTransientError(error: unknown): error is DbError {
  return error instanceof DbError && error.code === "BACKUP_FAILED";
}

/**
 * The connection to one node. Its methods throw {@link transientError}, or DbError `REFUSED` with
 * the node's message.
 */
export class SourceNode {
  /** 0 until {@link begin} has succeeded. */
  id = 0;
  isOpen = true;
  readonly #connection: BackupConnection;

  constructor(connection: BackupConnection) {
    this.#connection = connection;
  }

  /**
   * Requests a consistent cut: one timestamp, with a log position after it for each shard.
   * @param without For a partial cut, the shards that are known to be unavailable. Otherwise null.
   */
  async cut(without: readonly number[] | null): Promise<Cut> {
    const partial = without === null ? [] : ["PARTIAL", ...without];
    return (await this.#json("CUT", ...partial)) as Cut;
  }

  async begin(name: string, clusterId: string): Promise<void> {
    const node = (await this.#json("BEGIN", name)) as Pick<Cut, "clusterId" | "nodeId">;
    if (node.clusterId !== clusterId)
      throw transientError("the node at this address belongs to another cluster");
    this.id = node.nodeId;
  }

  async hold(shard: number, isFresh: boolean): Promise<HeldFiles> {
    return (await this.#json("HOLD", shard, ...(isFresh ? ["FRESH"] : []))) as HeldFiles;
  }

  /** Reads part of a file of the held base snapshot. Returns at least one byte. */
  async read(shard: number, file: number, offset: number, length: number): Promise<Buffer> {
    const bytes = await this.#call("READ", shard, file, offset, length);
    if (bytes === null || bytes.length === 0)
      throw transientError(`a file on node ${this.id} is shorter than expected`);
    return bytes;
  }

  async release(shard: number): Promise<void> {
    await this.#call("RELEASE", shard);
  }

  /** Returns encoded frames, or null if the node no longer has the entry `from`. */
  entries(shard: number, from: number, last: number): Promise<Buffer | null> {
    return this.#call("ENTRIES", shard, from, last);
  }

  /** Returns the index of the entry that split `target` off `source`, or 0 if the node has none. */
  async splitIndex(source: number, target: number): Promise<number> {
    return ((await this.#json("SPLIT", source, target)) as { index: number }).index;
  }

  async reportBackup(
    name: string,
    timeMs: number,
    where: string,
    isContinuous: boolean,
  ): Promise<void> {
    await this.#call("NOTE", name, timeMs, where, ...(isContinuous ? ["FOLLOWS"] : []));
  }

  async retainLog(shard: number, index: number): Promise<void> {
    await this.#call("KEEP", shard, index);
  }

  close(): void {
    this.isOpen = false;
    this.#connection.close();
  }

  async #json(...args: readonly (string | number)[]): Promise<unknown> {
    return JSON.parse(String(await this.#call(...args)));
  }

  async #call(...args: readonly (string | number)[]): Promise<Buffer | null> {
    const reply = await this.#connection
      .call("KV.BACKUP", ...args.map(String))
      .catch((error: unknown) => {
        this.close();
        throw asTransient(error);
      });
    if (reply.kind !== "error") return "bytes" in reply ? reply.bytes : null;
    const [code = ""] = reply.text.split(" ", 1);
    if (TRANSIENT_REPLY_CODES.has(code)) throw transientError(reply.text.slice(code.length + 1));
    throw new DbError("REFUSED", reply.text, { reply: code });
  }
}

/** The connections to the nodes of one cluster. */
export class SourceNodes {
  readonly #connect: ConnectToNode;
  #entryNode: SourceNode | null = null;
  readonly #byId = new Map<number, SourceNode>();
  #lastCut: Cut | null = null;
  /** By node, the sequence number of its last failure. Nodes that failed are tried last. */
  readonly #failed = new Map<number, number>();
  #failures = 0;
  /** The shards that the next cut does not wait for. Null if cuts must have all shards. */
  #missing: readonly number[] | null;

  /** @param allowsPartial Cuts may leave out shards that have no quorum. */
  constructor(connect: ConnectToNode, allowsPartial: boolean) {
    this.#connect = connect;
    this.#missing = allowsPartial ? [] : null;
  }

  /**
   * Requests a consistent cut from the node that the user specified, or else from any known node.
   */
  async cut(): Promise<Cut> {
    let failure: DbError | null = null;
    for (const address of [null, ...(this.#lastCut?.addresses ?? [])]) {
      try {
        if (this.#entryNode?.isOpen !== true) this.#entryNode = await this.#open(address);
        const cut = await this.#entryNode.cut(this.#missing);
        if (cut.clusterId !== (this.#lastCut ?? cut).clusterId) {
          throw transientError("the node at this address belongs to another cluster");
        }
        this.#missing &&= cut.missingShards ?? [];
        return (this.#lastCut = cut);
      } catch (error) {
        if (!isTransientError(error)) throw error;
        this.#entryNode?.close();
        failure ??= error;
      }
    }
    throw failure!;
  }

  /**
   * Returns a started connection to a node that has a replica of a shard in the last cut.
   * @param preferredId The node whose files the backup already has, or 0. It is tried first, unless
   *   it has failed.
   */
  async nodeWithReplica(
    { shard, nodes }: ShardEnd,
    name: string,
    preferredId: number,
  ): Promise<SourceNode> {
    const rank = (id: number): number => this.#failed.get(id) ?? (id === preferredId ? -1 : 0);
    let failure = transientError(`shard ${shard} has no known replica`);
    for (const id of nodes.toSorted((left, right) => rank(left) - rank(right))) {
      try {
        return await this.#connectAndBegin(id, name);
      } catch (error) {
        if (!isTransientError(error)) throw error;
        this.recordFailure(id);
        failure = transientError(`no replica of shard ${shard} is reachable: ${error.message}`);
      }
    }
    throw failure;
  }

  /** Yields a started connection to each reachable node with a replica, except for one node. */
  async *otherReplicas(
    { nodes }: ShardEnd,
    name: string,
    except: number,
  ): AsyncGenerator<SourceNode> {
    for (const id of nodes.filter((each) => each !== except)) {
      const node = await this.#connectAndBegin(id, name).catch((error: unknown) => {
        if (!isTransientError(error)) throw error;
        this.recordFailure(id);
        return null;
      });
      if (node !== null) yield node;
    }
  }

  /** Reports a recovery point to the node that made the last cut. */
  report(name: string, timeMs: number, where: string, isContinuous: boolean): Promise<void> {
    return this.#entryNode!.reportBackup(name, timeMs, where, isContinuous);
  }

  /** Makes the next cut wait again for the shards that the last one omitted. */
  retryMissing(): void {
    this.#missing &&= [];
  }

  recordFailure(id: number): void {
    this.#failed.set(id, ++this.#failures);
  }

  clearFailures(): void {
    this.#failed.clear();
  }

  /** Closing a connection also releases the snapshots that its node holds for the backup. */
  close(): void {
    this.#entryNode?.close();
    for (const node of this.#byId.values()) node.close();
  }

  async #connectAndBegin(id: number, name: string): Promise<SourceNode> {
    const known = this.#byId.get(id);
    if (known?.isOpen === true) return known;
    const { addresses, clusterId, nodeId } = this.#lastCut!;
    const own = addresses.find((address) => address.id === id);
    // The user's address may be the only route to its node, such as a tunnel or a published port.
    const routes = [...(id === nodeId ? [null] : []), ...(own === undefined ? [] : [own])];
    let failure = transientError(`node ${id} has no known address`);
    for (const address of routes) {
      let node: SourceNode | null = null;
      try {
        node = await this.#open(address);
        await node.begin(name, clusterId);
        if (node.id !== id)
          throw transientError(`node ${node.id} responded at the address of node ${id}`);
        this.#byId.set(id, node);
        return node;
      } catch (error) {
        node?.close();
        if (!isTransientError(error)) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async #open(address: NodeAddress | null): Promise<SourceNode> {
    try {
      return new SourceNode(await this.#connect(address));
    } catch (error) {
      // Before the first cut, the user's address or password is wrong. Later, a node is down.
      throw this.#lastCut === null ? error : asTransient(error);
    }
  }
}

function asTransient(error: unknown): unknown {
  return error instanceof Error && "code" in error ? transientError(error.message) : error;
}
