// The equivalence workload for large cross-shard requests, which compares their cost as well as
// their replies. The reference runs first, so that a request can be stopped at its limit.
import { slotOfKey } from "../../src/base/slot.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { TxnOperation } from "../../src/replica/cross-shard/operation-run.ts";
import type { WorkMeter } from "../../src/replica/cross-shard/work-budget.ts";
import { type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { CheckResult, Finding } from "../checkers/history.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { InvariantName } from "../invariants/names.ts";
import type { WorkloadClient } from "../workloads/client.ts";
import { isReplyTableFull } from "../workloads/error-replies.ts";
import type { Workload } from "../workloads/workload.ts";
import { describeDifference, isRejection, isUnknown } from "./comparison.ts";
import type { Words } from "./draw.ts";
import { commandCountOf, drawLargeRequest, type LargeRequest } from "./large-requests.ts";
import { show } from "./normalize.ts";
import { control } from "./pipelines.ts";
import { SimulatedReference } from "./simulated-reference.ts";
import { workLimitOf } from "./work-limit.ts";
import { REPLY_TIMEOUT_MS } from "./workload.ts";

/** The number of requests in a run with other workloads, and in one without. */
const [REQUESTS, ONLY_REQUESTS] = [2, 12];
/** The longest time for which a request waits for a coordinator without a local replica. */
const PLACEMENT_WAIT_MS_MAX = 1_500;
const CANDIDATE_TAGS = 8;
const POLL_MS = 20;
/** A wrong clock can postpone an expiration for longer than a run lasts. */
const POLLS_MAX = 100;

/** Sends a pipeline, and returns its last reply, or null if it has failed. */
type Send = (commands: readonly Words[]) => Promise<ReplyValue | null>;

/** The hash tags of two shards. */
interface Pair {
  readonly tags: readonly [string, string];
  /** Whether the leader of the second shard, which coordinates, has no replica of the first. */
  readonly isRemote: boolean;
}

export class CostWorkload implements Workload {
  readonly name: string = "large requests";
  readonly rule: InvariantName = "replies match a single node";
  /** Any error may occur, because it is checked against the reference. */
  readonly expectedErrors: readonly RegExp[] = [/^/];
  readonly #fleet: Fleet;
  readonly #random: SimRandom;
  readonly #reference: SimulatedReference;
  readonly #requestsMax: number;
  readonly #isFilledByOthers: () => boolean;
  /** The requests so far. An abandoned one may still arrive, so none is removed. */
  readonly #requests: { readonly request: LargeRequest; readonly commands: number }[] = [];
  readonly #findings: Finding[] = [];
  #comparedCount = 0;
  #isBusy = false;
  #waitsUntilMs: number | null = null;

  constructor(fleet: Fleet, random: SimRandom, isOnly: boolean, isFilledByOthers: () => boolean) {
    this.#isFilledByOthers = isFilledByOthers;
    this.#fleet = fleet;
    this.#random = random;
    this.#reference = new SimulatedReference(fleet.world, fleet, "cost-reference");
    this.#requestsMax = isOnly ? ONLY_REQUESTS : REQUESTS;
  }

  /**
   * Returns the meter for one attempt of a transaction, if that consists of a request of this
   * workload. Attempts are measured separately, because faults can cause any number of them.
   */
  meterFor(
    operations: readonly TxnOperation[],
    onExcess: (text: string) => void,
  ): WorkMeter | null {
    if (operations.length !== 1) return null;
    const { buffer, byteOffset, length } = operations[0]!.bytes;
    const bytes = Buffer.from(buffer, byteOffset, length);
    const known = this.#requests.find(({ request }) => bytes.includes(request.marker));
    if (known === undefined) return null;
    const { request, commands } = known;
    const limit = workLimitOf(request, commands);
    let work = 0;
    return (spent) => {
      const wasWithin = work <= limit;
      work += spent;
      if (work <= limit) return;
      const text = `more than ${limit} units of work for ${commands} commands`;
      if (wasWithin) onExcess(`${text}: ${request.description}`);
      // Simulated time does not advance during a script, so no timeout can end an infinite loop.
      throw new Error(text);
    };
  }

  async step(client: WorkloadClient): Promise<number> {
    const isDone = this.#requests.length >= this.#requestsMax;
    const tags = isDone || this.#isBusy ? null : this.#pickTags(client.nowMs());
    if (tags === null) {
      await client.sleep(POLL_MS);
      return isDone ? 1 : 0;
    }
    this.#isBusy = true;
    await this.#compare(client, drawLargeRequest(this.#random, `lr${this.#requests.length}`, tags));
    this.#isBusy = false;
    return 1;
  }

  /** Each request has compared its contents already. */
  readAll(): Promise<void> {
    this.#reference.close();
    return Promise.resolve();
  }

  check(): CheckResult[] {
    return [{ checkedCount: this.#comparedCount, findings: this.#findings, undecided: [] }];
  }

  /** Returns the tags of a source and a target in different shards, or null to wait for others. */
  #pickTags(nowMs: number): readonly [string, string] | null {
    const random = this.#random;
    const pairs = this.#drawPairs();
    if (pairs.length === 0) return null;
    this.#waitsUntilMs ??= nowMs + random.between(0, PLACEMENT_WAIT_MS_MAX);
    const remote = pairs.find(({ isRemote }) => isRemote);
    if (remote === undefined && nowMs < this.#waitsUntilMs) return null;
    this.#waitsUntilMs = null;
    const [other, coordinating] = (remote ?? pairs[0]!).tags;
    return random.chance(0.75) ? [other, coordinating] : [coordinating, other];
  }

  #drawPairs(): Pair[] {
    const slotMap = this.#fleet.leader?.server?.cluster.node.router.map;
    if (slotMap === undefined) return [];
    const nodes = this.#fleet.serving.map(({ server }) => server!.cluster.node);
    const candidates = Array.from({ length: CANDIDATE_TAGS }, () => {
      const tag = `${this.#random.between(0, 9_999)}`;
      return { tag, shard: slotMap.ownerOf(slotOfKey(Buffer.from(tag))) };
    });
    return candidates.flatMap(({ tag, shard }) => {
      const leader = nodes.find(({ shards }) => shards.get(shard)?.replica.serving === true);
      return candidates
        .filter((other) => other.shard < shard)
        .map((other): Pair => ({
          tags: [other.tag, tag],
          isRemote: leader?.shards.has(other.shard) === false,
        }));
    });
  }

  async #compare(client: WorkloadClient, request: LargeRequest): Promise<void> {
    const reference = await this.#reference.connect();
    const expected = await play(client, request, async (commands) => {
      const reply = (await reference.send(commands)).at(-1)!;
      if (show(reply).includes("error(")) throw new Error(`the reference fails: ${show(reply)}`);
      return reply;
    });
    reference.close();
    this.#requests.push({ request, commands: commandCountOf(request, expected[1]!) });
    const subject = client.createSubscriber(() => {}, REPLY_TIMEOUT_MS);
    const actual = await play(client, request, (commands) =>
      this.#send(subject, request, commands),
    );
    subject.disconnect();
    for (const [at, reply] of actual.entries()) {
      this.#comparedCount++;
      const [received, wanted] = [show(reply), show(expected[at]!)];
      if (received === wanted) continue;
      const text = `${request.description}\n${describeDifference(received, wanted)}`;
      this.#findings.push({ rule: "a reply differs from the reference", text });
      return;
    }
  }

  async #send(
    client: WorkloadClient,
    { description }: LargeRequest,
    commands: readonly Words[],
  ): Promise<ReplyValue | null> {
    if (!(await client.ensureConnected())) return null;
    const [startMs, period] = [client.nowMs(), client.faultFreeId()];
    const { replies } = await client.send(...commands);
    if (replies === null) return null;
    const rejection = replies.find(isRejection);
    if (rejection === undefined) {
      const reply = replies.at(-1)!;
      return isUnknown({ call: control(), reply }) ? null : reply;
    }
    const isQuiet =
      period !== null &&
      period === client.faultFreeId() &&
      !client.hadFaultWithin(client.nowMs() - startMs);
    const isFull = this.#isFilledByOthers() && show(rejection).includes("OOM ");
    if (isQuiet && !isFull && !isReplyTableFull(show(rejection))) {
      const text = `${description} -> ${show(rejection)}`;
      this.#findings.push({ rule: "a command fails without a fault", text });
    }
    return null;
  }
}

/** Returns the replies to the setup, the request and the cleanup, up to the first failure. */
async function play(
  client: WorkloadClient,
  large: LargeRequest,
  send: Send,
): Promise<ReplyValue[]> {
  const replies: ReplyValue[] = [];
  for (const commands of [large.setup, large.request, large.cleanup]) {
    if (commands === large.request && !(await awaitExpiry(client, large, send))) break;
    const reply = await send(commands);
    if (reply === null) break;
    replies.push(reply);
  }
  return replies;
}

/** Returns whether the server has confirmed the expiration, which holds whatever its clocks do. */
async function awaitExpiry(
  client: WorkloadClient,
  { expiryProbe }: LargeRequest,
  send: Send,
): Promise<boolean> {
  if (expiryProbe === null) return true;
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    const reply = await send([expiryProbe]);
    if (reply === null || textOf(reply) === "0") return reply !== null;
    await client.sleep(POLL_MS);
  }
  return false;
}
