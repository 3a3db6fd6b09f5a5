// The cluster of `npm run nemesis:scale`. It grows from three nodes to nine, splits shards, shrinks
// again, and kills nodes meanwhile.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { splitsIn } from "../../../bench/scale-out/splits.ts";
import type { SimRandom } from "../../../src/platform/simulated/sim-random.ts";
import { kvorumPath, KvorumServer } from "../../../test/support/kvorum-server.ts";
import type { Lab } from "../../../test/support/lab.ts";
import type { Program } from "../../../test/support/program.ts";
import { type ListedShard, shardsIn, untilVoters } from "../../../test/support/sharded-mode.ts";
import { idOf, READY, retryUntilDone } from "../scaling-cycle.ts";
import { RetryingClient } from "./client.ts";
import type { Tally } from "./tally.ts";

const PERMANENT_NODES = 3;
const EXTRA_NODES = 6;
const KILL_GAP_MS = [5_000, 20_000] as const;
const DOWN_MS = [0, 5_000] as const;
const DOUBLE_KILL_CHANCE = 0.3;
const SPLIT_DELAY_MS = [0, 10_000] as const;
/** Each shard costs CPU time, so a long run stops splitting by hand at this number. */
const SHARDS_MAX = 24;
const STEP_MS_MAX = 600_000;
const SHOWN_CHARACTERS = 2_000;

export class ScaleCluster {
  readonly #lab: Lab;
  readonly #random: SimRandom;
  readonly #tally: Tally;
  readonly #admin: RetryingClient;
  /** The permanent nodes, followed by the extra nodes that have not left yet. */
  readonly #nodes: KvorumServer[] = [];
  readonly #processes: { port: number; program: Program }[] = [];
  readonly #killed = new WeakSet<Program>();
  #hosts = 0;

  constructor(lab: Lab, random: SimRandom, tally: Tally) {
    this.#lab = lab;
    this.#random = random;
    this.#tally = tally;
    this.#admin = this.#newAdmin();
  }

  get ports(): number[] {
    return this.#nodes.map(({ port }) => port);
  }

  /** Starts the permanent nodes, and waits until all of them vote. */
  async start(): Promise<void> {
    while (this.#nodes.length < PERMANENT_NODES) await (await this.#add()).program.waitFor(READY);
    await untilVoters(this.ports[0]!, PERMANENT_NODES);
  }

  /** Grows to nine nodes and shrinks to three. @throws Error if a step takes too long. */
  async runCycle(): Promise<void> {
    for (let added = 0; added < EXTRA_NODES; added++) await this.#add();
    const extraNodes = this.#nodes.slice(PERMANENT_NODES);
    const ids = await Promise.all(
      extraNodes.map((node) => retryUntilDone("a node joins", () => idOf(node), STEP_MS_MAX)),
    );
    this.#tally.print(`nodes ${ids.join(" ")} have joined`);
    // The transfers between accounts span slots, so the balancer does not make the first split.
    const isSharded = async (): Promise<true | null> => {
      if ((await this.#shards()).length > 1) return true;
      await this.#admin.call(["KV.SHARD", "COPIES", "3"]);
      return null;
    };
    await retryUntilDone("the cluster is sharded", isSharded, STEP_MS_MAX);
    const haveReplicas = async (): Promise<true | null> => {
      const shards = await this.#shards();
      const voters = new Set(shards.flatMap((each) => (each.slotCount > 0 ? each.voters : [])));
      const isDone = ids.every((id) => voters.has(id)) && shards.every(({ isThere }) => isThere);
      return isDone ? true : null;
    };
    await retryUntilDone("the new nodes get replicas", haveReplicas, STEP_MS_MAX);
    this.#tally.print(`nine nodes have data, in ${(await this.#shards()).length} shards`);
    await this.#splitByHand();
    await Promise.all(extraNodes.map((node, at) => this.#decommission(node, ids[at]!)));
    this.#tally.print("three nodes are left");
    this.#tally.count("cycles from 3 to 9 to 3 nodes");
  }

  /** Kills and restarts a minority of the nodes at a time, while `isWanted` returns true. */
  async killNodes(isWanted: () => boolean): Promise<void> {
    const random = this.#random.fork();
    const pick = (): KvorumServer => this.#nodes[random.between(0, this.#nodes.length - 1)]!;
    for (;;) {
      await pause(random.between(...KILL_GAP_MS));
      if (!isWanted()) return;
      const isDouble = this.#nodes.length > 4 && random.chance(DOUBLE_KILL_CHANCE);
      const victims = new Set(isDouble ? [pick(), pick()] : [pick()]);
      const downMs = random.between(...DOWN_MS);
      await Promise.all([...victims].map((node) => this.#killAndRestart(node, downMs)));
    }
  }

  /** Returns the Unix time at which each shard was first split off, in ascending order. */
  splitTimes(): number[] {
    return splitsIn(this.#processes.map(({ program }) => program.output)).map(({ time }) => time);
  }

  /** Writes the log of each node, over all of its restarts, to a file. */
  saveLogs(directory: string): void {
    mkdirSync(directory, { recursive: true });
    for (const port of new Set(this.#processes.map((each) => each.port))) {
      const own = this.#processes.filter((each) => each.port === port);
      const log = own.map(({ program }) => program.output).join("--- restart ---\n");
      writeFileSync(join(directory, `node-${port}.log`), log);
    }
  }

  async stop(): Promise<void> {
    this.#admin.close();
    await Promise.all(this.#nodes.splice(0).map((node) => this.#kill(node)));
  }

  async #add(): Promise<KvorumServer> {
    const peers = this.#nodes.slice(0, PERMANENT_NODES).map((node) => `127.0.0.1:${node.peerPort}`);
    const flags = ["--engine", "disk", "--maxmemory", "32mb", "--capacity", "100gb"];
    flags.push("--host-label", `host-${this.#hosts++}`);
    if (peers.length > 0) flags.push("--join", peers.join(","));
    const node = await KvorumServer.prepare(this.#lab, { flags });
    this.#nodes.push(node);
    this.#launch(node);
    return node;
  }

  #newAdmin(): RetryingClient {
    return new RetryingClient(() => this.ports.slice(0, PERMANENT_NODES), this.#tally);
  }

  async #shards(): Promise<ListedShard[]> {
    return shardsIn(await this.#admin.call(["KV.SHARD", "LIST"]));
  }

  /** Requests a split of the largest shard once. The cluster may reject it, or be unreachable. */
  async #splitByHand(): Promise<void> {
    await pause(this.#random.between(...SPLIT_DELAY_MS));
    const shards = await this.#shards();
    if (shards.length >= SHARDS_MAX) return;
    const { id } = shards.reduce((most, each) => (each.slotCount > most.slotCount ? each : most));
    const reply = await this.#permanentNode()
      .with((connection) => connection.call("KV.SHARD", "SPLIT", id))
      .catch((error: unknown) => ({ kind: "error", text: String(error) }));
    this.#tally.print(`KV.SHARD SPLIT ${id}: ${reply.text}`);
    this.#tally.count(`manual splits ${reply.kind === "error" ? "not accepted" : "accepted"}`);
  }

  #permanentNode(): KvorumServer {
    return this.#nodes[this.#random.between(0, PERMANENT_NODES - 1)]!;
  }

  async #decommission(node: KvorumServer, id: number): Promise<void> {
    const hasLeft = async (): Promise<true | null> => {
      const port = `${this.#permanentNode().port}`;
      const args = [kvorumPath, "node", "decommission", `${id}`, "--yes", "--port", port];
      const command = this.#lab.start(process.execPath, args);
      if ((await command.waitForExit(STEP_MS_MAX)).code === 0) return true;
      this.#tally.print(`decommissioning node ${id} failed: ${command.output.trim()}`);
      await pause(DOWN_MS[1]);
      // The node may have been removed, and the reply lost because the contacted node was killed.
      const client = this.#newAdmin();
      const { text } = await client.call(["INFO", "kvorum"]).finally(() => client.close());
      return text.includes("member_") && !text.includes(`member_${id}:`) ? true : null;
    };
    await retryUntilDone(`node ${id} leaves`, hasLeft, STEP_MS_MAX);
    this.#nodes.splice(this.#nodes.indexOf(node), 1);
    await this.#kill(node);
    rmSync(node.data, { recursive: true });
  }

  async #killAndRestart(node: KvorumServer, downMs: number): Promise<void> {
    await this.#kill(node);
    this.#tally.count("kills");
    this.#tally.print(`killed the node on port ${node.port}`);
    await pause(downMs);
    if (!this.#nodes.includes(node)) return;
    const program = this.#launch(node);
    await program.waitFor(READY, STEP_MS_MAX).catch((error: unknown) => {
      // A node that is decommissioned during its restart is killed, and never becomes ready.
      if (!this.#killed.has(program)) throw error;
    });
  }

  async #kill(node: KvorumServer): Promise<void> {
    this.#killed.add(node.program);
    await node.kill();
  }

  #launch(node: KvorumServer): Program {
    const program = node.launch();
    this.#processes.push({ port: node.port, program });
    void this.#watch(node.port, program);
    return program;
  }

  async #watch(port: number, program: Program): Promise<void> {
    const status = JSON.stringify(await program.exited);
    if (this.#killed.has(program)) return;
    const tail = program.output.slice(-SHOWN_CHARACTERS);
    this.#tally.reportViolation(`the node on port ${port} exited, ${status}:\n${tail}`);
  }
}
