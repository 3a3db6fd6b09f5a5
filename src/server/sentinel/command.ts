// The types that the commands of the Sentinel port share.
import type { Args } from "../../resp/args.ts";
import type { RespWriter } from "../../resp/writer.ts";
import type { MasterWatch } from "./master-watch.ts";
import type { Subscriptions } from "./subscriptions.ts";

/** The settings of a Sentinel. */
export interface SentinelOptions {
  readonly port: number;
  /** The port to announce instead, behind NAT or a port mapping. */
  readonly mappedPort?: number;
  /** The name under which clients ask for the master. */
  readonly name: string;
  /** Empty if clients need no password. */
  readonly password: string;
}

/** The state of one connection, as commands see it. */
export interface SentinelClient {
  readonly id: number;
  readonly options: SentinelOptions;
  readonly watch: MasterWatch;
  readonly subscriptions: Subscriptions;
  /** The number of connections to this Sentinel. */
  readonly clientCount: number;
  name: string;
  protocol: number;
  isAuthenticated: boolean;
  /** Closes the connection after the current command's reply. */
  isEnding: boolean;
}

/** A command or subcommand. */
export interface SentinelCommand {
  /** The lowest and highest number of arguments, including the command's name. */
  readonly arity: readonly [number, number];
  readonly allowsUnauthenticated?: boolean;
  /** Whether a RESP2 connection with subscriptions may send it. */
  readonly allowsSubscriber?: boolean;
  /** Whether it waits for the result of an election that is in progress. */
  readonly awaitsMaster?: boolean;
  run(client: SentinelClient, args: Args, reply: RespWriter): void;
}

/** Commands by their names in lowercase. */
export type SentinelCommands = ReadonlyMap<string, SentinelCommand>;
