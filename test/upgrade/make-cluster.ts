// Creates the archives of a three-node cluster that is killed under load, and of its backup.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { KvorumServer } from "../support/kvorum-server.ts";
import type { Lab } from "../support/lab.ts";
import { type Release, SHARDING_LEVEL } from "../support/releases.ts";
import { show } from "../support/reply.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { ensureShards, shardsIn, untilVoters } from "../support/sharded-mode.ts";
import { backUp, pack } from "./archives.ts";
import { CHANGED_COMMANDS, PAYLOADS } from "./changed-commands.ts";
import {
  BACKUP,
  BALLAST,
  bytesOf,
  type ClusterRecord,
  NODES,
  readFeed,
  RECORD_FILE,
  transact,
  transfer,
  type Words,
} from "./cluster-record.ts";
import { call, FEATURES_LEVEL, startFeed } from "./features.ts";
import { isInterrupted, readLog, replay } from "./replay.ts";

/** The upgraded nodes try the archived addresses first, so no test may use these ports. */
const FIRST_PORT = 19_101;
const CLIENTS = 6;
const SHARDS = 3;
/** The slots that migrate. They include neither `{t}` nor `{c}`, which are in different shards. */
const MIGRATING = "0-4000";
const FEED_KEYS = ["{t}feed", "{c}feed"];
/** The level of the first release in which the size of log segments can be set. */
const SEGMENT_SIZE_LEVEL = 12;
const PAUSES_MAX = 500;

/** Clients that make transfers, one after the other, until their node is killed. */
class Load {
  readonly acknowledged: number[];
  readonly #clients: Promise<void>[];
  /** The number of transfers after which a client waits. It keeps the archive small. */
  #limit = 0;
  #isEnding = false;

  constructor(connections: readonly RespConnection[]) {
    this.acknowledged = connections.map(() => 0);
    this.#clients = connections.map((connection, client) => this.#run(connection, client));
  }

  get total(): number {
    return this.acknowledged.reduce((sum, count) => sum + count);
  }

  get sent(): number[] {
    return this.acknowledged.map((count) => count + 1);
  }

  /** Lets each client make at least `count` more transfers. */
  allow(count: number): void {
    this.#limit = Math.max(...this.acknowledged) + count;
  }

  async end(kill: () => Promise<unknown>): Promise<void> {
    this.#isEnding = true;
    await Promise.all([kill(), ...this.#clients]);
  }

  async #run(connection: RespConnection, client: number): Promise<void> {
    try {
      while (!this.#isEnding) {
        const count = this.acknowledged[client]! + 1;
        const result = count > this.#limit ? "" : await transfer(connection, client, count);
        if (result === count) this.acknowledged[client] = count;
        else if (typeof result === "string") await pause(1);
        else throw new Error(`transfer ${count} counts as ${result}`);
      }
    } catch (error) {
      if (!this.#isEnding || !connection.isClosed) throw error;
    }
  }
}

function parse(lines: string | undefined, prefix: string): Words[] {
  const expand = (word: string): string => {
    if (word.startsWith("@")) return `${prefix}:${word.slice(1)}`;
    return word.startsWith("<")
      ? Buffer.from(PAYLOADS[word.slice(1, -1)]!).toString("latin1")
      : word;
  };
  return lines?.split("; ").map((line) => line.split(" ").map(expand)) ?? [];
}

/** Runs each case on its own, in a transaction, and in a cross-shard transaction. */
async function runChangedCommands(
  connections: readonly RespConnection[],
): Promise<Pick<ClusterRecord, "reads" | "transactions">> {
  const reads: ClusterRecord["reads"][number][] = [];
  const transactions: ClusterRecord["transactions"][number][] = [];
  for (const [feature, cases] of Object.entries(CHANGED_COMMANDS)) {
    for (const [at, { setup, run, read }] of cases.entries()) {
      const connection = connections[at % connections.length]!;
      for (const way of run === undefined ? ["plain"] : ["plain", "multi", "across"]) {
        const token = `${feature}:${at}:${way}`;
        const [before, changed] = [parse(setup, `{t}${token}`), parse(run, `{t}${token}`)];
        for (const words of way === "plain" ? [...before, ...changed] : before) {
          await connection.call(...bytesOf(words));
          if (words.at(-2) === "PX") await pause(Number(words.at(-1)) + 2);
        }
        if (way !== "plain") {
          // The write puts the transaction into the log, even if the other commands only read.
          const commands = [["INCR", way === "multi" ? "{t}runs" : "{c}runs"], ...changed];
          const reply = await transact(connection, token, commands);
          if (reply.kind === "array") transactions.push({ token, commands, reply: show(reply) });
          else if (!reply.text.startsWith("EXECABORT")) throw new Error(`${token}: ${reply.text}`);
        }
        const keys = new Set(
          [...before, ...changed].flat().filter((word) => word.startsWith("{t}")),
        );
        const types = [...keys].map((key) => ["TYPE", key]);
        for (const command of [...types, ...parse(read, `{t}${token}`)]) {
          const reply = await connection.send(...command);
          if (!reply.startsWith("-")) reads.push({ command, reply });
        }
      }
    }
  }
  return { reads, transactions };
}

/** Turns the change feed on, and returns the changes of a few cross-shard writes. */
async function fillFeed(connection: RespConnection): Promise<string[]> {
  await startFeed(connection);
  // Every replica must have started to record.
  await pause(2_000);
  const increments = FEED_KEYS.map((key) => ["INCR", key]);
  await transact(connection, "feed", increments);
  await call(connection, "MSET", ...FEED_KEYS.flatMap((key) => [key, 0]));
  return readFeed(connection, 2 * FEED_KEYS.length);
}

async function isBalanced(connection: RespConnection): Promise<boolean> {
  const shards = shardsIn(await call(connection, "KV.SHARD", "LIST"));
  return shards.every(({ isThere, voters }) => isThere && voters.length === NODES.length);
}

/** Pauses all nodes repeatedly, until each has an open transaction and migration in its log. */
async function pauseWhenInterrupted(lab: Lab, nodes: KvorumServer[], load: Load): Promise<void> {
  const signal = (name: NodeJS.Signals): void =>
    nodes.forEach(({ program }) => program.signal(name));
  const connection = await nodes[0]!.connect();
  const migrate = async (): Promise<void> => {
    for (let move = 0; ; move++) {
      await connection.call("KV.SHARD", "MOVE", 2 + (move % 2), MIGRATING);
      while (!(await isBalanced(connection))) await pause(5);
    }
  };
  migrate().catch((error: unknown) => {
    if (!connection.isClosed) throw error;
  });
  for (let attempt = 0; attempt < PAUSES_MAX; attempt++) {
    // A pause can cause elections, so wait until the cluster makes progress again.
    const goal = load.total + 3 + (attempt % 5);
    load.allow(4);
    while (load.total < goal) await pause(1);
    signal("SIGSTOP");
    // A signal takes a moment to stop all threads.
    await pause(20);
    let isFound = true;
    for (const { data } of nodes) isFound &&= isInterrupted(await replay(lab, await readLog(data)));
    if (isFound) return;
    signal("SIGCONT");
  }
  throw new Error("the nodes were never paused during both a transaction and a migration");
}

/** Writes `cluster-COMMIT` and, if the release has backups, `backup-COMMIT-cluster`. */
export async function makeClusterArchives(
  lab: Lab,
  { commit, level }: Release,
  command: string,
): Promise<void> {
  const [directory, backups] = [lab.freshDirectory("cluster"), lab.freshDirectory("backups")];
  const backup = join(backups, BACKUP);
  const [hasShards, hasBackups] = [level >= SHARDING_LEVEL, level >= FEATURES_LEVEL];
  const archive = (name: string, path: string, record: Omit<ClusterRecord, "timeMs">): void => {
    writeFileSync(join(path, RECORD_FILE), JSON.stringify({ ...record, timeMs: Date.now() }));
    pack(lab, name, path);
  };

  const nodes: KvorumServer[] = [];
  for (const [at, name] of NODES.entries()) {
    const flags = at === 0 ? [] : ["--join", `127.0.0.1:${nodes[0]!.peerPort}`];
    if (level >= SEGMENT_SIZE_LEVEL) flags.push("--debug-segment-size", "4mb");
    const options = { command, flags, data: join(directory, name) };
    nodes.push(new KvorumServer(lab, options, FIRST_PORT + at));
    await nodes[at]!.restart();
  }
  await untilVoters(FIRST_PORT, NODES.length);
  const connections = await Promise.all(nodes.map((node) => node.connect()));
  const first = connections[0]!;
  await call(first, "MSET", ...BALLAST.flatMap((key) => [key, key]));
  if (hasShards) {
    await ensureShards(FIRST_PORT, SHARDS);
    while (!(await isBalanced(first))) await pause(50);
  }
  // Everything after this is only in the log.
  for (const connection of connections) await call(connection, "SAVE");
  if (hasBackups) await backUp(command, FIRST_PORT, backup);
  const replies = {
    ...(await runChangedCommands(connections)),
    feed: hasBackups ? await fillFeed(first) : [],
  };

  const clients = Array.from({ length: CLIENTS }, (_, at) => nodes[at % nodes.length]!.connect());
  const load = new Load(await Promise.all(clients));
  load.allow(hasShards ? 5 : 100);
  while (Math.min(...load.acknowledged) < 5) await pause(1);
  if (hasBackups) {
    const acknowledged = [...load.acknowledged];
    load.allow(1);
    const trickle = setInterval(() => load.allow(1), 1_000);
    await backUp(command, FIRST_PORT, backup).finally(() => clearInterval(trickle));
    archive(`backup-${commit}-cluster`, backups, { ...replies, acknowledged, sent: load.sent });
  }
  if (hasShards) await pauseWhenInterrupted(lab, nodes, load);
  await load.end(() => Promise.all(nodes.map((node) => node.kill())));
  const { acknowledged, sent } = load;
  archive(`cluster-${commit}`, directory, { ...replies, acknowledged, sent });
}
