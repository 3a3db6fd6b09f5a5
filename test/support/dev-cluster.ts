// Starts a local cluster with `kvorum dev`, as a user would.
import { freePort } from "../../bench/servers/ports.ts";
import { ensureShards, shardsIn, defaultShards } from "./sharded-mode.ts";
import { environmentFor, kvorumPath } from "./kvorum-server.ts";
import type { Lab } from "./lab.ts";
import type { ExitStatus, Program } from "./program.ts";
import { RespConnection } from "./resp-connection.ts";

const NODES = 3;
const PEER_PORT_DISTANCE = 10_000;
const HTTP_PORT_DISTANCE = 2_000;
const SENTINEL_PORT_DISTANCE = 7_000;

/** A three-node cluster that a single `kvorum dev` process manages. */
export class DevCluster {
  readonly ports: readonly number[];
  readonly program: Program;
  /** The directory that contains `node-1`, `node-2` and `node-3`. */
  readonly data: string;

  private constructor(ports: readonly number[], program: Program, data: string) {
    this.ports = ports;
    this.data = data;
    this.program = program;
  }

  /** Starts the cluster, by default without fsync, and waits until all nodes are ready. */
  static async start(lab: Lab, fsync: "always" | "no" = "no"): Promise<DevCluster> {
    const indexes = Array.from({ length: NODES }, (_, index) => index);
    const offsets = [0, HTTP_PORT_DISTANCE, SENTINEL_PORT_DISTANCE, PEER_PORT_DISTANCE];
    const first = await freePort(
      offsets.flatMap((offset) => indexes.map((index) => offset + index)),
    );
    const flags = ["--nodes", String(NODES), "--port", String(first), "--fsync", fsync];
    const data = lab.freshDirectory("dev");
    const args = [kvorumPath, "dev", ...flags, "--data", data];
    const program = lab.start(process.execPath, args, environmentFor());
    await program.waitFor(/\bready\b/);
    await ensureShards(first);
    return new DevCluster(
      indexes.map((index) => first + index),
      program,
      data,
    );
  }

  /** Returns the followers' ports. With several shards, these are the system shard's followers. */
  async followers(): Promise<number[]> {
    if (defaultShards > 1) {
      const connection = await RespConnection.open(this.ports[0]!);
      const [first] = shardsIn(await connection.call("KV.SHARD", "LIST"));
      connection.close();
      return this.ports.filter((_, index) => index + 1 !== first!.leader);
    }
    const roles = await Promise.all(this.ports.map(roleOf));
    return this.ports.filter((_, index) => roles[index] === "slave");
  }

  /** Stops all nodes. */
  async stop(): Promise<ExitStatus> {
    return this.program.terminate();
  }
}

async function roleOf(port: number): Promise<string> {
  const connection = await RespConnection.open(port);
  try {
    return (await connection.call("ROLE")).items[0]?.text ?? "";
  } finally {
    connection.close();
  }
}
