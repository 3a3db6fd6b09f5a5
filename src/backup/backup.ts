// Takes moments of a cluster into a folder: one, or one after the other while the cluster writes.
import { codeOf, DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { Cut, ShardEnd } from "../cluster/backups/backup-types.ts";
import { newClusterId } from "../cluster/directory/identity.ts";
import { type Clock, type Scheduler, sleep, type Timer } from "../platform/clock.ts";
import type { Random } from "../platform/random.ts";
import { PROTOCOL_VERSION } from "../transport/handshake-format.ts";
import { isNoSpace } from "../wal/segment-pool.ts";
import { noRoomIn } from "./fetch-base.ts";
import { BackupFolder } from "./folder.ts";
import { bytesOf, filesOf, type Moment, partOf } from "./moment.ts";
import { type Connect, mayPass, notNow, SourceNodes } from "./nodes.ts";
import { PartDraft, type ShardPast } from "./part-draft.ts";
import type { Shelf } from "./stored-file.ts";
import { filesOfRecipe, momentOrDamage, recipeOf, timeText } from "./timeline.ts";

const RETRY_MS = 250;
/** Attempts that fetch something and then fail are not repeated without end. */
const FAILURES_MAX = 200;

/** What a backup stands on. */
export interface BackupHost {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly connect: Connect;
  /** Nodes keep their log between moments: the next one comes soon. */
  readonly follows: boolean;
  /** A base is followed by another one after so long at the latest. */
  readonly baseMsMax?: number;
  /** It gives up when nothing has come of its attempts for so long. */
  readonly patienceMs: number;
  /** Of the moment that is being taken: bytes that have come, and all that are known to. */
  readonly onProgress?: (bytes: number, allBytes: number) => void;
  /** An attempt has failed, and another follows. */
  readonly onTrouble?: (error: DbError) => void;
}

/** The moment that is being taken, or may still grow. */
interface Draft {
  readonly number: number;
  readonly before: Moment | null;
  readonly parts: Map<number, PartDraft>;
  /** When it came into the folder, monotonic, and with which order time; null: not yet. */
  first: { readonly atMs: number; readonly timeMs: number } | null;
}

export class Backup {
  readonly folder: BackupFolder;
  readonly #host: BackupHost;
  readonly #nodes: SourceNodes;
  #draft: Draft | null = null;
  /** It has seen that the files are there on which it builds. */
  #hasTaken = false;
  #bytes = 0;
  #allBytes = 0;
  /** When an attempt last came further. */
  #movedMs = 0;

  private constructor(host: BackupHost, nodes: SourceNodes, folder: BackupFolder) {
    this.#host = host;
    this.#nodes = nodes;
    this.folder = folder;
  }

  /** Finds the cluster, and takes the folder for it. @throws as `BackupFolder.take`. */
  static async open(host: BackupHost, shelf: Shelf): Promise<Backup> {
    const nodes = new SourceNodes(host.connect);
    const startedMs = host.clock.monotonicMs();
    try {
      const { clusterId } = await persist(
        host,
        () => startedMs,
        () => nodes.cut(),
      );
      const folder = await BackupFolder.take(shelf, clusterId, newClusterId(host.random));
      return new Backup(host, nodes, folder);
    } catch (error) {
      nodes.close();
      throw error;
    }
  }

  /**
   * Takes a moment that has all that was answered before the call. While it follows, that is the
   * last one grown longer, until that one is old enough.
   *
   * @throws DbError `BACKUP_FAILED` when its patience is over, `NO_ROOM`, `REFUSED`,
   *   `BACKUP_NEWER`. The moments that were there are as they were.
   */
  async take(): Promise<Moment> {
    [this.#bytes, this.#allBytes, this.#movedMs] = [0, 0, this.#host.clock.monotonicMs()];
    try {
      return (await this.#grow()) ?? (await this.#takeNew());
    } catch (error) {
      await this.#endDraft();
      throw isNoSpace(error) ? noRoomIn(this.folder.directory) : error;
    }
  }

  /** Number of the newest moment whose files do not change any more; 0: none. */
  get completeNumber(): number {
    return this.#draft === null ? (this.folder.numbers.at(-1) ?? 0) : this.#draft.number - 1;
  }

  /** Tells the cluster how far its backup is; of no matter to the backup itself. */
  report(moment: Moment, where: string): Promise<void> {
    return this.#nodes.report(this.folder.label.name, moment.timeMs, where, this.#host.follows);
  }

  async close(): Promise<void> {
    this.#nodes.close();
    await this.#endDraft();
    await this.folder.close();
  }

  /** Null: the next moment is a new one. */
  async #grow(): Promise<Moment | null> {
    const draft = this.#draft;
    if (draft === null) return null;
    const ageMs = this.#host.clock.monotonicMs() - draft.first!.atMs;
    try {
      const cut = ageMs < limits.backupMomentMsMax ? await this.#nodes.cut() : null;
      if (cut !== null && (await this.#readOn(draft, cut))) return await this.#commit(draft, cut);
    } catch (error) {
      if (!mayPass(error)) throw error;
    }
    await this.#endDraft();
    return null;
  }

  async #readOn({ parts, number }: Draft, { shards, lastShard }: Cut): Promise<boolean> {
    const known = await this.folder.moment(number);
    if (shards.length !== parts.size || lastShard !== known.lastShard) return false;
    for (const end of shards) {
      const part = parts.get(end.shard);
      if (part === undefined || !(await part.read(end))) return false;
      await part.keepLog(true);
    }
    return true;
  }

  async #takeNew(): Promise<Moment> {
    const last = this.folder.numbers.at(-1) ?? 0;
    // Behind a damaged moment the backup begins anew.
    const found = last === 0 ? null : await momentOrDamage(this.folder, last);
    const before = found instanceof DbError ? null : found;
    const draft: Draft = { number: last + 1, before, parts: new Map(), first: null };
    this.#draft = draft;
    const cut = await persist(
      this.#host,
      () => this.#movedMs,
      () => this.#fill(draft),
    );
    const moment = await this.#commit(draft, cut);
    if (!this.#hasTaken || moment.shards.some(({ base }) => base !== null)) {
      // Of attempts, and of a backup that was killed.
      const named = new Set(filesOf(moment).map(({ name }) => name));
      await this.folder.removeFiles((name, number) => number >= draft.number && !named.has(name));
    }
    this.#hasTaken = true;
    this.#nodes.forgetFailures();
    if (!this.#host.follows) await this.#endDraft();
    return moment;
  }

  /** Entries first: nodes need not keep their log while bases come. */
  async #fill(draft: Draft): Promise<Cut> {
    for (;;) {
      const cut = await this.#nodes.cut();
      this.#requireFit(draft, cut);
      for (const end of cut.shards) await this.#leaveLost(draft, end);
      let isBehindBases = true;
      for (const end of cut.shards) {
        if (!(await this.#atPart(draft, end, (part) => part.reach(end)))) isBehindBases = false;
      }
      if (!isBehindBases) continue;
      for (const end of cut.shards) {
        await this.#atPart(draft, end, (part) => part.keepLog(this.#host.follows));
      }
      await this.#fetchBases(draft, cut);
      return cut;
    }
  }

  /** A part whose node is lost goes on at another one; it begins anew if its base has not come. */
  async #leaveLost({ parts }: Draft, end: ShardEnd): Promise<void> {
    const part = parts.get(end.shard);
    if (part === undefined || part.node.isOpen) return;
    if (part.needsNode) {
      parts.delete(end.shard);
      await part.close();
    } else part.node = await this.#nodes.withCopy(end, this.folder.label.name, 0);
  }

  /** That may take hours: nodes that are not read from hear meanwhile that the backup is there. */
  async #fetchBases(draft: Draft, { shards }: Cut): Promise<void> {
    const { scheduler, follows } = this.#host;
    let timer: Timer | null = null;
    const remind = (): void => {
      timer = scheduler.after(limits.catchUpPauseMsMax / 3, () => {
        // A node that is lost is found so with the next moment.
        void Promise.allSettled([...draft.parts.values()].map((part) => part.keepLog(true)));
        remind();
      });
    };
    if (follows) remind();
    try {
      for (const end of shards) await this.#atPart(draft, end, (part) => part.fetchBase());
    } finally {
      (timer as Timer | null)?.cancel();
    }
  }

  #requireFit({ before }: Draft, { level, timeMs }: Cut): void {
    if (level > PROTOCOL_VERSION) {
      throw new DbError("BACKUP_NEWER", "the cluster is of a later release: use that one's kvorum");
    }
    if (before === null || timeMs > before.timeMs) return;
    throw new DbError(
      "BACKUP_FOREIGN",
      `${this.folder.directory} has a later moment of this cluster, ${timeText(before.timeMs)}: ` +
        "it has been set back to a copy of its files. Take another folder",
    );
  }

  /** A step of a shard's part. False: it has only begun, with a base that lies behind this cut. */
  async #atPart(
    draft: Draft,
    end: ShardEnd,
    step: (part: PartDraft) => Promise<boolean | void>,
  ): Promise<boolean> {
    const { shard } = end;
    let part = draft.parts.get(shard);
    try {
      if (part === undefined) {
        const { past, needsBase } = await this.#pastOf(draft, shard);
        // Files of values are shared with the last base only at its node.
        const sharesValues = needsBase && past?.base.values !== null;
        const wanted = (sharesValues ? past?.base : past?.part)?.nodeId ?? 0;
        const node = await this.#nodes.withCopy(end, this.folder.label.name, wanted);
        const { folder } = this;
        part = new PartDraft(
          { folder, number: draft.number, shard, past, onBytes: this.#onBytes },
          node,
        );
        draft.parts.set(shard, part);
        if (needsBase) {
          await part.hold();
          return false;
        }
      }
      return (await step(part)) !== false;
    } catch (error) {
      if (part === undefined || !mayPass(error)) throw error;
      this.#nodes.noteFailure(part.node.id);
      if (part.node.isOpen) {
        draft.parts.delete(shard);
        await part.close();
      }
      throw notNow(`shard ${shard} at node ${part.node.id}: ${error.message}`);
    }
  }

  async #pastOf(
    { before }: Draft,
    shard: number,
  ): Promise<{ readonly past: ShardPast | null; readonly needsBase: boolean }> {
    const anew = { past: null, needsBase: true };
    const part = before === null ? undefined : partOf(before, shard);
    if (before === null || part === undefined) return anew;
    const recipe = await recipeOf(this.folder, before, shard, before.timeMs).catch(
      (error: unknown) => {
        if (codeOf(error) === "BACKUP_DAMAGED") return null;
        throw error;
      },
    );
    if (recipe === null) return anew;
    const { base, moment, entries } = recipe;
    const { clock, baseMsMax = Infinity } = this.#host;
    const isOld = clock.wallMs() - moment.takenAtMs > Math.min(baseMsMax, limits.backupBaseMsMax);
    const logBytesMax = Math.max(limits.backupLogBytesMin, base.snapshot?.bytes ?? 0);
    const needsBase = isOld || bytesOf(entries.slice(1)) > logBytesMax;
    const mayLack = needsBase || !this.#hasTaken;
    if (mayLack && !(await this.folder.hasAll(filesOfRecipe(recipe)))) return anew;
    return { past: { part, base }, needsBase };
  }

  readonly #onBytes = (coming: number, come: number): void => {
    this.#allBytes += coming;
    this.#bytes += come;
    if (come > 0) this.#movedMs = this.#host.clock.monotonicMs();
    this.#host.onProgress?.(this.#bytes, this.#allBytes);
  };

  async #commit(draft: Draft, cut: Cut): Promise<Moment> {
    const { timeMs, level, hashSeed, lastShard, shards: ends } = cut;
    const { clock } = this.#host;
    const shards = [];
    for (const { shard } of ends) shards.push(await draft.parts.get(shard)!.sync());
    const moment = {
      number: draft.number,
      timeMs,
      firstMs: draft.first?.timeMs ?? timeMs,
      takenAtMs: clock.wallMs(),
      level,
      hashSeed,
      shards,
      lastShard,
    };
    await this.folder.commit(moment);
    draft.first ??= { atMs: clock.monotonicMs(), timeMs };
    return moment;
  }

  /** What has not become a moment goes. */
  async #endDraft(): Promise<void> {
    const draft = this.#draft;
    if (draft === null) return;
    this.#draft = null;
    for (const part of draft.parts.values()) await part.close();
    if (await this.folder.has(draft.number)) return;
    await this.folder.removeFiles((_name, number) => number >= draft.number);
  }
}

/** Tries again what may pass, until nothing has come of it for too long. */
async function persist<T>(
  { clock, scheduler, patienceMs, onTrouble }: BackupHost,
  movedMs: () => number,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      const isOver = clock.monotonicMs() - movedMs() > patienceMs || failures === FAILURES_MAX;
      if (!mayPass(error) || isOver) throw error;
      onTrouble?.(error);
      await sleep(scheduler, RETRY_MS);
    }
  }
}
