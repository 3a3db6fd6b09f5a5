// The nodes of the scale-out benchmark. They are controlled only through commands that all releases
// with sharding have, so that other builds can be measured.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import type { StatusReport, TransferReport } from "../../src/server/report/types.ts";
import { type Children, until } from "../servers/children.ts";
import { KvorumProcess, peerAddressOf } from "../servers/kvorum.ts";
import { freePort } from "../servers/ports.ts";
import { infoFields, request } from "../servers/resp-control.ts";
import { type Layout, parseShards } from "./layout.ts";
import type { ScaleOutOptions } from "./options.ts";
import { splitsIn } from "./splits.ts";

export const OLD_NODES = 3;
export const ALL_NODES = 6;
const PORT_DISTANCES = [0, 2_000, 10_000];

export class ScaleOutCluster {
  /** The old nodes, followed by the new ones once they have been started. */
  readonly nodes: KvorumProcess[] = [];
  readonly #children: Children;
  readonly #options: ScaleOutOptions;
  readonly #ports: number[] = [];

  constructor(children: Children, options: ScaleOutOptions) {
    this.#children = children;
    this.#options = options;
  }

  get oldPorts(): readonly number[] {
    return this.#ports.slice(0, OLD_NODES);
  }

  /** Starts the old nodes, and waits until all of them vote and serve requests. */
  async bootstrap(): Promise<void> {
    while (this.#ports.length < ALL_NODES) this.#ports.push(await freePort(PORT_DISTANCES));
    while (this.nodes.length < OLD_NODES) this.#startNode(["--bootstrap-expect", `${OLD_NODES}`]);
    const processes = this.nodes.map(({ child }) => child);
    const isFormed = async (): Promise<boolean> => {
      await Promise.all(this.oldPorts.map((port) => request(port, "DEL", "none")));
      return (await this.layout()).shards[0]?.voters.length === OLD_NODES;
    };
    await until("three nodes form a cluster", processes, isFormed, { everyMs: 250 });
  }

  /** Starts the new nodes. Does not wait for them to join. */
  grow(): void {
    while (this.nodes.length < ALL_NODES) this.#startNode([]);
  }

  /** Decommissions the new nodes at the same time. Their processes keep running. */
  async shrink(): Promise<void> {
    const ids = await Promise.all(this.#ports.slice(OLD_NODES).map(idOf));
    const flags = ["--yes", "--port", `${this.#ports[0]}`];
    const decommission = (id: number): Promise<unknown> =>
      promisify(execFile)(this.#options.server, ["node", "decommission", `${id}`, ...flags]);
    await Promise.all(ids.map(decommission));
  }

  /** Returns the node IDs of the old nodes. */
  oldIds(): Promise<number[]> {
    return Promise.all(this.oldPorts.map(idOf));
  }

  /** Returns the shards and the remaining work, as the first node sees them. */
  async layout(): Promise<Layout> {
    const port = this.#ports[0]!;
    const shards = parseShards(await request(port, "KV.SHARD", "LIST"));
    const sharing = (await reportOf(port))?.sharing;
    const comingSlots = (sharing?.comingSlots ?? 0) - (sharing?.largeSlots.length ?? 0);
    return { shards, comingSlots, comingReplicas: sharing?.comingCopies ?? 0 };
  }

  /** Returns the snapshot transfers in progress. */
  async transfers(): Promise<TransferReport[]> {
    // A node that is still starting refuses the connection, and has no transfers.
    const reports = this.nodes.map(({ port }) => reportOf(port).catch(() => null));
    const all = (await Promise.all(reports)).flatMap((report) => report?.transfers ?? []);
    return [...new Map(all.map((each) => [`${each.shard} ${each.to}`, each])).values()];
  }

  /** Returns the bytes that all nodes have exchanged with clients so far. */
  async clientBytes(): Promise<number> {
    let bytes = 0;
    for (const { port } of this.nodes) {
      const stats = await infoFields(port, "stats");
      bytes += Number(stats.get("total_net_input_bytes"));
      bytes += Number(stats.get("total_net_output_bytes"));
    }
    return bytes;
  }

  /** Returns the number of slots that changed shards by splits so far, according to the logs. */
  splitSlots(): number {
    const splits = splitsIn(this.nodes.map(({ child }) => child.log()));
    return splits.reduce((sum, { slots }) => sum + slots, 0);
  }

  /** @throws Error with the end of its log if a node has exited. */
  checkAlive(): void {
    const dead = this.nodes.find(({ child }) => !child.isAlive());
    if (dead === undefined) return;
    throw new Error(`the node on port ${dead.port} exited:\n${dead.child.log().slice(-2000)}`);
  }

  #startNode(extraFlags: readonly string[]): void {
    const { server, engine, cacheMb } = this.#options;
    const index = this.nodes.length;
    const port = this.#ports[index]!;
    const directory = join(this.#children.directory, `node-${index}`);
    const peers = this.oldPorts.filter((other) => other !== port).map(peerAddressOf);
    const command = [server, "server", "--port", `${port}`, "--data", directory, ...extraFlags];
    // The nodes must look like separate hosts of equal size.
    command.push("--join", peers.join(","), "--host-label", `host-${index}`);
    command.push("--capacity", "1000gb", "--engine", engine);
    if (engine === "disk") command.push("--maxmemory", `${cacheMb}mb`);
    const node = new KvorumProcess(this.#children, port, directory, command);
    node.start();
    this.nodes.push(node);
  }
}

async function idOf(port: number): Promise<number> {
  return Number((await infoFields(port, "kvorum")).get("node_id"));
}

async function reportOf(port: number): Promise<StatusReport | null> {
  const text = (await infoFields(port, "report")).get("report");
  return text === undefined ? null : (JSON.parse(text) as StatusReport);
}
