// The client that workloads use, with a simulated or a real cluster. It keeps a connection to one
// server, and picks a random server again when that connection fails.
import type { Failpoint } from "../../src/base/failpoints.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import type { Outcome } from "../checkers/history.ts";
import { type ClientProcess, WorkloadConnection, type OnReply } from "./connection.ts";
import { APPLIED_ERROR, unexpectedErrorsIn } from "./error-replies.ts";

const CONNECT_TIMEOUT_MS = 1_000;
/** The maximum delay before a retry. */
const RETRY_MS = 200;
/** The number of characters of a command that a finding shows. */
const SHOWN_LENGTH_MAX = 80;

/** The result of sending a pipeline of commands. Times are real time, in ms. */
export interface SendResult {
  /**
   * The number of the connection, which is unique within the run. A client gets a new number when
   * it reconnects.
   */
  readonly client: number;
  readonly invokedAt: number;
  /** Infinity if any reply is missing. */
  readonly returnedAt: number;
  /** The replies in order, or null if any is missing. */
  readonly replies: readonly ReplyValue[] | null;
}

/** How long a pipeline took, until its last reply or until the client gave up. */
export interface Completion {
  readonly commands: readonly (readonly string[])[];
  readonly tookMs: number;
  /** The longest time without a reply. */
  readonly longestWaitMs: number;
  /** The time that has passed since that wait ended. */
  readonly sinceLongestWaitMs: number;
}

export interface ServerAddress {
  readonly host: string;
  readonly port: number;
  readonly isReadReplica?: boolean;
}

/** The environment that a run provides to its clients. */
export interface ClientEnvironment {
  readonly process: ClientProcess;
  readonly random: SimRandom;
  /** Returns the addresses of the servers that clients may connect to. */
  servers(): readonly ServerAddress[];
  /** Returns the real time, in Unix ms. */
  nowMs(): number;
  nextClientNumber(): number;
  readonly replyTimeoutMs: number;
  /**
   * Identifies the current fault-free period. Returns null if the cluster has a fault or its state
   * is unknown. If two calls return the same string, there was no fault between them.
   */
  faultFreeId(): string | null;
  /** Returns the time that a command may take to lock all shards, if their number is known. */
  lockAllShardsMs?(): number;
  /** Returns the time that the steps of `KEYS` may add. */
  listKeysMs?(): number;
  /** Returns the part of the last `ms` milliseconds that lowered settings explain. */
  explainedWithin?(ms: number): number;
  /**
   * Whether a fault may have affected the cluster within the last `ms` milliseconds. If this is
   * absent, one always may have.
   */
  hadFaultWithin?(ms: number): boolean;
  /** Returns how often the servers have reached a failpoint so far, if that is known. */
  countOf?(failpoint: Failpoint): number;
  /** Called before a pipeline is sent. */
  onSent?(commands: Completion["commands"]): void;
  /** Called for each error reply that neither a fault nor `expectedErrors` explains. */
  onUnexpectedError?(text: string): void;
  /** Called when a pipeline completes or times out. */
  onCompleted?(result: SendResult, completion: Completion): void;
}

/** A client that runs one workload step at a time. */
export class WorkloadClient {
  readonly random: SimRandom;
  /** The `expectedErrors` of the workload that is using this client. */
  expectedErrors: readonly RegExp[] = [];
  readonly #environment: ClientEnvironment;
  readonly #onMessage: ((push: ReplyValue) => void) | undefined;
  #connection: WorkloadConnection | null = null;
  #server: ServerAddress | null = null;
  #number = 0;

  /** @param onMessage Receives push messages. See {@link createSubscriber}. */
  constructor(environment: ClientEnvironment, onMessage?: (push: ReplyValue) => void) {
    this.#environment = environment;
    this.#onMessage = onMessage;
    this.random = environment.random;
  }

  nowMs(): number {
    return this.#environment.nowMs();
  }

  /** See {@link ClientEnvironment.faultFreeId}. */
  faultFreeId(): string | null {
    return this.#environment.faultFreeId();
  }

  /** See {@link ClientEnvironment.hadFaultWithin}. */
  hadFaultWithin(ms: number): boolean {
    return this.#environment.hadFaultWithin?.(ms) ?? true;
  }

  /** See {@link ClientEnvironment.lockAllShardsMs}. */
  lockAllShardsMs(): number {
    return this.#environment.lockAllShardsMs?.() ?? 0;
  }

  /** See {@link ClientEnvironment.listKeysMs}. */
  listKeysMs(): number {
    return this.#environment.listKeysMs?.() ?? 0;
  }

  /** See {@link ClientEnvironment.explainedWithin}. */
  explainedWithin(ms: number): number {
    return this.#environment.explainedWithin?.(ms) ?? 0;
  }

  /** Returns the time since `startMs` that lowered settings and slow links do not explain. */
  unexplainedSince(startMs: number): number {
    const ms = this.nowMs() - startMs;
    return ms - this.explainedWithin(ms);
  }

  /**
   * Returns another client in the same process, which receives push messages. Its reply timeout is
   * at least `replyTimeoutMsMin`.
   */
  createSubscriber(onMessage: (push: ReplyValue) => void, replyTimeoutMsMin = 0): WorkloadClient {
    const parent = this.#environment;
    const environment = {
      ...parent,
      // The timeout rises once the faults have ended.
      get replyTimeoutMs(): number {
        return Math.max(parent.replyTimeoutMs, replyTimeoutMsMin);
      },
    };
    const client = new WorkloadClient(environment, onMessage);
    client.expectedErrors = this.expectedErrors;
    return client;
  }

  /** Returns another client in the same process, or null if it fails to connect. */
  async connectAnother(server?: ServerAddress, retryMs?: number): Promise<WorkloadClient | null> {
    const other = new WorkloadClient(this.#environment);
    other.expectedErrors = this.expectedErrors;
    return (await other.ensureConnected(server, retryMs)) ? other : null;
  }

  /** Returns another client for each server that accepts a connection. */
  async connectToAll(): Promise<WorkloadClient[]> {
    const all = await Promise.all(this.servers().map((server) => this.connectAnother(server)));
    return all.filter((each) => each !== null);
  }

  /** Waits until every server answers a read. One that has just joined may not yet. */
  async awaitAllServers(): Promise<void> {
    for (const server of this.servers()) {
      for (;;) {
        const other = await this.connectAnother(server);
        const isServing = other !== null && allSucceeded(await other.send(["EXISTS", "probe"]));
        other?.disconnect();
        if (isServing) break;
        await this.sleep(20);
      }
    }
  }

  servers(): readonly ServerAddress[] {
    return this.#environment.servers();
  }

  /** See {@link ClientEnvironment.countOf}. NaN, which equals nothing, if it is unknown. */
  countOf(failpoint: Failpoint): number {
    return this.#environment.countOf?.(failpoint) ?? Number.NaN;
  }

  /** The server of the latest connection. */
  get server(): ServerAddress | null {
    return this.#server;
  }

  get connection(): WorkloadConnection | null {
    return this.#connection;
  }

  /** The number of the current connection. */
  get number(): number {
    return this.#number;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#environment.process.scheduler.after(ms, resolve);
    });
  }

  /** Connects if necessary. Returns false, after a short delay, if the connection attempt fails. */
  async ensureConnected(wanted?: ServerAddress, retryMs: number = RETRY_MS): Promise<boolean> {
    if (this.#connection?.open === true) return true;
    const { process, random } = this.#environment;
    const servers = this.#environment.servers();
    const server = wanted ?? servers[random.between(0, servers.length - 1)]!;
    this.#server = server;
    const connection = new WorkloadConnection(process, this.#onMessage);
    this.#connection = connection;
    this.#number = this.#environment.nextClientNumber();
    if (await connection.connect(server.host, server.port, CONNECT_TIMEOUT_MS)) return true;
    await this.sleep(random.between(1, retryMs));
    return false;
  }

  /** Closes the connection. The next call of `ensureConnected` picks a random server. */
  disconnect(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  /**
   * Retries the commands until all replies arrive and none is an error, so they must be safe to
   * repeat. The times in the result are those of the last attempt.
   */
  async sendUntilOk(...commands: readonly (readonly string[])[]): Promise<SendResult> {
    for (;;) {
      if (!(await this.ensureConnected())) continue;
      const result = await this.send(...commands);
      if (result.replies?.every(({ kind }) => kind !== "error") === true) return result;
      this.disconnect();
      await this.sleep(this.random.between(1, RETRY_MS));
    }
  }

  /** Sends commands in one socket write and waits for all replies. Call `ensureConnected` first. */
  send(...commands: readonly (readonly string[])[]): Promise<SendResult> {
    return this.sendWithCallback(undefined, ...commands);
  }

  /** Sends arbitrary input, and returns those of the next `count` replies that arrive. */
  async sendText(text: string, count: number): Promise<ReplyValue[]> {
    const replies: ReplyValue[] = [];
    const { replyTimeoutMs } = this.#environment;
    const bytes = Buffer.from(text, "latin1");
    await this.#connection?.sendBytes(bytes, count, replyTimeoutMs, (each) => replies.push(each));
    return replies;
  }

  /**
   * Like `send`, but also passes each reply to a callback as it arrives, for a client that needs
   * the order of replies and push messages.
   */
  async sendWithCallback(
    onReply: OnReply | undefined,
    ...commands: readonly (readonly string[])[]
  ): Promise<SendResult> {
    const client = this.#number;
    const invokedAt = this.nowMs();
    const { expectedErrors } = this;
    this.#environment.onSent?.(commands);
    const connection = this.#connection;
    let [repliedAt, longestWaitMs, longestEndedAt] = [invokedAt, 0, invokedAt];
    const noteWait = (): void => {
      const nowMs = this.nowMs();
      if (nowMs - repliedAt > longestWaitMs)
        [longestWaitMs, longestEndedAt] = [nowMs - repliedAt, nowMs];
      repliedAt = nowMs;
    };
    const onEach: OnReply = (reply, index) => {
      noteWait();
      // A subscription command has several replies, so there can be more replies than commands.
      const words = commands[index] ?? commands.at(-1)!;
      for (const error of unexpectedErrorsIn(reply, expectedErrors, words[0] === "KV.ONCE")) {
        const command = words.join(" ").slice(0, SHOWN_LENGTH_MAX);
        this.#environment.onUnexpectedError?.(`${command}: ${error}`);
      }
      onReply?.(reply, index);
    };
    const replies =
      (await connection?.send(commands, this.#environment.replyTimeoutMs, onEach)) ?? null;
    noteWait();
    const returnedAt = replies === null ? Infinity : this.nowMs();
    const result = { client, invokedAt, returnedAt, replies };
    this.#environment.onCompleted?.(result, {
      commands,
      tookMs: repliedAt - invokedAt,
      longestWaitMs,
      sinceLongestWaitMs: repliedAt - longestEndedAt,
    });
    return result;
  }
}

/** Classifies a reply, or a missing reply. The client itself reports an unexpected error. */
export function outcomeOf(reply: ReplyValue | undefined): Outcome {
  if (reply === undefined) return "unknown";
  if (reply.kind !== "error") return "ok";
  if (reply.text === APPLIED_ERROR) return "applied";
  return reply.text.startsWith("UNCERTAIN") ? "unknown" : "failed";
}

/**
 * Whether all replies arrived and none is an error. Check this before sending dependent commands: a
 * transaction after a rejected `WATCH`, for example, would be unguarded.
 */
export function allSucceeded({ replies }: SendResult): boolean {
  return replies?.every((reply) => outcomeOf(reply) === "ok") === true;
}

/** Converts a string, integer or nil reply to a plain value. Throws for any other kind. */
export function plainReply(reply: ReplyValue): string | number | null {
  if (reply.kind === "simple") return reply.text;
  if (reply.kind === "integer") return Number(reply.text);
  if (reply.kind === "bulk") return reply.bytes.toString("latin1");
  if (reply.kind === "nil") return null;
  throw new Error(`unexpected kind of reply: ${reply.kind}`);
}
