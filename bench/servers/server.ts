// The interfaces through which the benchmarks start and control any product.
import type { ProcessCluster } from "../../test/support/process-cluster.ts";
import type { Children } from "./children.ts";

export type Product = "kvorum" | "redis" | "valkey" | "kvrocks" | "etcd";

/** The configuration that a scenario needs. */
export interface Setup {
  readonly fsync: "no" | "always";
  readonly hasSlowSyncs?: boolean;
  /** The default is 1. For Redis, the further nodes are replicas. */
  readonly nodes?: number;
  /** The default is 1. Only Kvorum has shards. */
  readonly shards?: number;
  /** The value of Kvorum's `--workers`. The default is 1. */
  readonly workers?: number;
  /** Selects Kvorum's disk engine, and limits its memory and that of Kvrocks. */
  readonly cacheMb?: number;
  /** Further flags for Kvorum. */
  readonly flags?: readonly string[];
}

/** A server or cluster that serves requests. Nodes are addressed by their index in `ports`. */
export interface Deployment {
  readonly product: Product;
  readonly ports: readonly number[];
  /** The launcher, if the product is Kvorum. */
  readonly cluster?: ProcessCluster;
  pids(): readonly number[];
  /** Waits until all nodes respond and there is a leader, and returns the leader's port. */
  leaderPort(): Promise<number>;
  /** Kills a node with SIGKILL. */
  kill(node: number): Promise<void>;
  /** Starts a killed node on its data, without waiting until it is ready. */
  launch(node: number): void;
}

/** A product or a build of Kvorum. */
export interface Contender {
  readonly name: string;
  readonly product: Product;
  /** The executable, which prints its version with `--version`. */
  readonly program: string;
  start(children: Children, setup: Setup): Promise<Deployment>;
}
