// Runs a real redis-server for comparison tests, and locates the external programs that tests need.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { type Lab, repository } from "./lab.ts";
import type { Program } from "./program.ts";
import { RespConnection } from "./resp-connection.ts";

const NEWER_PEERS = join(repository, ".build", "peers", "bin");
const VALKEY = join(repository, ".build", "valkey", "bin");

/**
 * Returns whether an external program is on the PATH. If it is not, this prints a message, and the
 * caller skips its tests.
 *
 * @throws Error if the program is missing and `REQUIRE_PEERS=1`.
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
export function newerPeer(
  program: "redis-server" | "kvrocks" | "python" | "valkey-server",
): string | null {
  const path = join(program === "valkey-server" ? VALKEY : NEWER_PEERS, program);
  if (existsSync(path)) return path;
  process.stderr.write(`\nSKIPPED: ${path} is missing: run .ci/install\n`);
  return null;
}

/** The Python with the newest redis-py: that of `.ci/install`, or else the system's. */
export const pythonWithRedis: string = existsSync(join(NEWER_PEERS, "python"))
  ? join(NEWER_PEERS, "python")
  : "/usr/bin/python3";

/** A Redis server without persistence, and with Kvorum's limit on the size of a bulk string. */
export class RedisServer {
  readonly port: number;
  /** The directory in which Redis saves its files. */
  readonly directory: string;
  readonly #program: Program;

  private constructor(port: number, directory: string, program: Program) {
    this.port = port;
    this.directory = directory;
    this.#program = program;
  }

  /**
   * Starts Redis and waits until it accepts connections.
   *
   * @param flags Extra settings, which can also override the defaults.
   * @param command The executable of another Redis or Valkey release.
   */
  static async start(
    lab: Lab,
    flags: readonly string[] = [],
    command = "redis-server",
  ): Promise<RedisServer> {
    const port = await freePort();
    const directory = lab.freshDirectory("redis");
    const args = ["--port", String(port), "--bind", "127.0.0.1", "--dir", directory];
    args.push("--save", "", "--appendonly", "no", "--proto-max-bulk-len", String(64 * 1024 * 1024));
    const program = lab.start(command, [...args, ...flags]);
    await program.waitFor(/Ready to accept connections/);
    return new RedisServer(port, directory, program);
  }

  /** Opens a new connection. */
  async connect(): Promise<RespConnection> {
    return RespConnection.open(this.port);
  }

  /** Kills the server. */
  async stop(): Promise<void> {
    await this.#program.kill();
  }
}
