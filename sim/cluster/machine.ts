// A simulated machine that runs a server. It holds the state that outlives the server's restarts.
import type { SimHost } from "../../src/platform/simulated/sim-host.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import type { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { InvariantError } from "../../src/base/invariant.ts";
import {
  closeServer,
  openServer,
  CURRENT_CODE,
  type RunningServer,
  type ServerCode,
  type ServerEvents,
  type ServerKnobs,
} from "./server.ts";

/** Describes why a server exited on its own or failed to start. */
export interface ServerExit {
  readonly atMs: number;
  readonly error: Error;
  /** Whether the server was serving before the exit. False if it failed to start. */
  readonly served: boolean;
}

/** The settings that all machines of a cluster share. */
export interface FleetSettings {
  readonly knobs: ServerKnobs;
  readonly messages: MessageFaults;
  /** The number of zones, assigned round-robin. If absent or 0, machines have no zone. */
  readonly zones?: number;
}

/** Callbacks for the log lines and exits of servers. */
export interface MachineEvents {
  onLine(
    machine: Machine,
    level: string,
    message: string,
    fields: Readonly<Record<string, unknown>>,
  ): void;
  onExit(machine: Machine, exit: ServerExit): void;
  /** Called just before the machine's process terminates, for any reason. */
  onTerminating(machine: Machine): void;
}

/** One machine of a simulated cluster. */
export class Machine {
  readonly number: number;
  readonly host: SimHost;
  /** Null while the server is down or starting. */
  server: RunningServer | null = null;
  /** Whether a process is running but not yet serving. */
  starting = false;
  /** The number of times that a process was started. */
  starts = 0;
  /** The number of times that a connection to another server opened or closed. */
  linkChanges = 0;
  /** The machines to contact in order to join the cluster. */
  join: readonly string[] = [];
  bootstrapExpect = 0;
  /** How long it listens before it creates a cluster. Nobody looks for a machine that is new. */
  discoveryMs: number | undefined;
  /** When the current process started, and whether a member has polled it since. */
  lastStart: { readonly atMs: number; wasPolled: boolean } = { atMs: 0, wasPolled: false };
  /** Called when a server has started, before any client or checker sees it. */
  onServing: ((server: RunningServer) => void) | null = null;
  isReadReplica = false;
  /** The release that the next start runs. */
  code: ServerCode = CURRENT_CODE;
  /** Whether the machine's files were corrupted or lost, and it has not caught up since. */
  corrupt = false;
  /** Whether its files were corrupted since the last wipe. Corruption can surface much later. */
  wasCorrupted = false;
  readonly exits: ServerExit[] = [];
  readonly #setting: FleetSettings;
  readonly #events: MachineEvents;

  constructor(number: number, host: SimHost, setting: FleetSettings, events: MachineEvents) {
    this.number = number;
    this.host = host;
    this.#setting = setting;
    this.#events = events;
  }

  get name(): string {
    return this.host.name;
  }

  /** The machine's zone, or empty if it has none. */
  get zone(): string {
    const { zones = 0 } = this.#setting;
    return zones === 0 ? "" : `zone${((this.number - 1) % zones) + 1}`;
  }

  /** Whether no process is running on the machine. */
  get down(): boolean {
    return this.host.process === null;
  }

  /** Starts a server process. It begins to serve as the simulation advances. */
  start(): void {
    const process = this.host.start();
    this.starting = true;
    this.starts++;
    this.lastStart = { atMs: this.host.world.nowMs, wasPolled: false };
    const isCurrent = (): boolean => this.host.process === process;
    const onFatal = (error: Error): void => {
      if (isCurrent()) this.#handleExit(error, this.server !== null);
    };
    process.onUncaught = (error) => onFatal(errorOf(error));
    const { knobs, messages } = this.#setting;
    const { join, bootstrapExpect, discoveryMs, zone, isReadReplica } = this;
    const events: ServerEvents = {
      onLine: (level, message, fields) => {
        if (isCurrent()) this.#events.onLine(this, level, message, fields);
      },
      onLink: () => this.linkChanges++,
      onPoll: () => void (this.lastStart.wasPolled = true),
      onFatal,
    };
    const entry = { join, bootstrapExpect, discoveryMs, zone, isReadReplica };
    openServer(this.host, process, entry, knobs, messages, events, this.code).then(
      (server) => this.#serve(server, process),
      (error: unknown) => {
        if (isCurrent()) this.#handleExit(errorOf(error), false);
      },
    );
  }

  #serve(server: RunningServer, process: SimProcess): void {
    if (this.host.process === process) this.onServing?.(server);
    if (this.host.process !== process) return;
    this.starting = false;
    this.server = server;
  }

  get knobs(): ServerKnobs {
    return this.#setting.knobs;
  }

  /** Shuts down gracefully, as SIGTERM does. Calls `onEnd` when the process has exited. */
  stop(onEnd: () => void): void {
    const { server } = this;
    const { process } = this.host;
    if (server === null) return;
    const end = (): void => {
      if (this.host.process !== process) return;
      this.kill();
      onEnd();
    };
    closeServer(server).then(end, end);
  }

  /** Terminates the process immediately, as `kill -9` does. */
  kill(): void {
    this.#detachServer();
    this.host.kill();
  }

  powerCut(): void {
    this.#detachServer();
    this.host.powerCut();
  }

  /** Handles a process that exited on its own, and releases its resources. */
  #handleExit(error: Error, served: boolean): void {
    const exit = { atMs: this.host.world.nowMs, error, served };
    this.kill();
    this.exits.push(exit);
    this.#events.onExit(this, exit);
  }

  #detachServer(): void {
    this.#events.onTerminating(this);
    this.server = null;
    this.starting = false;
  }
}

function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/** Whether an error indicates a bug in the server, such as a violated invariant. */
export function isBug(error: Error): boolean {
  return (
    error instanceof InvariantError || error instanceof TypeError || error instanceof RangeError
  );
}
