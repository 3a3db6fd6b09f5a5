// Runs a program as a container engine would: as process 1 in a chroot of overlaid layers, with its
// own mounts and network. Unlike an engine, this needs no control groups. It does need root.
import { execFileSync, spawnSync, type SpawnSyncReturns } from "node:child_process";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellQuote } from "../../src/base/shell-quote.ts";
import type { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";

const EXEC_MS_MAX = 60_000;

/** The result of a Dockerfile's stage. */
export interface Image {
  /** The directories of the layers, with the topmost first. */
  layers: string[];
  env: Record<string, string>;
  workdir: string;
  user: string;
  entrypoint: string[];
  command: string[];
  healthCheck: string[];
  stopSignal: NodeJS.Signals;
}

export interface Mount {
  readonly source: string;
  readonly target: string;
  /** With "overlay", the container can write, but the source does not change. */
  readonly mode: "rw" | "ro" | "overlay";
}

export interface RunOptions {
  readonly mounts?: readonly Mount[];
  readonly isReadOnly?: boolean;
  /** The directory that receives the container's changes. */
  readonly layer?: string;
  /** The process whose network to share. By default, the container has no network. */
  readonly networkPid?: number;
}

function line(...words: string[]): string {
  return words.map(shellQuote).join(" ");
}

export class Container {
  readonly program: Program;
  readonly image: Image;
  readonly #root: string;

  constructor(lab: Lab, image: Image, options: RunOptions = {}) {
    this.image = image;
    const root = (this.#root = lab.freshDirectory("root"));
    const overlay = (lower: string, at: string, upper = lab.freshDirectory("upper")): string => {
      const work = lab.freshDirectory("work");
      const directories = `lowerdir=${lower},upperdir=${upper},workdir=${work}`;
      return line("mount", "-t", "overlay", "-o", directories, "overlay", at);
    };
    const script = [overlay(image.layers.join(":"), root, options.layer), line("cd", root)];
    script.push("mount -t proc proc proc", "mount -t tmpfs -o mode=755 dev dev");
    script.push("cp -a /dev/null /dev/zero /dev/random /dev/urandom dev", "mkdir -m 1777 dev/shm");
    script.push("ln -s /proc/self/fd dev/fd", "ln -s fd/0 dev/stdin");
    for (const { source, target, mode } of options.mounts ?? []) {
      const at = join(root, target);
      const create = statSync(source).isDirectory() ? "mkdir -p" : "install -D /dev/null";
      script.push(`${create} ${line(at)}`);
      script.push(
        mode === "overlay" ? overlay(source, at) : line("mount", "-Bo", mode, source, at),
      );
    }
    if (options.isReadOnly === true) script.push(line("mount", "-o", "remount,bind,ro", root));
    script.push(`exec ${line(...this.#inside([...image.entrypoint, ...image.command]))}`);
    const { networkPid } = options;
    const network =
      networkPid === undefined ? ["unshare", "--net"] : ["nsenter", "-n", "-t", `${networkPid}`];
    const [first, ...rest] = [...network, "unshare", "--mount", "--pid", "--kill-child"];
    this.program = lab.start(first, [...rest, "sh", "-ec", script.join("\n")]);
  }

  /** The ID that the container's process 1 has on the host. */
  get pid(): number {
    const { pid } = this.program;
    return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));
  }

  /** The ID of the user as which process 1 runs. */
  get uid(): number {
    return Number(/^Uid:\s+(\d+)/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"))![1]);
  }

  /** Runs another program in the container, as `docker exec` does. */
  exec(...command: string[]): SpawnSyncReturns<string> {
    const args = ["-t", `${this.pid}`, "-m", "-n", "-p", ...this.#inside(command)];
    return spawnSync("nsenter", args, { encoding: "utf8", timeout: EXEC_MS_MAX });
  }

  /** Signals process 1 only, as `docker stop` does, and returns the exit code. */
  async stop(): Promise<number | null> {
    process.kill(this.pid, this.image.stopSignal);
    return (await this.program.waitForExit()).code;
  }

  #inside(command: readonly string[]): string[] {
    const { user, workdir, env } = this.image;
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    const chroot = ["chroot", `--userspec=${user}`, "--groups=", this.#root];
    return [...chroot, "env", "-i", "-C", workdir, ...variables, ...command];
  }
}

/** A bridge in its own network namespace, with a namespace and an address for each host name. */
export class Network {
  readonly hostsFile: string;
  readonly #lab: Lab;
  readonly #pids = new Map<string, number>();
  #hosts = "127.0.0.1 localhost\n::1 localhost\n";

  constructor(lab: Lab) {
    this.#lab = lab;
    this.hostsFile = join(lab.freshDirectory("network"), "hosts");
  }

  /** Adds a host unless it exists, and returns a process in its namespace. */
  async host(name: string): Promise<number> {
    const known = this.#pids.get(name);
    if (known !== undefined) return known;
    const holder = this.#lab.start("unshare", ["--net", "sh", "-c", "echo up; exec sleep 1d"]);
    await holder.waitFor(/up/);
    this.#pids.set(name, holder.pid);
    const [bridge] = this.#pids.values();
    const number = this.#pids.size;
    if (number === 1) ip(holder.pid, "link add eth0 type bridge");
    else {
      const peer = `peer name eth0 netns ${holder.pid}`;
      ip(bridge!, `link add port${number} up master eth0 type veth ${peer}`);
    }
    ip(
      holder.pid,
      `address add 10.0.0.${number}/24 dev eth0`,
      "link set eth0 up",
      "link set lo up",
    );
    this.#hosts += `10.0.0.${number} ${name}\n`;
    writeFileSync(this.hostsFile, this.#hosts);
    return holder.pid;
  }

  /** Runs this machine's redis-cli on the host `client` against the host `name`. */
  async redisCli(name: string, ...args: string[]): Promise<string> {
    const address = `10.0.0.${[...this.#pids.keys()].indexOf(name) + 1}`;
    const command = ["-n", "-t", `${await this.host("client")}`, "redis-cli", "-h", address];
    const options = { encoding: "utf8", timeout: EXEC_MS_MAX } as const;
    const { stdout, stderr } = spawnSync(
      "nsenter",
      [...command, "--no-auth-warning", ...args],
      options,
    );
    return (stdout + stderr).trim();
  }
}

function ip(pid: number, ...commands: string[]): void {
  execFileSync("nsenter", ["-n", "-t", `${pid}`, "ip", "-batch", "-"], {
    input: commands.join("\n"),
  });
}
