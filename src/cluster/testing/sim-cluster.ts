// Runs whole clusters on simulated machines, deterministically from a seed. The nodes have no
// server layer: clients submit commands directly to a node's router.
import { viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { nodeAuthenticator } from "../../platform/system/node-authenticator.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { SimWorld } from "../../platform/simulated/sim-world.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import type { PeerHandler } from "../../transport/peer-handler.ts";
import { MessageFaults } from "../../transport/testing/message-faults.ts";
import { ClusterNode, type ClusterOptions } from "../cluster-node.ts";
import { defaultNodeOptions, type NodeOpenOptions } from "../node-environment.ts";
import type { Failure } from "../../replica/outcome.ts";
import { DEFAULT_READ_CONSISTENCY } from "../../replica/reads/read-consistency.ts";

const PEER_PORT = 17_000;
const CLIENT_PORT = 7_000;
/** Gives message faults a random sequence that is independent of the world's. */
const MESSAGE_SALT = 0x6d657373;

/** The options with which a machine starts its node. */
export interface BootOptions {
  /**
   * The numbers of the machines to join through. If absent, an empty node creates its own cluster.
   */
  readonly join?: readonly number[];
  readonly bootstrapExpect?: number;
  readonly discoveryMs?: number;
  readonly secret?: string;
  readonly rejoins?: boolean;
  readonly node?: Partial<NodeOpenOptions>;
  readonly peerPort?: number;
  /** The host name that the node announces. The default is the machine's name. */
  readonly announce?: string;
  readonly zone?: string;
  readonly hostLabel?: string;
  readonly isReplica?: boolean;
  /** The peer port of the machines in `join`. */
  readonly joinPort?: number;
  /**
   * How far the node's clock advances each time it is read. Without it, computation takes no time.
   */
  readonly clockStepMs?: number;
}

/** One line of a node's server log. */
export interface LoggedLine {
  readonly level: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** A simulated machine, with its node and the log lines of all its runs. */
export class SimMachine {
  readonly name: string;
  readonly lines: LoggedLine[] = [];
  /** Null while the node is down or still starting. */
  node: ClusterNode | null = null;
  /** The error with which the node failed to start. */
  failure: unknown = null;
  fatal: Error | null = null;

  constructor(name: string) {
    this.name = name;
  }

  hasLogged(message: string): boolean {
    return this.lines.some((line) => line.message === message);
  }
}

/**
 * A client connection to one node. It submits commands in order, and returns replies as RESP text.
 */
export class SimClient implements ReplyTarget {
  readonly protocol = 2;
  readonly state: { noTouch: boolean } = { noTouch: false };
  readonly sessionId: number;
  /** Set it to simulate a client that no longer reads replies. */
  hasAbandoned = false;
  /** Set it to simulate a closed connection. */
  isClosed = false;
  failures = 0;
  readonly #machine: SimMachine;
  readonly #writer = new RespWriter(4096);
  readonly #args = new Args();
  readonly #waiting = new Map<number, (reply: string) => void>();
  #issued = 0;
  #answered = 0;

  constructor(machine: SimMachine, sessionId: number) {
    this.#machine = machine;
    this.sessionId = sessionId;
  }

  get acknowledged(): number {
    return this.#answered;
  }

  get openOperations(): number {
    return this.#issued - this.#answered;
  }

  /** Sends a command, and resolves to its reply in RESP2. */
  run(...words: string[]): Promise<string> {
    const { node } = this.#machine;
    invariant(node !== null, "commands are sent only to a running node");
    const bytes = Buffer.from(words.join(""));
    const args = this.#args;
    args.setMemory(bytes, viewOf(bytes));
    args.reserve(words.length);
    args.count = words.length;
    let at = 0;
    for (const [index, word] of words.entries()) {
      args.offsets[index] = at;
      args.lengths[index] = Buffer.byteLength(word);
      at += args.lengths[index];
    }
    const command = appliedCommands.lookup(bytes, 0, args.lengths[0]!);
    invariant(command !== undefined, `the command ${words[0]} exists`);
    const { router } = node.node;
    const isWrite = command.flags.includes("write");
    const rejection = isWrite ? router.writeRejection(command.flags.includes("denyoom")) : null;
    if (rejection !== null) return Promise.resolve(`-${rejection}\r\n`);
    const sequence = this.#issued++;
    const isLogged = isWrite || command.reportsElapsedTime === true;
    return new Promise((resolve) => {
      const isAlone = this.#waiting.size === 0;
      this.#waiting.set(sequence, resolve);
      // Like a session, run a long read in steps only if no other command is pending. The test must
      // wait for its reply before it sends more.
      if (isAlone && router.isLong(command, 0, args)) {
        router.submitLong(command, DEFAULT_READ_CONSISTENCY, 0, args, this, sequence);
      } else router.submit(command, isLogged, 0, args, this, sequence);
    });
  }

  isAbandoned(): boolean {
    return this.hasAbandoned;
  }

  isGone(): boolean {
    return this.isClosed;
  }

  openReply(_sequence: number): ReplyWriter {
    return this.#writer;
  }

  closeReply(sequence: number): void {
    this.rawReply(sequence, this.#writer.take());
  }

  failReply(sequence: number, { error }: Failure): void {
    this.failures++;
    this.rawReply(sequence, Buffer.from(`-${error}\r\n`));
  }

  rawReply(sequence: number, bytes: Uint8Array): void {
    const resolve = this.#waiting.get(sequence);
    invariant(resolve !== undefined, "every command gets exactly one reply");
    this.#waiting.delete(sequence);
    while (this.#answered < this.#issued && !this.#waiting.has(this.#answered)) this.#answered++;
    resolve(Buffer.from(bytes).toString());
  }
}

/** Returns a clock that advances by `stepMs` each time its monotonic time is read. */
function steppingClock(clock: Clock, stepMs: number): Clock {
  let lateMs = 0;
  return {
    monotonicMs: () => clock.monotonicMs() + (lateMs += stepMs),
    wallMs: () => clock.wallMs() + lateMs,
  };
}

/** A simulated world with numbered machines, each of which can run one node. */
export class SimCluster {
  readonly world: SimWorld;
  /** The duration of one event loop iteration of a node. Input is handled between iterations. */
  iterationMs = 0;
  /** The faults that are injected into Raft messages. There are none by default. */
  readonly messageFaults: MessageFaults;
  readonly #machines = new Map<number, SimMachine>();
  #sessions = 1;
  #isPlacedManually = false;

  constructor(seed: number) {
    this.world = new SimWorld(seed);
    this.messageFaults = new MessageFaults(new SimRandom(seed ^ MESSAGE_SALT));
  }

  machine(number: number): SimMachine {
    let machine = this.#machines.get(number);
    if (machine === undefined) {
      machine = new SimMachine(`n${number}`);
      this.#machines.set(number, machine);
    }
    return machine;
  }

  /** Starts a node. It finishes starting only as the world advances. */
  boot(number: number, options: BootOptions = {}): SimMachine {
    const machine = this.machine(number);
    const host = this.world.host(machine.name);
    const process = host.start();
    const { clock, random, disk, network } = process;
    const scheduler: Scheduler = {
      after: (delayMs, run) => process.scheduler.after(delayMs, run),
      soon: (run) => void process.schedule(this.iterationMs, run),
    };
    const environment = {
      clock: options.clockStepMs === undefined ? clock : steppingClock(clock, options.clockStepMs),
      scheduler,
      random,
      disk,
      threads: null,
      bootId: host.bootId,
      network,
      authenticator: nodeAuthenticator,
      findPeers: async (address: PeerAddress) => [address],
      bytesRead: () => host.storage.readBytes,
      interceptPeers: (handler: PeerHandler) => this.messageFaults.intercept(process, handler),
      report: (level: string, message: string, fields: LoggedLine["fields"]) => {
        machine.lines.push({ level, message, fields });
      },
      onFatal: (error: Error) => {
        machine.fatal = error;
      },
    };
    ClusterNode.open(environment, this.#options(machine, options)).then(
      (node) => {
        machine.node = node;
        if (this.#isPlacedManually) node.node.planWriter.place = (plan) => plan;
        node.start();
        return node;
      },
      (error: unknown) => {
        machine.failure = error;
        return null;
      },
    );
    return machine;
  }

  #options(machine: SimMachine, options: BootOptions): ClusterOptions {
    const peerPort = options.peerPort ?? PEER_PORT;
    const address = { clientPort: CLIENT_PORT, clusterPort: 0, httpPort: 0, peerPort };
    return {
      node: {
        ...defaultNodeOptions,
        directory: "/data",
        segmentBytes: 256 * 1024,
        snapshotLogBytes: 64 * 1024 * 1024,
        ...options.node,
      },
      bind: [machine.name],
      address: {
        host: options.announce ?? machine.name,
        ...address,
        ...(options.zone !== undefined && { zone: options.zone }),
        ...(options.hostLabel !== undefined && { hostLabel: options.hostLabel }),
        ...(options.isReplica === true && { isReplica: true }),
      },
      secret: Buffer.from(options.secret ?? "secret"),
      join: (options.join ?? []).map((each) => ({
        host: `n${each}`,
        port: options.joinPort ?? PEER_PORT,
      })),
      bootstrapExpect: options.bootstrapExpect ?? 0,
      discoveryMs: options.discoveryMs,
      downAfterMs: 10_000,
      replaceAfterMs: 15_000,
      rejoins: options.rejoins,
      release: "0.0.0",
    };
  }

  /** Kills the node's process, like `kill -9`. */
  kill(number: number): void {
    this.world.host(`n${number}`).kill();
    this.machine(number).node = null;
  }

  powerCut(number: number): void {
    this.world.host(`n${number}`).powerCut();
    this.machine(number).node = null;
  }

  /** Turns off the placement of replicas, so that a test can list a shard's nodes in the plan. */
  placeManually(): void {
    this.#isPlacedManually = true;
    for (const { node } of this.#machines.values())
      if (node !== null) node.node.planWriter.place = (plan) => plan;
  }

  client(number: number): SimClient {
    const [machine, sessionId] = [this.machine(number), this.#sessions++];
    // The node would report an unknown session as ended, and the shards would drop its replies.
    machine.node?.node.replicas.identities.clients.connect(sessionId);
    return new SimClient(machine, sessionId);
  }

  /** Runs the world until `isDone` returns true. Throws an error with `what` after `limitMs`. */
  async until(what: string, isDone: () => boolean, limitMs = 30_000): Promise<void> {
    const ended = await this.world.runUntil(isDone, limitMs);
    if (ended) return;
    const failures = [...this.#machines.values()].flatMap(({ name, failure, fatal }) =>
      [failure, fatal].flatMap((each) =>
        each === null
          ? []
          : [`${name}: ${each instanceof Error ? each.message : JSON.stringify(each)}`],
      ),
    );
    const why = [`seed ${this.world.seed}: not within ${limitMs} ms: ${what}`, ...failures];
    throw new Error(why.join("; "));
  }

  /** Sends a command to a node, and runs the world until the reply arrives. */
  async run(number: number, ...words: string[]): Promise<string> {
    return this.world.settle(this.client(number).run(...words), 60_000);
  }

  /** Returns the machine that is serving as the system shard's leader, or 0 if there is none. */
  leader(): number {
    for (const [number, { node }] of this.#machines) {
      if (node?.node.system.replica.serving === true) return number;
    }
    return 0;
  }

  /** Returns the voters of the system shard according to a machine's replica. */
  voters(number: number): readonly number[] {
    return this.machine(number).node?.node.system.replica.conf.voters ?? [];
  }

  /** Runs until a machine that is not in `others` is the leader, and returns its number. */
  async untilLeader(...others: number[]): Promise<number> {
    await this.until("a leader", () => ![0, ...others].includes(this.leader()));
    return this.leader();
  }

  /**
   * Starts machines 1 to `count`, of which the others join the first, and waits until there are
   * `voters` voters.
   */
  async form(count: number, voters: number, node: Partial<NodeOpenOptions> = {}): Promise<void> {
    this.boot(1, { node });
    for (let number = 2; number <= count; number++) this.boot(number, { join: [1], node });
    await this.untilVoters(voters);
  }

  /** Runs until a leader is serving with this many voters, and not in a joint configuration. */
  async untilVoters(voters: number): Promise<void> {
    await this.until(`${voters} voters`, () => {
      const leader = this.leader();
      if (leader === 0) return false;
      const { conf } = this.machine(leader).node!.node.system.replica;
      return conf.voters.length === voters && conf.votersOutgoing.length === 0;
    });
  }

  /** Runs until all running nodes have applied the leader's whole log of the system shard. */
  async untilConverged(): Promise<void> {
    await this.until("equal logs", () => {
      const leader = this.leader();
      if (leader === 0) return false;
      const last = this.machine(leader).node!.node.system.replica.lastIndex;
      return [...this.#machines.values()].every(
        ({ node }) => node === null || node.node.system.replica.appliedIndex === last,
      );
    });
  }

  /** Returns a digest of the system shard's data on each running node. */
  digests(): string[] {
    return [...this.#machines.values()].flatMap(({ node }) =>
      node === null ? [] : [node.node.system.replica.keyspace.digest(true)],
    );
  }
}
