// Runs reads of several shards by sending their commands to the shards, without locks and without
// fetching values. See "Read pipelines" in docs/internals/routing.md.
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { PinnedValues } from "../../commands/command.ts";
import {
  checkStepsArguments,
  readStepsArguments,
  readStepsCommand,
  StepReplies,
} from "../../commands/internal/read-steps.ts";
import type { Clock } from "../../platform/clock.ts";
import type { EmptyShard } from "../../replica/cross-shard/empty-shard.ts";
import type { ClientCall } from "../../replica/cross-shard/sharded-data.ts";
import type { SlotOwners } from "./cross-shard-operation.ts";
import { DividedRead, type PlannedRead, type ReadStep } from "./divided-read.ts";
import { bytesOf, type LogPort } from "./log-port.ts";

/** What these reads need from the node. */
export interface CommandReadsHost extends Omit<PinnedValues, "timeMs"> {
  readonly empty: EmptyShard;
  readonly clock: Pick<Clock, "wallMs" | "monotonicMs">;
}

/** Reads of one connection, which must all see the data of one instant. */
type Pipeline = readonly PlannedRead[];

export class CommandReads {
  readonly #port: LogPort;
  readonly #host: CommandReadsHost;
  /** For each shard, the read point of the latest reply. Any later read starts after it. */
  readonly #points = new Map<number, Uint8Array>();

  constructor(port: LogPort, host: CommandReadsHost) {
    this.#port = port;
    this.#host = host;
  }

  /** Plans a read with keys in several shards. Returns null if it needs another method. */
  divide(read: ClientCall, map: SlotOwners): PlannedRead | null {
    const { empty, clock, workMax, semantics } = this.#host;
    const pinned = { timeMs: clock.wallMs(), workMax, semantics };
    const divided = new DividedRead(empty, map, pinned, read);
    return divided.isPossible ? divided : null;
  }

  /**
   * Returns the replies of each pipeline, up to its first read whose keys have changed or were
   * unavailable. Returns null if a shard did not respond.
   *
   * @param sharesWork Whether all steps together have the work limit of one command.
   */
  async run(pipelines: readonly Pipeline[], sharesWork = false): Promise<Uint8Array[][] | null> {
    if (this.#port.notifications?.hasMissEvents === true) return pipelines.map(() => []);
    const requests = requestsOf(pipelines);
    const shares = sharesWork ? requests.size : 0;
    const points = new Map<number, Uint8Array | null>(
      await Promise.all(
        Array.from(requests, async ([id, steps]) => [id, await this.#read(steps, shares)] as const),
      ),
    );
    if ([...points.values()].includes(null)) return null;
    // The other pipelines have seen the data of the instant at which the requests were sent.
    const doubtful = pipelines.filter((reads) => !reads.every(isValid));
    if (doubtful.length > 0) failpoints.reached?.("reads.validated");
    const checks = Array.from(requestsOf(doubtful), ([id, steps]) =>
      this.#check(steps, points.get(id)!),
    );
    if ((await Promise.all(checks)).includes(false)) return null;
    return pipelines.map((reads) => repliesOf(reads, this.#host.clock));
  }

  /** Runs the steps of one request, and returns their read point. */
  async #read(steps: readonly ReadStep[], shares: number): Promise<Uint8Array | null> {
    const { shard, protocol } = steps[0]!;
    const operations = steps.map(({ bytes }) => bytes);
    const args = readStepsArguments(operations, protocol, shares, this.#points.get(shard));
    const bytes = bytesOf(await this.#port.run(shard, readStepsCommand, args));
    if (bytes === null) return null;
    const replies = new StepReplies(bytes, steps.length);
    for (let at = 0; at < steps.length; at++) {
      steps[at]!.reply = replies.at(at);
      steps[at]!.isValid = replies.wasUnchanged(at);
    }
    this.#points.set(shard, replies.point);
    return replies.point;
  }

  /** Finds out which keys are unchanged since they were read. Returns false without a response. */
  async #check(steps: readonly ReadStep[], point: Uint8Array): Promise<boolean> {
    const args = checkStepsArguments(
      steps.map(({ bytes }) => bytes),
      point,
    );
    const validity = bytesOf(await this.#port.run(steps[0]!.shard, readStepsCommand, args));
    for (let at = 0; at < steps.length; at++) steps[at]!.isValid = validity?.[at] === 1;
    return validity !== null;
  }
}

/** Groups the steps by their shard and RESP version. */
function requestsOf(pipelines: readonly Pipeline[]): Map<number, ReadStep[]> {
  const requests = new Map<number, ReadStep[]>();
  for (const reads of pipelines) {
    for (const { steps } of reads) {
      for (const step of steps)
        requests.getOrInsertComputed(4 * step.shard + step.protocol, () => []).push(step);
    }
  }
  return requests;
}

function isValid({ steps }: PlannedRead): boolean {
  return steps.every((step) => step.isValid) || injectedBugs.pipelineReadsNotValidated;
}

function repliesOf(reads: Pipeline, clock: CommandReadsHost["clock"]): Uint8Array[] {
  const replies: Uint8Array[] = [];
  for (const read of reads) {
    const startMs = read.divided && clock.monotonicMs();
    const reply = isValid(read) ? read.reply() : null;
    if (startMs !== undefined) read.usec = (clock.monotonicMs() - startMs) * 1000;
    if (reply === null) break;
    replies.push(reply);
  }
  return replies;
}
