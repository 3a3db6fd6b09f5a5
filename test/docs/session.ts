// The directory, shell and servers with which the examples of one page run.
import { closeSync, existsSync, mkdirSync, openSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { kvorumPath, READY } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { outputOf } from "../support/output-of.ts";
import { inheritedEnv, type Program } from "../support/program.ts";
import { type Argument, withConnection } from "../support/resp-connection.ts";
import { s3Environment } from "../support/s3-servers.ts";
import { linkPackages } from "./programs.ts";

/** Only these programs are on the PATH, so that a new block with `sudo` or `helm` just fails. */
const PROGRAMS = ["bash", "cat", "curl", "grep", "mkdir", "openssl", "redis-cli", "sleep"];
/** The offsets of the client, HTTP, Sentinel and peer ports of `kvorum dev` from 7000. */
const OFFSETS = [0, 2_000, 7_000, 10_000].flatMap((by) => [by, by + 1, by + 2, by + 3]);
/** The same offsets for the ports of a single server. */
const DEFAULT_PORTS: Record<string, number> = { 6379: 0, 8379: 2_000, 26379: 7_000, 16379: 10_000 };
const PRELOAD = JSON.stringify(join(import.meta.dirname, "default-port.cjs"));
const PROFILE = 'set -eo pipefail; exec 2>&1; cd "$HOME"';

/** Like a reader's terminal, a session keeps its variables, files and data between blocks. */
export class Session {
  readonly lab: Lab = new Lab();
  readonly directory: string = this.lab.freshDirectory("home");
  /** The port that stands for 6379 and 7000. */
  readonly port: number;
  /** Pieces of the page's text, such as placeholders, and their replacements. */
  readonly replacements: Map<string, string> = new Map();
  /** The environment of new terminals. */
  readonly environment: NodeJS.ProcessEnv;
  /** The programs that {@link start} has started, in order. */
  readonly terminals: Program[] = [];
  #shell: { program: Program; input: number } | null = null;
  #files = 0;

  private constructor(port: number) {
    this.port = port;
    const bin = join(this.directory, "bin");
    mkdirSync(bin);
    symlinkSync(kvorumPath, join(bin, "kvorum"));
    symlinkSync(process.execPath, join(bin, "node"));
    for (const name of PROGRAMS) {
      const paths = process.env["PATH"]!.split(delimiter).map((path) => join(path, name));
      const path = paths.find((each) => existsSync(each));
      if (path !== undefined) symlinkSync(path, join(bin, name));
    }
    linkPackages(this.directory);
    // Without a terminal, curl would print a progress meter.
    writeFileSync(join(this.directory, ".curlrc"), "silent\nshow-error\nfail\n");
    this.environment = {
      ...Object.fromEntries(Object.keys(inheritedEnv).map((name) => [name, undefined])),
      // Without an endpoint, an example with an s3:// URL would send requests to Amazon.
      ...s3Environment(`http://127.0.0.1:${port + 3}`),
      PATH: bin,
      HOME: this.directory,
      TMPDIR: this.directory,
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --require ${PRELOAD}`,
      EXAMPLE_PORT: `${port}`,
      KVORUM_PORT: `${port}`,
      KVORUM_DEBUG_SEGMENT_SIZE: "4mb",
    };
  }

  /** @param port The port of another session whose server this one uses. */
  static async open(port?: number): Promise<Session> {
    return new Session(port ?? (await freePort(OFFSETS)));
  }

  /** Replaces the example hosts, ports and paths of a text with those of this session. */
  localize(text: string): string {
    for (const [piece, replacement] of this.replacements)
      text = text.replaceAll(piece, replacement);
    return text
      .replace(/\b10\.\d+\.\d+\.\d+\b|\b\w+\.example\.com\b|\b0\.0\.0\.0\b/g, "127.0.0.1")
      .replace(/\b(?:[12]?6379|8379|(?:7|9|14|17)00[0-3])\b/g, (port) =>
        String(this.port + (DEFAULT_PORTS[port] ?? Number(port) - 7_000)),
      )
      .replace(/(?<=[ ="'])\/(?=(?:backups|data|etc|mnt|var)\b)/g, `${this.directory}/root/`);
  }

  /** Writes a new file in the session's directory, and returns its path for the shell. */
  save(extension: string, text: string): string {
    const name = `example-${this.#files++}.${extension}`;
    writeFileSync(join(this.directory, name), `${text}\n`);
    return `~/${name}`;
  }

  /** Runs commands in the session's shell, and returns their output. Rejects if one fails. */
  async run(commands: string): Promise<string> {
    const { program, input } = (this.#shell ??= await this.#startShell());
    const file = this.save("sh", this.#script(commands));
    writeFileSync(input, `echo '<${file}>'; . ${file}; echo '</>'\n`);
    return (await program.waitFor(new RegExp(`<${file}>\n([^]*?)</>`)))[1]!.trimEnd();
  }

  /** Starts commands that keep running, as if in another terminal. */
  start(commands: string): Program {
    // With `exec`, the last command receives the signal that stops the terminal.
    const script = `${PROFILE}\n${this.#script(commands).replace(/(?:.|(?<=\\)\n)+$/, "exec $&")}`;
    const program = this.lab.start("bash", ["--norc", "-c", script], this.environment);
    this.terminals.push(program);
    return program;
  }

  /** Starts `kvorum server` or `kvorum dev`, and waits until it is ready. */
  async serve(command: string): Promise<void> {
    await this.start(command).waitFor(READY);
  }

  /** Sends a command to the first server, and returns the reply as text. Rejects on an error. */
  async send(...words: Argument[]): Promise<string> {
    const reply = await withConnection(this.port, (connection) => connection.send(...words));
    if (reply.startsWith("-")) throw new Error(`${words.join(" ")}: ${reply}`);
    return reply;
  }

  /** Stops the programs of all other terminals, in reverse order. */
  async stopTerminals(): Promise<void> {
    for (const program of this.terminals.splice(0).toReversed()) await program.terminate();
  }

  async close(): Promise<void> {
    try {
      // The nodes of `kvorum dev` would outlive a kill, and write while their files are removed.
      await this.stopTerminals();
    } finally {
      await this.lab.close();
    }
  }

  /** Adds the flags that select this session's ports, and the reply format of a terminal. */
  #script(commands: string): string {
    return this.localize(commands)
      .replaceAll("kvorum dev", `kvorum dev --port ${this.port}`)
      .replaceAll("kvorum cli", "kvorum cli --no-raw")
      .replaceAll("redis-cli", `redis-cli -p ${this.port} --no-raw`);
  }

  async #startShell(): Promise<{ program: Program; input: number }> {
    const pipe = join(this.lab.directory, "input");
    await outputOf("mkfifo", [pipe]);
    const input = openSync(pipe, "r+");
    this.lab.onClose(() => closeSync(input));
    writeFileSync(input, `${PROFILE}\n`);
    return { program: this.lab.start("bash", [pipe], this.environment), input };
  }
}
