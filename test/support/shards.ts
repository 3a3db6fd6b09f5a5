// Helpers for resharding tests: they run `kvorum shard` as an operator would, and provide a
// workload that runs during the change.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { limits } from "../../src/base/limits/limits.ts";
import { kvorumPath } from "./kvorum-server.ts";
import { inheritedEnv } from "./program.ts";
import type { Reply } from "./reply.ts";
import { RespConnection } from "./resp-connection.ts";
import { timeLimit } from "./time-limit.ts";

const KEYS = 200;
let loads = 0;

/** The fields of `kvorum shard list --json` that tests use. */
export interface ShardList {
  readonly movesFromMs: number;
  readonly shards: readonly {
    readonly id: number;
    readonly leader: number;
    readonly slotCount: number;
    readonly keys: number;
  }[];
}

/** Runs a subcommand of `kvorum shard`. See {@link runCli}. */
export function runShardCli(port: number, line: string): Promise<string> {
  return runCli(port, `shard ${line}`);
}

/** Runs a `kvorum` subcommand and returns its output. Rejects if the exit code is not 0. */
export async function runCli(port: number, line: string): Promise<string> {
  const args = [kvorumPath, ...line.split(" "), "-p", `${port}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: inheritedEnv });
  return stdout;
}

/** Reshards a cluster to `count` shards, and resolves when the slot migrations are complete. */
export async function reshard(port: number, count: number): Promise<ShardList> {
  return JSON.parse(await runShardCli(port, `reshard ${count} --yes --json`)) as ShardList;
}

/**
 * Clients that write and read continuously, and record any reply that one server would not give.
 */
export class SteadyLoad {
  readonly anomalies: string[] = [];
  commands = 0;
  /** The key prefix, which is unique to this instance. */
  readonly #name = `load ${loads++}`;
  #isStopping = false;
  readonly #clients: Promise<void>[];

  /** Starts one client for each port. */
  constructor(ports: readonly number[]) {
    this.#clients = ports.map((port, client) => this.#run(port, client));
  }

  /** Resolves when every client has finished its current pass over its keys. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#clients);
  }

  async #run(port: number, client: number): Promise<void> {
    const connection = await RespConnection.open(port);
    const counts = new Map<string, number>();
    let servedMs = performance.now();
    for (let round = 0; !this.#isStopping || round % KEYS !== 0; round++) {
      const key = `${this.#name}:${client}:${round % KEYS}`;
      const replies = await connection.pipeline([
        ["INCR", key],
        ["GET", key],
      ]);
      const count = (counts.get(key) ?? 0) + (isTimeout(replies[0]!) ? 0 : 1);
      counts.set(key, count);
      // A timeout error measures a duration, so it is tolerated within `timeLimit`, like other
      // timings.
      const waitedMs = Math.round(performance.now() - servedMs);
      const isSlow = waitedMs > limits.lockedMsMax && waitedMs < timeLimit(limits.lockedMsMax);
      const isRight = (reply: Reply): boolean =>
        isTimeout(reply) ? isSlow : (reply.kind === "null" ? "0" : reply.text) === `${count}`;
      if (!replies.every(isRight)) {
        const seen = replies.map(({ text }) => text).join(" ");
        this.anomalies.push(`${key} at ${count}, after ${waitedMs} ms: ${seen}`);
      }
      if (!replies.some(isTimeout)) servedMs = performance.now();
      this.commands += 2;
    }
    connection.close();
  }
}

function isTimeout({ kind, text }: Reply): boolean {
  return kind === "error" && /^(CLUSTERDOWN|TRYAGAIN) .*the command was not executed$/.test(text);
}
