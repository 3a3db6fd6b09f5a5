// Creates a queue, and builds the commands that add its jobs, for `db.queue` and `tx.queue`.
import { DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import {
  DATA_FIELD,
  QUEUE_NAMES,
  type QueueKeys,
  queueKeys,
  WORKER_GROUP,
} from "../../recipes/queue/queue-keys.ts";
import type { Word } from "../../resp/values.ts";
import { type Command, RetryPolicy } from "../link.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import { checkQueueOptions, delayOf, wholeNumber } from "./options.ts";
import type { AddOptions, NewJob, QueueOptions } from "./queue.ts";
import {
  aName,
  anArray,
  aNumber,
  anything,
  aString,
  check,
  checked,
  tagOf,
} from "../input/checks.ts";
import { encodeJson } from "../input/json-text.ts";
import type { OptionChecks } from "../input/options.ts";

/** The options of one job. */
export const ADD_CHECKS: OptionChecks<AddOptions> = {
  delayMs: aNumber,
  at: check("a Date or a number", (at) => typeof at === "number" || tagOf(at) === "Date"),
  key: check("a non-empty string", (key) => aName(key) === null || Number.isSafeInteger(key)),
};
const QUEUE_CHECKS: OptionChecks<QueueOptions> = {
  prefix: aString,
  attempts: aNumber,
  backoffMs: aNumber,
  maxBackoffMs: aNumber,
  claimMs: aNumber,
};

export class QueueProducer {
  readonly keys: QueueKeys;
  /** It is unordered, because its commands are steps of a call that has its turn. */
  readonly #link: OrderedLink;
  readonly #name: string;
  /** The key of the set that lists this queue. */
  readonly #names: string;
  #creating: Promise<void> | null = null;

  constructor(link: OrderedLink, name: string, options: QueueOptions) {
    checkQueueOptions("db.queue", options, QUEUE_CHECKS);
    const { prefix = "" } = options;
    this.keys = queueKeys(name, prefix);
    this.#link = link.unordered;
    this.#name = name;
    this.#names = prefix + QUEUE_NAMES;
  }

  addCommands(jobs: readonly NewJob<unknown>[], createsStream = false): Command[] {
    return Array.from(checked("the jobs of addAll", jobs, anArray), (job) => {
      checkQueueOptions("a job in addAll", job, { data: anything, ...ADD_CHECKS });
      return this.addCommand(job.data, job, createsStream);
    });
  }

  /** Without `createsStream`, a null reply reveals a missing queue without an extra round trip. */
  addCommand(data: unknown, options: AddOptions, createsStream = false): Command {
    const { at, key } = options;
    const delay = delayOf(options);
    const args: Word[] = ["XADD", this.keys.jobs];
    if (!createsStream) args.push("NOMKSTREAM");
    // Use the key as the producer ID, because a stream remembers only a few entries per producer.
    if (key !== undefined) args.push("IDMP", key, "job");
    if (delay !== undefined && at !== undefined) {
      throw new DbError("BAD_CALL", "a job can have either a delay or at, but not both");
    }
    if (at !== undefined) args.push("AT", wholeNumber("at", Number(at), 0));
    if (delay !== undefined && delay > 0) args.push("DELAY", delay);
    args.push("*", DATA_FIELD, encodeJson(data));
    return args;
  }

  async createIfMissing(): Promise<void> {
    const count = await this.#link.call(["EXISTS", this.keys.jobs], RetryPolicy.idempotent, false);
    if (count === 0) await this.create();
  }

  create(): Promise<void> {
    return (this.#creating ??= this.#createKeys().finally(() => (this.#creating = null)));
  }

  async #createKeys(): Promise<void> {
    const { jobs } = this.keys;
    // List the name first, so that a crash cannot leave an unlisted queue.
    await this.updateNames("SADD");
    const seconds = Math.ceil(limits.queueKeyMs / 1000);
    const replies = await this.#link.atomic([
      ["XGROUP", "CREATE", jobs, WORKER_GROUP, 0, "MKSTREAM"],
      ["XCFGSET", jobs, "IDMP-DURATION", seconds, "IDMP-MAXSIZE", limits.queueRetriedMax],
    ]);
    replies!.filter((reply) => reply instanceof DbError).forEach(throwUnless("BUSYGROUP"));
  }

  /**
   * Adds or removes the name in the set of queues. `NOPERM` is ignored, because the user may have
   * access to only this queue.
   */
  async updateNames(name: "SADD" | "SREM"): Promise<void> {
    const command = [name, this.#names, this.#name];
    await this.#link.call(command, RetryPolicy.idempotent, false).catch(throwUnless("NOPERM"));
  }
}

function throwUnless(code: string): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof DbError) || error.code !== code) throw error;
  };
}
