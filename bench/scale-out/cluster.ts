// The nodes of the scale-out benchmark. They are controlled only through commands that all releases
// with sharding have, so that other builds can be measured.
import type { StatusReport, TransferReport } from "../../src/server/report/types.ts";
import type { Lab } from "../../test/support/lab.ts";
import { ProcessCluster } from "../../test/support/process-cluster.ts";
import { BENCHMARK_CLUSTER } from "../servers/kvorum.ts";
import { infoFields, request } from "../servers/resp-control.ts";
import { type Layout, parseShards } from "./layout.ts";
import type { ScaleOutOptions } from "./options.ts";
import { splitsIn } from "./splits.ts";

export const OLD_NODES = 3;
export const ALL_NODES = 6;
const FORMED_MS_MAX = 60_000;
const POLL_MS = 250;

export class ScaleOutCluster {
  /** The old nodes, followed by the new ones once they have been started. */
  readonly servers: ProcessCluster;

  constructor(lab: Lab, { server, engine, cacheMb }: ScaleOutOptions) {
    const flags = (index: number): string[] => [
      // The nodes must look like separate hosts of equal size.
      ...["--host-label", `host-${index}`, "--capacity", "1000gb", "--engine", engine],
      ...(engine === "disk" ? ["--maxmemory", `${cacheMb}mb`] : []),
    ];
    this.servers = new ProcessCluster(lab, { ...BENCHMARK_CLUSTER, command: server, flags });
  }

  get oldPorts(): readonly number[] {
    return this.servers.ports.slice(0, OLD_NODES);
  }

  /** Starts the old nodes, and waits until all of them vote and serve requests. */
  async bootstrap(): Promise<void> {
    await this.servers.form();
    const isFormed = async (): Promise<boolean> => {
      await Promise.all(this.oldPorts.map((port) => request(port, "DEL", "none")));
      return (await this.layout()).shards[0]?.voters.length === OLD_NODES;
    };
    const poll = (): Promise<boolean> => isFormed().catch(() => false);
    await this.servers.until("all nodes serve requests", poll, FORMED_MS_MAX, POLL_MS);
  }

  /** Starts the new nodes. Does not wait for them to join. */
  async grow(): Promise<void> {
    while (this.servers.nodes.length < ALL_NODES) await this.servers.add();
  }

  /** Decommissions the new nodes at the same time. Their processes keep running. */
  async shrink(): Promise<void> {
    const ids = await Promise.all(this.servers.ports.slice(OLD_NODES).map(idOf));
    for (const command of ids.map((id) => this.servers.decommission(id, 0))) {
      if ((await command.exited).code !== 0) throw new Error(command.output);
    }
  }

  /** Returns the node IDs of the old nodes. */
  oldIds(): Promise<number[]> {
    return Promise.all(this.oldPorts.map(idOf));
  }

  /** Returns the shards and the remaining work, as the first node sees them. */
  async layout(): Promise<Layout> {
    const port = this.oldPorts[0]!;
    const shards = parseShards(await request(port, "KV.SHARD", "LIST"));
    const sharing = (await reportOf(port))?.sharing;
    const comingSlots = (sharing?.comingSlots ?? 0) - (sharing?.largeSlots.length ?? 0);
    return { shards, comingSlots, comingReplicas: sharing?.comingCopies ?? 0 };
  }

  /** Returns the snapshot transfers in progress. */
  async transfers(): Promise<TransferReport[]> {
    // A node that is still starting refuses the connection, and has no transfers.
    const reports = this.servers.ports.map((port) => reportOf(port).catch(() => null));
    const all = (await Promise.all(reports)).flatMap((report) => report?.transfers ?? []);
    return [...new Map(all.map((each) => [`${each.shard} ${each.to}`, each])).values()];
  }

  /** Returns the bytes that all nodes have exchanged with clients so far. */
  async clientBytes(): Promise<number> {
    let bytes = 0;
    for (const port of this.servers.ports) {
      const stats = await infoFields(port, "stats");
      bytes += Number(stats.get("total_net_input_bytes"));
      bytes += Number(stats.get("total_net_output_bytes"));
    }
    return bytes;
  }

  /** Returns the number of slots that changed shards by splits so far, according to the logs. */
  splitSlots(): number {
    const splits = splitsIn(this.servers.processes.map(({ program }) => program.output));
    return splits.reduce((sum, { slots }) => sum + slots, 0);
  }
}

async function idOf(port: number): Promise<number> {
  return Number((await infoFields(port, "kvorum")).get("node_id"));
}

async function reportOf(port: number): Promise<StatusReport | null> {
  const text = (await infoFields(port, "report")).get("report");
  return text === undefined ? null : (JSON.parse(text) as StatusReport);
}
