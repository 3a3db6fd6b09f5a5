// Full resyncs: streams all data as an RDB file, to one client at a time. The data is a consistent
// cut, which is the state of all shards at one timestamp.
import { limits } from "../../../base/limits/limits.ts";
import type { PinnedCut } from "../../../cluster/backup/pinned-cut.ts";
import type { KvorumNode } from "../../../cluster/node.ts";
import { RDB_END_MARK_BYTES } from "../../../commands/rdb/rdb-file-format.ts";
import type { DumpTarget } from "../../../commands/rdb/rdb-format.ts";
import { type RdbHeader, RdbWriter } from "../../../commands/rdb/rdb-writer.ts";
import type { Random } from "../../../platform/random.ts";
import type { ReplicationLink } from "./replication-link.ts";

const FIRST_PAUSE_MS = 1_000;
/** A replica's backoff is reset after this many maximum delays without a full resync. */
const BACKOFF_RESET_FACTOR = 4;

/** Runs full resyncs one at a time. */
export class FullSyncQueue {
  #last: Promise<unknown> = Promise.resolve();

  /**
   * Runs `work` after all earlier work has finished and the node's limit on concurrent snapshots
   * allows another one.
   */
  run<Result>({ transferQueue }: KvorumNode, work: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(async () => {
      // Kvorum nodes that need a snapshot do not wait for this transfer to end.
      const transfer = { kind: "client" as const, isSlow: true, begin: (): void => {} };
      try {
        await new Promise<void>((resolve) => {
          transfer.begin = resolve;
          transferQueue.enqueue(transfer);
        });
        return await work();
      } finally {
        transferQueue.remove(transfer);
      }
    });
    // Only the caller handles a failure. The next full resync runs either way.
    this.#last = Promise.allSettled([done]);
    return done;
  }
}

/**
 * Delays a replica that requests full resyncs repeatedly, for example because it cannot load the
 * file.
 */
export class FullSyncBackoff {
  readonly #byAddress = new Map<string, { readonly untilMs: number; readonly count: number }>();

  /** Returns this resync's delay in ms: 0 for the first two, and then increasing exponentially. */
  next(address: string, nowMs: number): number {
    const { redisReplicaPauseMsMax } = limits;
    for (const [other, { untilMs }] of this.#byAddress) {
      if (nowMs - untilMs > BACKOFF_RESET_FACTOR * redisReplicaPauseMsMax)
        this.#byAddress.delete(other);
    }
    const count = this.#byAddress.get(address)?.count ?? 0;
    const pauseMs =
      count < 2 ? 0 : Math.min(FIRST_PAUSE_MS * 2 ** (count - 2), redisReplicaPauseMsMax);
    this.#byAddress.set(address, { untilMs: nowMs + pauseMs, count: count + 1 });
    return pauseMs;
  }
}

/** Returns 40 random hexadecimal digits, as Redis uses for replication IDs and EOF markers. */
export function randomId(random: Random): string {
  const eight = (): string => random.uint32().toString(16).padStart(8, "0");
  return Array.from({ length: RDB_END_MARK_BYTES / 8 }, eight).join("");
}

/**
 * Sends an RDB file between two EOF markers, because its length is not known in advance.
 *
 * @param cut The data to send, or null for a file without keys.
 */
export async function sendFile(
  link: ReplicationLink,
  cut: PinnedCut | null,
  target: DumpTarget,
  head: RdbHeader,
): Promise<void> {
  const marker = randomId(link.session.server.random);
  const pieces = [Buffer.from(`$EOF:${marker}\r\n`)];
  const send = async (): Promise<void> => {
    for (const piece of pieces.splice(0)) await link.send(piece);
  };
  const file = new RdbWriter(target, (bytes) => pieces.push(Buffer.from(bytes)));
  link.phase = "send_bulk";
  file.begin(head);
  await cut?.walk(
    (context, database, ref) => file.addInSteps(context, database, ref),
    async () => {
      await send();
      await link.pause();
    },
  );
  file.end();
  await send();
  link.acknowledged = null;
  await link.send(Buffer.from(marker));
  link.phase = "loading";
}
