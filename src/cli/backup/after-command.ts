// `kvorum backup --after`: runs a user's shell command for each completed backup file. The data
// files of a recovery point (one stored, consistent state) come before its JSON file. Progress is
// saved, so that processing resumes after a restart.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import {
  type BackupDirectory,
  LABEL_FILE,
  numberOfFile,
  recoveryPointFileName,
} from "../../backup/backup-directory.ts";
import { Inspection } from "../../backup/inspection.ts";
import { filesOf, type RecoveryPoint } from "../../backup/recovery-point.ts";
import { recoveryPointOrError } from "../../backup/restore-chain.ts";
import { DbError } from "../../base/errors.ts";

// COMPAT(data 0.3.0)
/** Stores the number and time of the last processed recovery point. Release 0.3.0 wrote no time. */
const PROGRESS_FILE = ".after";
const PAUSE_MS_FIRST = 1000;
const PAUSE_MS_MAX = 60_000;

export class AfterCommand {
  /** Whether a missing or corrupt file was skipped. */
  hasSkipped: boolean = false;
  readonly #command: string;
  readonly #directory: BackupDirectory;
  /** The number of the last complete recovery point. Later ones are not processed yet. */
  #lastNumber = 0;
  #running: Promise<void> | null = null;
  #failure: { readonly error: unknown } | null = null;
  /**
   * Finds missing and corrupt files. It is cached, and refreshed only if it seems outdated, because
   * creating it lists all files of the backup.
   */
  #inspection: Inspection | null = null;
  readonly #stopped = new AbortController();

  /** @param command A shell command. `{}` is replaced by the file's path relative to the backup. */
  constructor(command: string, directory: BackupDirectory) {
    this.#command = command;
    this.#directory = directory;
  }

  /**
   * Processes the recovery points up to `number` in the background.
   *
   * @throws The error that stopped earlier background processing, if any.
   */
  catchUp(number: number): void {
    if (this.#failure !== null) throw this.#failure.error;
    const isNewer = number > this.#lastNumber;
    this.#lastNumber = number;
    if (!isNewer) return;
    this.#running ??= this.#run()
      .catch((error: unknown) => void (this.#failure = { error }))
      .finally(() => (this.#running = null));
  }

  /** Resolves when the command has succeeded for all files up to recovery point `number`. */
  async finish(number: number): Promise<void> {
    await this.#running;
    this.#lastNumber = 0;
    this.catchUp(number);
    await this.#running;
    this.catchUp(number);
  }

  /** Aborts the command. The next backup processes the remaining files. */
  stop(): void {
    this.#stopped.abort();
  }

  async #run(): Promise<void> {
    const directory = this.#directory;
    let done = await this.#readProgress();
    // If the last processed recovery point is unknown or deleted, the destination may lack files
    // that later points share with earlier ones, so shared files are processed too.
    let includesShared = !directory.numbers.includes(done);
    if (includesShared) await this.#runFor(LABEL_FILE);
    for (;;) {
      const number = directory.numbers.find((each) => each > done);
      if (number === undefined || number > this.#lastNumber) return;
      done = number;
      const recoveryPoint = await recoveryPointOrError(directory, number);
      if (recoveryPoint instanceof DbError) {
        if (directory.numbers.includes(number)) this.#warnOfSkip(recoveryPoint);
        includesShared = true;
        continue;
      }
      await this.#runForRecoveryPoint(recoveryPoint, includesShared);
      includesShared = !directory.numbers.includes(number);
      const progressBytes = Buffer.from(`${number} ${recoveryPoint.timeMs}\n`);
      await directory.store.replace(PROGRESS_FILE, progressBytes, false);
    }
  }

  /** Returns the number of the last processed recovery point, or 0 if all must be processed. */
  async #readProgress(): Promise<number> {
    const directory = this.#directory;
    const progressBytes = await directory.store.readWhole(PROGRESS_FILE);
    const words = Buffer.from(progressBytes ?? [])
      .toString()
      .trim()
      .split(" ");
    const [number = 0, timeMs = 0] = words.map((word) => Number(word) || 0);
    if (number < (directory.numbers[0] ?? 0)) return number;
    // Compare the time too, because numbers are reused if the newest recovery points were lost.
    const recoveryPoint = await recoveryPointOrError(directory, number);
    const isSame =
      !(recoveryPoint instanceof DbError) && (timeMs === 0 || timeMs === recoveryPoint.timeMs);
    return isSame ? number : 0;
  }

  /**
   * Runs the command for the files of a recovery point. Skips missing and corrupt files: the
   * command would fail forever for a missing one, and might replace a good copy with a corrupt one.
   */
  async #runForRecoveryPoint(recoveryPoint: RecoveryPoint, includesShared: boolean): Promise<void> {
    const directory = this.#directory;
    const { number } = recoveryPoint;
    // `--keep` may delete the recovery point while this runs.
    const isDeleted = (): boolean => !directory.numbers.includes(number);
    let inspection = (this.#inspection ??= await Inspection.of(directory));
    for (const file of filesOf(recoveryPoint)) {
      if (!includesShared && numberOfFile(file.name) !== number) continue;
      await this.#runFor(file.name, async (hasFailed) => {
        if (isDeleted()) return true;
        if (hasFailed || inspection.faultOf(file) !== null) {
          inspection = this.#inspection = await Inspection.of(directory);
        }
        const fault = inspection.faultOf(file);
        if (fault !== null && !isDeleted()) this.#warnOfSkip(fault);
        return fault !== null;
      });
    }
    await this.#runFor(recoveryPointFileName(number), isDeleted);
  }

  /**
   * Runs the command for one file, and retries with exponential backoff until it succeeds.
   *
   * @param isSkipped Called before each attempt. If it returns true, the file is skipped.
   */
  async #runFor(
    name: string,
    isSkipped: (hasFailed: boolean) => Promise<boolean> | boolean = () => false,
  ): Promise<void> {
    const { signal } = this.#stopped;
    // No quoting is needed, because backup file names contain no shell metacharacters.
    const command = this.#command.replaceAll("{}", name);
    for (let pauseMs = PAUSE_MS_FIRST; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      if (await isSkipped(pauseMs > PAUSE_MS_FIRST)) return;
      const options = { cwd: this.#directory.directory, shell: true, signal };
      const child = spawn(command, { ...options, stdio: ["ignore", process.stderr, "inherit"] });
      const [status, ended] = (await once(child, "exit")) as [number | null, string | null];
      if (status === 0) return;
      const what =
        `the --after command failed for ${name} (${status === null ? "signal" : "exit code"} ` +
        `${status ?? ended})`;
      process.stderr.write(`kvorum: ${what}; retrying in ${pauseMs / 1000} s\n`);
      await pause(pauseMs, null, { signal });
    }
  }

  #warnOfSkip({ message }: DbError): void {
    this.hasSkipped = true;
    process.stderr.write(`kvorum: ${message}. The --after command is skipped for this file\n`);
  }
}
