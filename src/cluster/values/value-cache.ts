// Keeps the values of a shard in memory up to a limit. Those that were used longest ago leave it:
// they are in the value log alone, until somebody reads them.
import type { MemoryKeyspace } from "../../keyspace/memory/memory-keyspace.ts";
import { nextTurn, type Scheduler } from "../../platform/clock.ts";
import type { NodeEnvironment } from "../node-environment.ts";

/** Below the limit by this part before it rests: else each write would wake it. */
const SLACK_PART = 1 / 64;
/** After a failure: the disk may be full for a while. */
const REST_MS = 1_000;
/** Where not even the keys fit, all are looked at in vain: less and less often. */
const STUCK_MS_MIN = 100;
const STUCK_MS_MAX = 2_000;
/** Times that all records are looked at in vain before it is clear that no more can leave. */
const TURNS_MAX = 2;

/** What the cache of a shard stands in. */
export interface ValueCacheHost {
  readonly keyspace: () => MemoryKeyspace;
  /** Bytes of data in memory, of this shard and of all at this node. */
  readonly ownBytes: () => number;
  readonly allBytes: () => number;
  readonly limitBytes: () => number;
  readonly scheduler: Scheduler;
  readonly report: NodeEnvironment["report"];
}

export class ValueCache {
  /** What has to be in memory is more than the limit. */
  isStuck = false;
  readonly #host: ValueCacheHost;
  #isRunning = false;
  #isClosed = false;
  #hasFailed = false;
  #stuckMs = STUCK_MS_MIN;

  constructor(host: ValueCacheHost) {
    this.#host = host;
  }

  /** Bytes of all shards above the limit; negative below it. */
  get allExcessBytes(): number {
    return this.#host.allBytes() - this.#host.limitBytes();
  }

  /** This shard's part of them. */
  get excessBytes(): number {
    const { allBytes, ownBytes } = this.#host;
    const all = allBytes();
    return all === 0 ? 0 : (this.allExcessBytes * ownBytes()) / all;
  }

  /** Something has come into memory. */
  look(): void {
    if (this.#isRunning || this.#isClosed || this.excessBytes <= 0) return;
    this.#isRunning = true;
    const end = (): void => {
      this.#say(null);
      if (this.isStuck) this.#rest(this.#stuckMs);
      else this.#isRunning = false;
    };
    const fail = (error: unknown): void => {
      this.#say(String(error));
      this.#rest(REST_MS);
    };
    this.#run().then(end, fail);
  }

  #rest(ms: number): void {
    this.#host.scheduler.after(ms, () => {
      this.#isRunning = false;
    });
  }

  /** Once for each trouble, and for its end. */
  #say(error: string | null): void {
    const hasFailed = error !== null && !this.#isClosed;
    if (hasFailed === this.#hasFailed) return;
    this.#hasFailed = hasFailed;
    const { report } = this.#host;
    if (hasFailed) report("error", "values cannot leave memory", { error });
    else if (!this.#isClosed) report("info", "values leave memory again", {});
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    const { keyspace, limitBytes, scheduler } = this.#host;
    const slackBytes = limitBytes() * SLACK_PART;
    let turns = keyspace().cooler!.turns;
    for (;;) {
      // Not at once: a command that has just asked for a value is still at work with it.
      await nextTurn(scheduler);
      const bytes = this.excessBytes + slackBytes;
      if (this.#isClosed || bytes <= 0) break;
      const cooler = keyspace().cooler!;
      const freedBytes = await cooler.cool(bytes);
      if (freedBytes > 0) {
        turns = cooler.turns;
        this.#stuckMs = STUCK_MS_MIN;
      }
      if (cooler.turns - turns <= TURNS_MAX) continue;
      this.isStuck = this.excessBytes > 0;
      this.#stuckMs = Math.min(STUCK_MS_MAX, this.#stuckMs * 2);
      return;
    }
    this.isStuck = false;
  }
}
