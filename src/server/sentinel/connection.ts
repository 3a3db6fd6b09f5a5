// One connection to the Sentinel port. It runs commands in order, and bounds its input and output.
import { viewOf } from "../../base/bytes.ts";
import { limitText } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Scheduler, Timer } from "../../platform/clock.ts";
import type { Connection, ConnectionHandler } from "../../platform/network.ts";
import type { Args } from "../../resp/args.ts";
import { type CommandParser, INCOMPLETE } from "../../resp/parser.ts";
import type { RespWriter } from "../../resp/writer.ts";
import type { SentinelClient, SentinelOptions } from "./command.ts";
import { admitCommand } from "./commands.ts";
import type { MasterWatch } from "./master-watch.ts";
import { Subscriptions } from "./subscriptions.ts";

const NO_INPUT: Uint8Array = new Uint8Array(0);

/** What the connections of a Sentinel share. The writer is empty between two commands. */
export interface SentinelHost {
  readonly options: SentinelOptions;
  readonly scheduler: Scheduler;
  readonly parser: CommandParser;
  readonly args: Args;
  readonly writer: RespWriter;
  readonly connections: Set<SentinelConnection>;
  /** The connections whose next command waits for an election. */
  readonly waiting: Set<SentinelConnection>;
}

/** The handler of a connection. It adds itself to the host's connections until it closes. */
export class SentinelConnection implements ConnectionHandler, SentinelClient {
  readonly id: number;
  readonly options: SentinelOptions;
  readonly watch: MasterWatch;
  readonly subscriptions: Subscriptions = new Subscriptions();
  name = "";
  protocol = 2;
  isAuthenticated: boolean;
  isEnding = false;
  readonly #host: SentinelHost;
  readonly #connection: Connection;
  /** The input that has not been run yet. */
  #input: Uint8Array = NO_INPUT;
  /** Frees the place of a client that does not authenticate, or does not finish closing. */
  #deadline: Timer | null = null;

  constructor(host: SentinelHost, watch: MasterWatch, connection: Connection, id: number) {
    this.#host = host;
    this.#connection = connection;
    this.id = id;
    this.options = host.options;
    this.watch = watch;
    this.isAuthenticated = host.options.password === "";
    if (!this.isAuthenticated) this.#setDeadline();
    host.connections.add(this);
  }

  get clientCount(): number {
    return this.#host.connections.size;
  }

  onData(bytes: Uint8Array, _view: DataView, length: number): void {
    if (this.isEnding) return;
    if (this.#input.length + length > limits.sentinelInputBytesMax) {
      this.#fail(tooMuchInput());
      return;
    }
    this.#input = Buffer.concat([this.#input, bytes.subarray(0, length)]);
    this.runCommands();
  }

  onDrain(): void {
    // Input is never paused. A client that does not read is disconnected instead.
  }

  onClose(): void {
    this.isEnding = true;
    this.#deadline?.cancel();
    this.#host.connections.delete(this);
    this.#host.waiting.delete(this);
  }

  /** Runs the buffered commands, up to one that is incomplete or must wait for an election. */
  runCommands(): void {
    const { parser, args, waiting } = this.#host;
    waiting.delete(this);
    while (this.#input.length > 0 && !this.isEnding) {
      const input = this.#input;
      parser.reset();
      args.setMemory(input, viewOf(input));
      const next = parser.parse(input, 0, input.length, args);
      if (next === INCOMPLETE) {
        if (parser.neededBytes > limits.sentinelInputBytesMax) this.#fail(tooMuchInput());
        return;
      }
      if (next < 0) this.#fail(`ERR ${parser.error}`);
      else if (args.count === 0 || this.#tryRun(args)) {
        this.#input = next === input.length ? NO_INPUT : input.subarray(next);
      } else {
        waiting.add(this);
        return;
      }
    }
  }

  /** Sends an event if the client has subscribed to it. */
  deliver(channel: string, message: string): void {
    if (this.isEnding || this.subscriptions.count === 0) return;
    this.subscriptions.deliver(channel, message, this.#writer());
    this.#flush();
  }

  /** Closes the connection after its output has been sent. */
  end(): void {
    this.isEnding = true;
    this.#setDeadline();
    this.#connection.end();
  }

  /** Runs a command, or returns false if it must wait. */
  #tryRun(args: Args): boolean {
    const command = admitCommand(this, args);
    if (typeof command === "string") this.#writer().error(command);
    else {
      if (command.awaitsMaster === true) {
        this.watch.refresh();
        if (this.watch.expectsMaster) return false;
      }
      command.run(this, args, this.#writer());
      if (this.isAuthenticated) this.#deadline?.cancel();
    }
    this.#flush();
    if (this.isEnding) this.end();
    return true;
  }

  #writer(): RespWriter {
    const { writer } = this.#host;
    writer.protocol = this.protocol;
    return writer;
  }

  #flush(): void {
    const { writer } = this.#host;
    if (writer.length === 0) return;
    const output = writer.take();
    if (this.#connection.bufferedBytes <= limits.sentinelOutputBytesMax) {
      this.#connection.write(output);
      return;
    }
    this.isEnding = true;
    this.#connection.destroy();
  }

  #fail(error: string): void {
    this.#writer().error(error);
    this.#flush();
    this.end();
  }

  #setDeadline(): void {
    this.#deadline?.cancel();
    const destroy = (): void => this.#connection.destroy();
    this.#deadline = this.#host.scheduler.after(limits.sentinelHandshakeMsMax, destroy);
  }
}

function tooMuchInput(): string {
  const most = limitText(limits.sentinelInputBytesMax);
  return `ERR Protocol error: a Sentinel accepts at most ${most} of commands at a time`;
}
