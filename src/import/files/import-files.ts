// Imports an RDB file or an append-only file: validates it, loads it, and prints the result.
import { DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { withRetries, type TargetPlan } from "../context.ts";
import { countText, keysText } from "../import-progress.ts";
import { keysIn, requireUsableTarget, withTakeover, transfer } from "../import.ts";
import { librariesAt, loadLibrary, requireLibraries } from "../libraries.ts";
import { ServerLink } from "../server-link.ts";
import { CommandReader } from "../replay/command-reader.ts";
import { ImportJournal } from "../replay/import-journal.ts";
import { finishReplay } from "../replay/finish-replay.ts";
import { type ReplayFailure, CommandReplayer } from "../replay/command-replayer.ts";
import { CommandTranslator } from "../replay/command-translator.ts";
import { ImportReport } from "../import-report.ts";
import { evictedKeysOf, nameOf, type ServerSurvey, surveyTarget } from "../survey.ts";
import { checkFile, type FileCounts, openStart, requireEnd } from "./check.ts";
import type { BufferedInput } from "./buffered-input.ts";
import { loadKeys } from "./key-loader.ts";
import type { RdbFile } from "./rdb-file.ts";
import { withScratchDatabase } from "./scratch.ts";
import { openSources, type SourceFile } from "./sources.ts";

/** Imports or compares the files. @returns True if all keys and libraries were copied or match. */
export async function importFiles(path: string, plan: TargetPlan): Promise<boolean> {
  const sources = await openSources(path);
  const report = new ImportReport(plan.signal);
  // A read from a pipe may block forever, so an interrupt must close the pipe.
  const closePipe = (): void => void sources.find(({ bytes }) => bytes === null)?.close();
  plan.signal.addEventListener("abort", closePipe);
  try {
    const isComplete = await new FileImport(path, sources, plan, report).run();
    plan.omissions.hasOthers = report.hasLeftBehind;
    return isComplete;
  } finally {
    report.line.end();
    await Promise.all(sources.map((source) => source.close()));
  }
}

/** The first file, read up to its first key or command. */
interface FirstFile {
  readonly input: BufferedInput;
  readonly file: RdbFile | null;
  readonly hasCommands: boolean;
}

class FileImport {
  readonly #name: string;
  readonly #sources: readonly SourceFile[];
  readonly #plan: TargetPlan;
  readonly #report: ImportReport;
  /** The total size of all files, or null for a pipe. */
  readonly #bytes: number | null;
  /** For the progress display: the current file, and the size of the files before it. */
  #input: BufferedInput | null = null;
  #bytesBefore = 0;

  constructor(
    path: string,
    sources: readonly SourceFile[],
    plan: TargetPlan,
    report: ImportReport,
  ) {
    this.#name = path === "-" ? "standard input" : path;
    this.#sources = sources;
    this.#plan = plan;
    this.#report = report;
    this.#bytes =
      sources[0]!.bytes === null ? null : sources.reduce((sum, { bytes }) => sum + bytes!, 0);
  }

  async run(): Promise<boolean> {
    const plan = this.#plan;
    const target = await surveyTarget(plan.target);
    await requireUsableTarget(plan, target, "the file");
    const start = await this.#beforeWrites(() => this.#begin());
    const evicted = (): Promise<number> =>
      withRetries(this.#report, () => evictedKeysOf(plan.target));
    const evictedBefore = await evicted();
    const isComplete = await this.#transfer(start, target);
    const count = plan.onlyCompares ? 0 : (await evicted()) - evictedBefore;
    if (count <= 0) return isComplete;
    const advice = "increase its maxmemory, and import again with --replace";
    this.#report.line.print(`Kvorum evicted ${keysText(count)} during the import: ${advice}`);
    return false;
  }

  async #transfer(start: FirstFile, target: ServerSurvey): Promise<boolean> {
    const plan = this.#plan;
    const from = `${this.#name}${start.file === null ? "" : ` (${start.file.title})`}`;
    this.#report.line.print(`from ${from} to ${target.title} at ${nameOf(plan.target)}`);
    const affectsExistingKeys = keysIn(plan, target) > 0 && (plan.deletes || start.hasCommands);
    // With `--db`, all databases must be loaded first, because commands may move keys between them.
    const isPartial = start.hasCommands && plan.database !== null;
    if (plan.onlyCompares || affectsExistingKeys || isPartial)
      return this.#importViaScratch(start, target);
    try {
      await this.#load(start, plan);
    } catch (error) {
      if (!isBadFile(error)) throw error;
      const done = `This was only detected during the import (${this.#report.summary})`;
      const state = "The imported data remains in Kvorum and may also be corrupt";
      const advice = "import an intact file with --replace";
      throw new DbError("BAD_FILE", `${error.message}. ${done}. ${state}: ${advice}`);
    }
    this.#report.line.print(`${this.#report.summary}, in ${this.#report.line.end()}`);
    return this.#report.isComplete;
  }

  /** Validates the files, unless the input is a pipe, and opens the first one. */
  async #begin(): Promise<FirstFile> {
    const plan = this.#plan;
    const contents: FileCounts = { keys: 0, libraries: 0, commands: 0 };
    if (this.#bytes !== null) {
      this.#show(() => ["checking"]);
      for (const at of this.#sources.keys())
        await checkFile(() => this.#open(at), at === 0, plan, contents);
      const where = plan.database === null ? "" : ` in database ${plan.database}`;
      const isEmpty =
        contents.keys + contents.commands + (plan.database === null ? contents.libraries : 0) === 0;
      if (isEmpty && plan.allowsEmpty !== true)
        throw new DbError("BAD_FILE", `${this.#name} has no keys${where}`);
    }
    const input = this.#open(0);
    if (this.#bytes === null && !(await input.ensure(1))) throw input.badFileError("is empty");
    const file = await openStart(input, true);
    const hasCommands = this.#bytes === null ? (file?.isAofBase ?? true) : contents.commands > 0;
    return { input, file, hasCommands };
  }

  /** Loads the files into a temporary database, and imports from that as from a server. */
  #importViaScratch(start: FirstFile, target: ServerSurvey): Promise<boolean> {
    const plan = this.#plan;
    const report = this.#report;
    return withScratchDatabase(async (address) => {
      const database = start.hasCommands ? null : plan.database;
      const own = { ...plan, target: address, database, existing: "replace" as const };
      await this.#beforeWrites(() => this.#load(start, own));
      report.line.print(`read ${this.#name} in ${report.line.end()}`);
      const source = { ...(await surveyTarget(address)), title: this.#name };
      const libraries =
        (await librariesAt("the file", address, report)) ?? new Map<string, Buffer>();
      if (plan.onlyCompares) await requireLibraries(libraries, plan.target, report);
      else {
        using link = new ServerLink("Kvorum", plan.target, 0);
        for (const code of libraries.values()) await loadLibrary(link, report, code, plan.existing);
      }
      if (keysIn(plan, source) === 0 && plan.deletes) {
        throw new DbError(
          "REFUSED",
          `${this.#name} has no unexpired keys, so nothing was deleted from Kvorum`,
        );
      }
      const step = { ...plan, source: address, sourceName: "the file" };
      const isSame = await withTakeover(step, (each) =>
        transfer(each, source, target, plan.onlyCompares),
      );
      return isSame && report.isComplete;
    });
  }

  async #load({ input, file, hasCommands }: FirstFile, plan: TargetPlan): Promise<void> {
    const report = this.#report;
    const { counts } = report;
    this.#show(() => [
      `read ${keysText(counts.copied + counts.kept)}`,
      ...(counts.commands > 0 ? [`${countText(counts.commands)} commands`] : []),
    ]);
    if (!hasCommands) {
      if (file !== null) await loadKeys(file, plan, report, false);
      return this.#bytes === null ? requireEnd(input) : undefined;
    }
    using journal = new ImportJournal(plan, report);
    await journal.restart(journal.point);
    await journal.lock().catch((error: unknown) => journal.abandon(error));
    try {
      await this.#replay(input, file, journal, { ...plan, target: journal.target });
    } catch (error) {
      if (isBadFile(error)) await finishReplay(journal, plan, report);
      throw error;
    }
    await finishReplay(journal, plan, report);
    if (journal.state.isInDoubt) {
      report.isComplete = false;
      const why = "a reply from Kvorum was lost, so commands may have failed unnoticed";
      report.line.print(`not checked: ${why}. Run the command again with --compare`);
    }
  }

  async #replay(
    first: BufferedInput,
    file: RdbFile | null,
    journal: ImportJournal,
    plan: TargetPlan,
  ): Promise<void> {
    const report = this.#report;
    if (file !== null) {
      // Until all keys are loaded, record that fields may have deferred expiration times. If the
      // import is killed, the next one then restores them too.
      journal.state.hasTimedFields = true;
      await journal.store();
      Object.assign(journal.state, await loadKeys(file, plan, report, true));
    }
    const replay = new CommandReplayer(
      journal,
      plan,
      report,
      ({ command, error }: ReplayFailure) => {
        const { kind = null } = error.facts;
        const others = kind === null ? "" : "; all other uses of this command are also skipped";
        report.notCopied(
          `${command}: ${error.message}${others}`,
          kind === null ? null : `command ${kind}`,
        );
      },
    );
    for (const at of this.#sources.keys()) {
      const reader = new CommandReader(at === 0 ? first : this.#open(at));
      const start = { offset: journal.point.offset, database: 0 };
      const translator = new CommandTranslator(reader, start, plan, report, journal.state);
      for (let batch = await translator.next(); batch !== null; batch = await translator.next()) {
        await replay.apply(batch);
      }
    }
  }

  #open(at: number): BufferedInput {
    this.#bytesBefore = this.#sources.slice(0, at).reduce((sum, { bytes }) => sum + bytes!, 0);
    this.#input = this.#sources[at]!.open();
    return this.#input;
  }

  #show(details: () => string[]): void {
    const { line } = this.#report;
    const sinceSeconds = line.seconds;
    this.#report.status = () => {
      const read = this.#bytesBefore + (this.#input?.offset ?? 0);
      if (this.#bytes === null) return { details: [...details(), bytesText(read)], fraction: null };
      const fraction = read / Math.max(1, this.#bytes);
      const size = `${bytesText(read)} of ${bytesText(this.#bytes)}`;
      return { details: [...details(), ...line.timeLeft(fraction, sinceSeconds), size], fraction };
    };
  }

  /**
   * Runs a step that does not write to Kvorum, and adds "Nothing was changed" to a `BAD_FILE`
   * error.
   */
  async #beforeWrites<T>(step: () => Promise<T>): Promise<T> {
    try {
      return await step();
    } catch (error) {
      throw isBadFile(error)
        ? new DbError("BAD_FILE", `${error.message}. Nothing was changed`)
        : error;
    }
  }
}

function isBadFile(error: unknown): error is DbError {
  return error instanceof DbError && error.code === "BAD_FILE";
}
