// Tracks whether this node's log is trusted to contain every entry that the node has acknowledged,
// and stores that in run.json. With relaxed syncing (`--fsync everysec` or `no`), a crash can lose
// such entries, and the node's vote is then restricted. See decision 0009.
import { crc32OfText } from "../../base/checksum.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import type { Disk } from "../../platform/disk.ts";
import { writeAll } from "../../platform/disk-file.ts";
import type { Replica } from "../../replica/replica.ts";
import type { WalReport, WalSync } from "../../wal/wal-types.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

type WatchedReplica = Pick<Replica, "log" | "leader" | "conf" | "nodeId">;

/** The name of the file in the data directory. */
export const RUN_FILE = "run.json";
const FORMAT = 1;
/**
 * A node whose log may be incomplete logs a warning after this long without a leader, and repeats
 * it every `WAITING_AGAIN_MS`.
 */
const WAITING_MS = 5_000;
const WAITING_AGAIN_MS = 30_000;

/** What a node records about its current run, before it serves any request. */
export interface RunState {
  /** The host's boot ID. Empty if it is unknown, or irrelevant because every write is synced. */
  readonly bootId: string;
  readonly sync: WalSync;
  /** False if the log may be missing acknowledged entries, and the node has not caught up since. */
  readonly trusted: boolean;
  /** The last WAL frame at the most recent clean shutdown. The WAL must never end before it. */
  readonly lastFrame?: number;
}

/**
 * The contents of the file. `log` is separate and has its own checksum, so that releases without it
 * can still verify `run`.
 */
interface RunFile {
  readonly format: number;
  readonly checksum: number;
  readonly run: RunState;
  readonly log?: { readonly lastFrame: number; readonly checksum: number };
}

/**
 * Returns whether the recovered log is certain to contain all acknowledged entries.
 *
 * @param last The record of the previous run: null if there is none, "damaged" if it is corrupt.
 * @param bootId The host's current boot ID, or empty if it is unknown.
 */
export function mayTrust(
  last: RunState | null | "damaged",
  bootId: string,
  { cleanShutdown, relaxed }: WalReport,
): boolean {
  if (last === "damaged") return false;
  if (last === null) return cleanShutdown || !relaxed;
  if (!last.trusted) return false;
  if (cleanShutdown) return true;
  switch (last.sync) {
    case "always":
      return true;
    case "everysec":
      // Writes that were passed to the operating system survive unless the host has rebooted.
      return bootId !== "" && bootId === last.bootId;
    case "no":
      // Entries were acknowledged before they were written, so a process crash may have lost them.
      return false;
    default:
      return last.sync satisfies never;
  }
}

/**
 * Reads the record of the previous run. Returns null if there is none, and "damaged" if it is
 * corrupt.
 */
export async function readLastRun(
  disk: Disk,
  directory: string,
): Promise<RunState | null | "damaged"> {
  const bytes = await readWholeFile(disk, directory, RUN_FILE);
  return bytes === null ? null : decodeRun(bytes);
}

/** Encodes the contents of the file. */
export function encodeRun(run: RunState): Uint8Array {
  const { lastFrame, ...rest } = run;
  const file: RunFile = { format: FORMAT, checksum: checksumOf(run), run: rest };
  const log = lastFrame && { lastFrame, checksum: crc32OfText(`${lastFrame}`) };
  return Buffer.from(`${JSON.stringify(log ? { ...file, log } : file, null, 2)}\n`);
}

/** Decodes the result of {@link encodeRun}. Returns "damaged" for any other input. */
export function decodeRun(bytes: Uint8Array): RunState | "damaged" {
  try {
    const text = Buffer.from(bytes).toString("utf8");
    const { format, checksum, run, log } = JSON.parse(text) as RunFile;
    if (format !== FORMAT || checksum !== checksumOf(run)) return "damaged";
    if (log === undefined) return run;
    const { lastFrame } = log;
    return log.checksum === crc32OfText(`${lastFrame}`) ? { ...run, lastFrame } : "damaged";
  } catch {
    // Any parse error means that the file cannot be trusted.
    return "damaged";
  }
}

function checksumOf({ bootId, sync, trusted }: RunState): number {
  return crc32OfText(JSON.stringify([bootId, sync, trusted]));
}

/** Maintains the trust state of the node's log, and the file that stores it, during one run. */
export class LogTrust {
  readonly #environment: NodeEnvironment;
  readonly #directory: string;
  #run: RunState;
  /** Settles when the last write of the file has finished. */
  #saved: Promise<void> = Promise.resolve();
  #leaderSeenMs: number;
  #warnedMs = Number.NEGATIVE_INFINITY;

  private constructor(environment: NodeEnvironment, directory: string, run: RunState) {
    this.#environment = environment;
    this.#directory = directory;
    this.#run = run;
    this.#leaderSeenMs = environment.clock.monotonicMs();
  }

  /**
   * Determines whether the recovered log is trusted, and makes the result durable before it
   * returns.
   */
  static async open(
    environment: NodeEnvironment,
    { directory, sync, acceptLoss }: NodeOptions,
    last: RunState | null | "damaged",
    report: WalReport,
  ): Promise<LogTrust> {
    const { disk } = environment;
    const bootId = environment.bootId;
    const isComplete = mayTrust(last, bootId, report);
    failpoints.reached?.("recovery.trust.checked");
    const trusted = isComplete || acceptLoss;
    if (!isComplete) warnIncomplete(environment, acceptLoss);
    // If every frame is synced, the boot ID is irrelevant. Omitting it means that a restart does
    // not have to rewrite the file, so a full disk cannot prevent it.
    const run = { bootId: sync === "always" ? "" : bootId, sync, trusted };
    const known = last === null || last === "damaged" ? null : last;
    const merged = { ...known, ...run };
    if (known === null || checksumOf(known) !== checksumOf(run))
      await save(disk, directory, merged);
    return new LogTrust(environment, directory, merged);
  }

  get trusted(): boolean {
    return this.#run.trusted;
  }

  /** Whether entries may be acknowledged before they are synced. */
  get isRelaxed(): boolean {
    return this.#run.sync !== "always";
  }

  /**
   * Marks the log as possibly incomplete after a failed sync. The disk may then drop writes that it
   * had accepted, even without a reboot. Resolves when the attempt has succeeded or failed.
   */
  markIncomplete(): Promise<void> {
    return markIncomplete(this.#environment, this.#directory, this.#run);
  }

  /**
   * Records the last WAL frame at a clean shutdown, so that the next start can detect a truncated
   * WAL. It never rejects, because the previous record also remains valid.
   */
  async recordCleanShutdown(lastFrame: number): Promise<void> {
    await this.#saved;
    this.#run = { ...this.#run, lastFrame };
    await this.#save("if the write-ahead log is truncated now, the next start cannot detect it");
    failpoints.reached?.("close.end.recorded");
  }

  /**
   * Called on every tick of the node. It records when the log is trusted again, and until then
   * warns if there is no leader.
   */
  watch(replica: WatchedReplica, isUp: (id: number) => boolean): void {
    if (this.#run.trusted) return;
    if (replica.log.trusted) this.#onTrusted();
    else this.#maybeWarnNoLeader(replica, isUp);
  }

  #onTrusted(): void {
    invariant(!this.#run.trusted, "only a possibly incomplete log can become trusted again");
    failpoints.reached?.("trust.regained");
    this.#run = { ...this.#run, trusted: true };
    this.#environment.report("info", "log is complete: this node's vote counts again", {});
    this.#saved = this.#save("the next start will treat the log as possibly incomplete");
  }

  /** @param effect The consequence of a failed write, for the warning. */
  async #save(effect: string): Promise<void> {
    const { disk, report } = this.#environment;
    try {
      await save(disk, this.#directory, this.#run);
    } catch (error) {
      const fields = { file: `${this.#directory}/${RUN_FILE}`, error: String(error), effect };
      report("warn", "cannot write the run state file", fields);
    }
  }

  #maybeWarnNoLeader(replica: WatchedReplica, isUp: (id: number) => boolean): void {
    const nowMs = this.#environment.clock.monotonicMs();
    if (replica.leader !== 0) this.#leaderSeenMs = nowMs;
    if (nowMs - this.#leaderSeenMs < WAITING_MS || nowMs - this.#warnedMs < WAITING_AGAIN_MS)
      return;
    this.#warnedMs = nowMs;
    const { voters, votersOutgoing } = replica.conf;
    const all = [...new Set([...voters, ...votersOutgoing])].filter((id) => id !== replica.nodeId);
    const missing = all.filter((id) => !isUp(id));
    this.#environment.report(
      "warn",
      "no leader: this node's log may be incomplete and other voters are unreachable",
      {
        missing: missing.join(", "),
        remedy:
          "start the missing voters. If they are permanently lost, restart the remaining " +
          "nodes with --accept-loss yes",
      },
    );
  }
}

function warnIncomplete({ report }: NodeEnvironment, accepted: boolean): void {
  const effect = accepted
    ? "its vote counts anyway because --accept-loss is set"
    : "until it has caught up, its vote counts only if all other voters also vote";
  const reason = "--fsync everysec or no";
  report("warn", "this node may have lost writes that it acknowledged", { reason, effect });
}

/**
 * Marks the log as possibly incomplete. The file is not synced, because syncs fail on this disk.
 * That is sufficient: the operating system serves the new file from its cache until the host
 * reboots, and after a reboot the log is not trusted anyway.
 */
export async function markIncomplete(
  { disk, report }: NodeEnvironment,
  directory: string,
  run: RunState,
): Promise<void> {
  const path = `${directory}/${RUN_FILE}`;
  try {
    await overwrite(disk, `${path}.tmp`, encodeRun({ ...run, trusted: false }));
    await disk.rename(`${path}.tmp`, path);
  } catch {
    try {
      // An empty file counts as corrupt, which has the same effect, and it needs no disk space.
      await overwrite(disk, path, new Uint8Array(0));
    } catch (error) {
      const fields = { file: path, error: String(error) };
      const advice = "cannot record that the log may be incomplete: replace this node's disk";
      report("warn", advice, fields);
      return;
    }
  }
  failpoints.reached?.("run.untrusted");
}

async function overwrite(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(path, { mode: "create" });
  try {
    await file.truncate(0);
    await writeAll(file, bytes, 0);
  } finally {
    await file.close();
  }
}

async function save(disk: Disk, directory: string, run: RunState): Promise<void> {
  await replaceFile(disk, directory, RUN_FILE, encodeRun(run));
  failpoints.reached?.("run.saved");
}
