// A real redis-server to compare with, where there is one.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { type Lab, repository } from "./lab.ts";
import type { Program } from "./program.ts";
import { RespConnection } from "./resp-connection.ts";

const NEWER_PEERS = join(repository, ".build", "peers", "bin");

/**
 * Whether a program these tests drive is on the PATH. Says so loudly when it is not; then the
 * caller skips.
 *
 * @throws Error when it is missing and `REQUIRE_PEERS=1`.
 */
export function isInstalled(program: string): boolean {
  if (spawnSync(program, ["--version"], { stdio: "ignore" }).error === undefined) return true;
  const packages = "redis-server, redis-tools, curl, strace, prometheus for promtool";
  const hint = `${program} is not on the PATH (Debian packages: ${packages})`;
  if (process.env["REQUIRE_PEERS"] === "1") throw new Error(hint);
  process.stderr.write(`\nSKIPPED: ${hint}\n`);
  return false;
}

/**
 * The path of a program that Debian lacks and `.ci/install` adds: Redis 8.8, Kvrocks, or a Python
 * with Celery. If it is missing, this prints a message and returns null, and the caller skips.
 */
export function newerPeer(program: "redis-server" | "kvrocks" | "python"): string | null {
  const path = join(NEWER_PEERS, program);
  if (existsSync(path)) return path;
  process.stderr.write(`\nSKIPPED: ${path} is missing: run .ci/install\n`);
  return null;
}

/** The Python with the newest redis-py: that of `.ci/install`, or else the system's. */
export const pythonWithRedis: string = existsSync(join(NEWER_PEERS, "python"))
  ? join(NEWER_PEERS, "python")
  : "/usr/bin/python3";

/** Redis without persistence, with Kvorum's limits. */
export class RedisServer {
  readonly port: number;
  /** Where it saves. */
  readonly folder: string;
  readonly #program: Program;

  private constructor(port: number, folder: string, program: Program) {
    this.port = port;
    this.folder = folder;
    this.#program = program;
  }

  /**
   * Starts it and waits until it serves.
   *
   * @param flags More settings, or others.
   * @param command That of another release.
   */
  static async start(
    lab: Lab,
    flags: readonly string[] = [],
    command = "redis-server",
  ): Promise<RedisServer> {
    const port = await freePort();
    const folder = lab.freshFolder("redis");
    const args = ["--port", String(port), "--bind", "127.0.0.1", "--dir", folder];
    args.push("--save", "", "--appendonly", "no", "--proto-max-bulk-len", String(64 * 1024 * 1024));
    const program = lab.start(command, [...args, ...flags]);
    await program.seen(/Ready to accept connections/);
    return new RedisServer(port, folder, program);
  }

  /** A new connection. */
  async connect(): Promise<RespConnection> {
    return RespConnection.open(this.port);
  }

  /** Ends it. */
  async stop(): Promise<void> {
    await this.#program.kill();
  }
}
