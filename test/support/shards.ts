// Divides clusters as an operator would, and lets clients work meanwhile.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { limits } from "../../src/base/limits/limits.ts";
import { kvorumPath } from "./kvorum-server.ts";
import { inherited } from "./program.ts";
import type { Reply } from "./reply.ts";
import { RespConnection } from "./resp-connection.ts";
import { timeLimit } from "./time-limit.ts";

const KEYS = 200;
let loads = 0;

/** What `kvorum shard list --json` tells, as far as tests look. */
export interface Division {
  readonly movesFromMs: number;
  readonly shards: readonly {
    readonly id: number;
    readonly leader: number;
    readonly slotCount: number;
    readonly keys: number;
  }[];
}

/** Runs `kvorum shard`; see {@link tool}. */
export function shardTool(port: number, line: string): Promise<string> {
  return tool(port, `shard ${line}`);
}

/** Runs a command of `kvorum`; fails with what it says when its exit code is not 0. */
export async function tool(port: number, line: string): Promise<string> {
  const args = [kvorumPath, ...line.split(" "), "-p", `${port}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: inherited });
  return stdout;
}

/** Makes a cluster so many shards and returns when it is. */
export async function spread(port: number, count: number): Promise<Division> {
  return JSON.parse(await shardTool(port, `spread ${count} --yes --json`)) as Division;
}

/** Clients that write and read without pause; whatever is not as on one server is noted. */
export class SteadyLoad {
  readonly surprises: string[] = [];
  commands = 0;
  /** Keys of its own. */
  readonly #name = `load ${loads++}`;
  #isEnding = false;
  readonly #clients: Promise<void>[];

  /** One client for each port. */
  constructor(ports: readonly number[]) {
    this.#clients = ports.map((port, client) => this.#run(port, client));
  }

  /** Ends when every client has done some more. */
  async stop(): Promise<void> {
    this.#isEnding = true;
    await Promise.all(this.#clients);
  }

  async #run(port: number, client: number): Promise<void> {
    const connection = await RespConnection.open(port);
    const counts = new Map<string, number>();
    let servedMs = performance.now();
    for (let round = 0; !this.#isEnding || round % KEYS !== 0; round++) {
      const key = `${this.#name}:${client}:${round % KEYS}`;
      const replies = await connection.pipeline([
        ["INCR", key],
        ["GET", key],
      ]);
      const count = (counts.get(key) ?? 0) + (isTimeOut(replies[0]!) ? 0 : 1);
      counts.set(key, count);
      // A node that gives up has measured a time: it is held to a limit as other times are.
      const waitedMs = Math.round(performance.now() - servedMs);
      const isSlow = waitedMs > limits.lockedMsMax && waitedMs < timeLimit(limits.lockedMsMax);
      const isRight = (reply: Reply): boolean =>
        isTimeOut(reply) ? isSlow : (reply.kind === "null" ? "0" : reply.text) === `${count}`;
      if (!replies.every(isRight)) {
        const seen = replies.map(({ text }) => text).join(" ");
        this.surprises.push(`${key} at ${count}, after ${waitedMs} ms: ${seen}`);
      }
      if (!replies.some(isTimeOut)) servedMs = performance.now();
      this.commands += 2;
    }
    connection.close();
  }
}

function isTimeOut({ kind, text }: Reply): boolean {
  return kind === "error" && /^(CLUSTERDOWN|TRYAGAIN) .*the command was not executed$/.test(text);
}
