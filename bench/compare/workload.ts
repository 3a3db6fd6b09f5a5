// The interface of a workload of `npm run bench:compare`.
import type { Histogram } from "../load/histogram.ts";
import type { Deployment, Setup } from "./contender.ts";

/** The open connections of a workload to one server. */
export interface Driver {
  /** Brings the data into the state that a slice needs. This is not measured. */
  prepare?(): Promise<void>;
  /** Runs one slice, and records its latencies. Throws if a reply is wrong. */
  run(latencies: Histogram): Promise<void>;
  close(): Promise<void> | void;
}

/** A fixed amount of work that can be repeated. */
export interface Workload extends Setup {
  readonly name: string;
  readonly title: string;
  /** The number of operations in a slice. It is the same for every server. */
  readonly operations: number;
  /** The number of slices on a new server that count as cold. */
  readonly coldSlices: number;
  /** The products that are not measured with this workload. */
  readonly excludes?: readonly string[];
  open(deployment: Pick<Deployment, "leaderPort" | "followerPorts">): Promise<Driver>;
}
