// A workload client's RESP connection to one server, simulated or real.
import type { Scheduler } from "../../src/platform/clock.ts";
import type { Connection, Network } from "../../src/platform/network.ts";
import { ReplyReader, type ReplyValue } from "../../src/resp/reply-reader.ts";
import { encodeCommand } from "../../src/resp/testing/encoding.ts";

/** The platform on which a client runs, which is a simulated host or the real one. */
export interface ClientProcess {
  readonly network: Network;
  readonly scheduler: Scheduler;
}

/**
 * Receives a reply and its index in the pipeline, before any push message that arrived after it.
 */
export type OnReply = (reply: ReplyValue, index: number) => void;

/** A pipeline that is waiting for its replies. */
interface PendingPipeline {
  readonly onReply: OnReply | undefined;
  readonly replies: ReplyValue[];
  left: number;
  readonly done: (replies: ReplyValue[] | null) => void;
}

/** Sends commands and returns their replies in order. After a failure, it stays closed. */
export class WorkloadConnection {
  readonly #process: ClientProcess;
  readonly #reader = new ReplyReader();
  readonly #pending: PendingPipeline[] = [];
  readonly #onMessage: (push: ReplyValue) => void;
  #connection: Connection | null = null;
  #closed = false;

  /** @param onMessage Receives push messages, which require RESP3. */
  constructor(process: ClientProcess, onMessage: (push: ReplyValue) => void = throwUnexpectedPush) {
    this.#process = process;
    this.#onMessage = onMessage;
  }

  get open(): boolean {
    return this.#connection !== null && !this.#closed;
  }

  /** Returns false if the connection fails or times out. */
  async connect(host: string, port: number, timeoutMs: number): Promise<boolean> {
    try {
      this.#connection = await this.#process.network.connect(host, port, timeoutMs, () => ({
        onData: (bytes, _view, length) => this.#onData(bytes, length),
        onDrain: () => {},
        onClose: () => this.close(),
      }));
      return true;
    } catch {
      // The connection was refused or timed out. The client will try another server.
      this.#closed = true;
      return false;
    }
  }

  /**
   * Sends commands in one socket write. Resolves to their replies, or to null if they do not all
   * arrive in time. In that case the connection is closed, and the commands are indeterminate.
   */
  send(
    commands: readonly (readonly string[])[],
    timeoutMs: number,
    onReply?: OnReply,
  ): Promise<ReplyValue[] | null> {
    const isReplied = repliedCommands(commands);
    const replied = commands.filter((_, at) => isReplied[at]);
    const count = replied.reduce((sum, args) => sum + replyCountOf(args), 0);
    return this.sendBytes(Buffer.concat(commands.map(encodeCommand)), count, timeoutMs, onReply);
  }

  /** Like `send`, for arbitrary input that has `count` replies. */
  sendBytes(
    bytes: Buffer,
    count: number,
    timeoutMs: number,
    onReply?: OnReply,
  ): Promise<ReplyValue[] | null> {
    if (!this.open) return Promise.resolve(null);
    return new Promise((resolve) => {
      const timer = this.#process.scheduler.after(timeoutMs, () => this.close());
      const done = (replies: ReplyValue[] | null): void => {
        timer.cancel();
        resolve(replies);
      };
      this.#pending.push({ onReply, replies: [], left: count, done });
      this.#connection!.write(bytes);
    });
  }

  /** Sends commands and closes the sending side. A simulated socket then discards the replies. */
  endWith(commands: readonly (readonly string[])[]): void {
    this.#connection?.write(Buffer.concat(commands.map(encodeCommand)));
    this.#connection?.end();
  }

  pauseReading(): void {
    this.#connection?.pause();
  }

  resumeReading(): void {
    this.#connection?.resume();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#connection?.destroy();
    for (const { done } of this.#pending.splice(0)) done(null);
  }

  #onData(bytes: Uint8Array, length: number): void {
    this.#reader.push(Buffer.from(bytes.subarray(0, length)));
    for (let reply = this.#reader.next(); reply !== null; reply = this.#reader.next()) {
      if (isMessage(reply)) {
        this.#onMessage(reply);
        continue;
      }
      const first = this.#pending[0];
      if (first === undefined) throw new Error("received a reply without a request");
      first.onReply?.(reply, first.replies.length);
      first.replies.push(reply);
      if (--first.left > 0) continue;
      this.#pending.shift();
      first.done(first.replies);
    }
  }
}

function throwUnexpectedPush(): never {
  throw new Error("received a push message without a subscription");
}

/**
 * Whether this is an unsolicited push message. Subscription confirmations are also pushed, but they
 * are replies to a command.
 */
function isMessage(reply: ReplyValue): boolean {
  if (reply.kind !== "push") return false;
  const [kind] = reply.items;
  return kind?.kind !== "bulk" || !kind.bytes.toString().endsWith("subscribe");
}

/** Returns whether each command gets a reply. The pipeline must end with replies turned on. */
export function repliedCommands(commands: readonly (readonly string[])[]): boolean[] {
  let mode = "ON";
  return commands.map(([name, subcommand, newMode]) => {
    if (name === "CLIENT" && subcommand === "REPLY") return (mode = newMode!) === "ON";
    const isReplied = mode === "ON";
    if (mode === "SKIP") mode = "ON";
    return isReplied;
  });
}

/** Returns the number of replies to expect. A subscription command gets one for each channel. */
function replyCountOf([name, ...args]: readonly string[]): number {
  return name!.endsWith("SUBSCRIBE") ? args.length : 1;
}
