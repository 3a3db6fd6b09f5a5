// Runs Redis for comparison: without persistence, with fsync on every write, or with two replicas.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { type Child, type Children, until } from "./children.ts";
import { freePort } from "./ports.ts";
import { respondsToPing, request, infoFields } from "./resp-control.ts";
import type { RestartableNode, RunningServer, ServerKind, StartContext } from "./server.ts";

/** The Redis or Valkey executable. The REDIS_SERVER variable overrides the one on the PATH. */
export const redisProgram: string = process.env["REDIS_SERVER"] ?? "redis-server";

/** Returns the product name and the version of `redisProgram`. */
export function redisVersion(): readonly [name: string, release: string] {
  const text = execFileSync(redisProgram, ["--version"], { encoding: "utf8" });
  const [, name = "redis", release = "unknown"] = /^(\w+) server v=(\S+)/i.exec(text) ?? [];
  return [name.toLowerCase(), release];
}

/** `relaxed` turns persistence off. `durable` syncs every write before it is acknowledged. */
export const redisSettings: Readonly<Record<"relaxed" | "durable", readonly string[]>> = {
  relaxed: ["--save", "", "--appendonly", "no"],
  durable: ["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
};

/** A Redis process with its own data directory. */
export class RedisNode implements RestartableNode {
  readonly port: number;
  readonly #children: Children;
  readonly #args: readonly string[];
  readonly #program: string;
  #child: Child | null = null;

  private constructor(children: Children, port: number, args: readonly string[], program: string) {
    this.#program = program;
    this.#children = children;
    this.port = port;
    this.#args = args;
  }

  /** Chooses a port, creates the directory and starts the process. */
  static async start(
    children: Children,
    settings: readonly string[],
    program: string = redisProgram,
  ): Promise<RedisNode> {
    const port = await freePort();
    const directory = join(children.directory, `redis-${port}`);
    mkdirSync(directory);
    const args = ["--port", String(port), "--bind", "127.0.0.1", "--dir", directory, ...settings];
    const node = new RedisNode(children, port, args, program);
    node.start();
    return node;
  }

  get child(): Child {
    if (this.#child === null) throw new Error("the Redis node was not started");
    return this.#child;
  }

  get roots(): readonly number[] {
    return [this.child.pid];
  }

  start(): void {
    this.#child = this.#children.start(this.#program, this.#args);
  }

  async kill(): Promise<void> {
    await this.#children.kill(this.child);
  }

  async stop(): Promise<void> {
    await this.#children.stop(this.child);
  }
}

/**
 * Starts one of the Redis configurations, and waits until it serves and its replicas are connected.
 */
export async function startRedis(kind: ServerKind, context: StartContext): Promise<RunningServer> {
  const { children } = context;
  const settings = redisSettings[kind === "redis-relaxed" ? "relaxed" : "durable"];
  const master = await RedisNode.start(children, settings);
  const nodes = [master];
  const processes = (): Child[] => nodes.map((node) => node.child);
  await until("redis-server starts", processes(), () => respondsToPing(master.port));
  if (kind === "redis-three") {
    const replicaArgs = [...settings, "--replicaof", "127.0.0.1", String(master.port)];
    for (let replica = 0; replica < 2; replica++) {
      nodes.push(await RedisNode.start(children, replicaArgs));
    }
    await until("Redis replicas follow", processes(), () => areReplicating(nodes.slice(1)));
  }
  return {
    kind,
    version: (await infoFields(master.port, "server")).get("redis_version") ?? "unknown",
    roots: nodes.flatMap((node) => [...node.roots]),
    leaderPort: async () => master.port,
    problems: async () => (await Promise.all(nodes.map((node) => problemsOf(kind, node)))).flat(),
    stop: async () => {
      await Promise.all(nodes.map((node) => node.stop()));
    },
  };
}

async function areReplicating(replicas: readonly RedisNode[]): Promise<boolean> {
  const infos = await Promise.all(replicas.map(({ port }) => infoFields(port, "replication")));
  return infos.every((info) => info.get("master_link_status") === "up");
}

async function problemsOf(kind: ServerKind, node: RedisNode): Promise<string[]> {
  const wanted =
    kind === "redis-relaxed"
      ? [["appendonly", "no"] as const, ["save", ""] as const]
      : [["appendonly", "yes"] as const, ["appendfsync", "always"] as const];
  const problems: string[] = [];
  for (const [name, value] of wanted) {
    const reply = await request(node.port, "CONFIG", "GET", name);
    const given = Array.isArray(reply) ? reply[1] : undefined;
    if (given !== value) problems.push(`Redis on ${node.port}: ${name} is ${String(given)}`);
  }
  return problems;
}
