// `--after`: runs a command of the user's for each file of a backup that is complete, those of a
// moment before its own. How far that has come is noted, so that it goes on after a restart.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { type BackupFolder, LABEL_FILE, momentName } from "../../backup/folder.ts";
import { filesOf } from "../../backup/moment.ts";
import { momentOrDamage } from "../../backup/timeline.ts";
import { DbError } from "../../base/errors.ts";
import { readWhole, replaceFile } from "../../cluster/directory/small-file.ts";

const NOTE_FILE = ".after";
const PAUSE_MS_FIRST = 1000;
const PAUSE_MS_MAX = 60_000;

export class AfterCommand {
  readonly #command: string;
  readonly #folder: BackupFolder;
  /** Moments up to here are complete. */
  #lastNumber = 0;
  #running: Promise<void> | null = null;
  #failure: { readonly error: unknown } | null = null;
  readonly #stopped = new AbortController();

  /** @param command For the shell; `{}` stands for the file, from the folder on. */
  constructor(command: string, folder: BackupFolder) {
    this.#command = command;
    this.#folder = folder;
  }

  /** Goes on in the background, up to a moment. @throws What has ended it there. */
  catchUp(number: number): void {
    if (this.#failure !== null) throw this.#failure.error;
    const isNews = number > this.#lastNumber;
    this.#lastNumber = number;
    if (!isNews) return;
    this.#running ??= this.#run()
      .catch((error: unknown) => void (this.#failure = { error }))
      .finally(() => (this.#running = null));
  }

  /** Resolves when the command has ended with 0 for all files up to a moment. */
  async finish(number: number): Promise<void> {
    await this.#running;
    this.#lastNumber = 0;
    this.catchUp(number);
    await this.#running;
    this.catchUp(number);
  }

  /** What is left is done by the next backup. */
  stop(): void {
    this.#stopped.abort();
  }

  async #run(): Promise<void> {
    const folder = this.#folder;
    const { disk, directory } = folder;
    const noted = await readWhole(disk, directory, NOTE_FILE);
    let done = Number(Buffer.from(noted ?? []).toString()) || 0;
    // With no moment noted, or one that has gone, files of earlier ones may be missing there.
    let isAll = !folder.numbers.includes(done);
    if (isAll) await this.#runFor(LABEL_FILE);
    for (;;) {
      const number = folder.numbers.find((each) => each > done);
      if (number === undefined || number > this.#lastNumber) return;
      const moment = await momentOrDamage(folder, number);
      const names = moment instanceof DbError ? [] : filesOf(moment).map(({ name }) => name);
      const own = names.filter((name) => isAll || folder.isOf(name, number));
      for (const name of [...own, momentName(number)]) {
        // `--keep` may remove a moment meanwhile.
        await this.#runFor(name, () => !folder.numbers.includes(number));
      }
      [done, isAll] = [number, !folder.numbers.includes(number)];
      await replaceFile(disk, directory, NOTE_FILE, Buffer.from(`${done}\n`));
    }
  }

  async #runFor(name: string, isGone = (): boolean => false): Promise<void> {
    const { signal } = this.#stopped;
    // Names have nothing in them that means something to a shell.
    const command = this.#command.replaceAll("{}", name);
    for (let pauseMs = PAUSE_MS_FIRST; !isGone(); pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const options = { cwd: this.#folder.directory, shell: true, signal };
      const child = spawn(command, { ...options, stdio: ["ignore", process.stderr, "inherit"] });
      const [status, ended] = (await once(child, "exit")) as [number | null, string | null];
      if (status === 0) return;
      const what = `--after ended with ${status ?? ended} for ${name}`;
      process.stderr.write(`kvorum: ${what}; again in ${pauseMs / 1000} s\n`);
      await pause(pauseMs, null, { signal });
    }
  }
}
