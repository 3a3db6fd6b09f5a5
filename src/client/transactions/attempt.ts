// One run of a transaction's callback. Reads watch their keys, and a read that follows a write of
// its keys is answered by a preview. See docs/decisions/0070-read-own-writes-through-previews.md.
import { DbError } from "../../base/errors.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { yieldToLoop } from "../../platform/clock.ts";
import { type ReplyOrError, valueOrThrow, type Word } from "../../resp/values.ts";
import { accessOf, accessOfAll, keysIn, nameOf, traitsOf } from "../command-keys.ts";
import { checkedCommand } from "../input/raw-commands.ts";
import { sealed } from "../input/words.ts";
import { type Command, type CommandSender, isOutage, type LinkSession } from "../link.ts";
import type { OrderedLink } from "../order/ordered-link.ts";
import { CollectionSizes } from "./collection-sizes.ts";
import { commit, type Committer, resultOf, wasDiscarded, withoutEffect } from "./commit.ts";
import { NO_RESULT } from "./no-result.ts";
import { type BufferedWrite, knownKeysOf, pinChoice, WriteBuffer } from "./write-buffer.ts";

const PREVIEW: Command = ["KV.PREVIEW"];
/** The commands without data that a transaction may run as reads. */
const HARMLESS = /^(ECHO|PING|TIME)$/;

export class Attempt {
  readonly link: OrderedLink;
  readonly writes: WriteBuffer = new WriteBuffer();
  /** See `CommitSteps`. */
  readonly steps: Map<string, () => Promise<void>> = new Map();
  /** The error of a failed read. If it is set, the attempt does not commit. */
  failure: Error | null = null;
  /** The number of reads that have been started. */
  reads = 0;
  readonly #sizes = new CollectionSizes();
  #opening: Promise<LinkSession> | null = null;
  #session: LinkSession | null = null;
  /** The last work that needs the session for itself, and the plain reads after it. */
  #exclusive: Promise<unknown> = Promise.resolve();
  #shared: Promise<unknown>[] = [];
  #unfinished = 0;
  #isOver = false;

  constructor(link: OrderedLink) {
    this.link = link;
  }

  /** Buffers a write. */
  write(command: Command): BufferedWrite {
    this.#requireOpen();
    return this.writes.add(checkedCommand(command));
  }

  /** Buffers a write whose counterpart outside a transaction returns a value. */
  writeWithoutResult(command: Command): void {
    this.write(command);
    return NO_RESULT;
  }

  /** Runs a read that sees the first `count` writes, and also watches `keys`. */
  async read(
    keys: readonly Word[],
    command: Command,
    asBytes: boolean,
    count: number = this.writes.length,
  ): Promise<ReplyOrError> {
    this.#requireOpen();
    requireRead(sealed(command));
    const read = this.#plan(sealed([...keys]), command, asBytes, count);
    return this.#schedule(read.run, read.isPreview);
  }

  /** Returns a reader for a handle. By default, it sees the writes before each of its calls. */
  reader(count?: number): CommandSender {
    return { call: (command, _retry, asBytes) => this.read([], command, asBytes, count) };
  }

  /**
   * Runs `work` before any later read and before the commit. Its reader sees the first `count`
   * writes.
   */
  prepare(count: number, work: (reader: CommandSender) => Promise<void>): void {
    const reader: CommandSender = {
      call: (command, _retry, asBytes) => this.#plan([], command, asBytes, count).run(),
    };
    // An error is kept in `failure`.
    void Promise.allSettled([this.#schedule(() => work(reader), true)]);
  }

  /**
   * Waits for the reads that the callback has not awaited, and rejects further calls.
   *
   * @param admitsMore Whether the code that awaits those reads may still add reads and writes.
   */
  async finish(admitsMore: boolean): Promise<void> {
    this.#isOver = !admitsMore;
    while (this.#unfinished > 0) {
      await Promise.all([this.#exclusive, ...this.#shared]);
      await yieldToLoop(this.link.scheduler);
    }
    this.#isOver = true;
  }

  /** Commits the writes. Returns false if the reads are outdated. */
  async commit(committer: Committer): Promise<boolean> {
    if (this.writes.length === 0) return this.validate();
    const commands = this.writes.toCommit();
    await this.link.after(accessOfAll(commands));
    for (const step of this.steps.values()) await step();
    const session = this.#session ?? (await this.#connect());
    const replies = await committer.commit(this.#sizes.checking(session), commands);
    this.#release();
    return replies !== null;
  }

  /** Returns whether all reads were of one state. It writes nothing. */
  async validate(): Promise<boolean> {
    const { failure, writes } = this;
    // After such an error, the session may be broken or inside MULTI.
    if (isOutage(failure) || wasDiscarded(failure) || this.#session === null) {
      if (failure === null) return true;
      throw failure;
    }
    const session = this.#session;
    // A single command reads one state.
    if (this.reads === 1 || injectedBugs.readsNotValidated) {
      const [reply] = await withoutEffect(session.callAll([["UNWATCH"]], false));
      if (reply === "OK") this.#release();
      return true;
    }
    // The watched keys stay unchanged until after the checks, so all reads hold at that instant.
    if (writes.hasChecks && (await this.#preview(writes.toValidate(), false)) === null)
      return false;
    const validation = this.#sizes.checking(session).callAll([["MULTI"], ["EXEC"]], false);
    const replies = resultOf(await withoutEffect(validation));
    this.#release();
    return replies !== null;
  }

  /** Closes the session, unless it has been returned to the pool. */
  close(): void {
    this.#session?.destroy();
  }

  #release(): void {
    this.#session!.release();
    this.#session = null;
  }

  #requireOpen(): void {
    if (!this.#isOver) return;
    const text = "the transaction has ended. Await everything that uses tx inside its callback";
    throw new DbError("BAD_CALL", text);
  }

  async #connect(): Promise<LinkSession> {
    return (this.#session = await (this.#opening ??= this.link.session()));
  }

  /** Plain reads are pipelined, but nothing may come between MULTI and the end of a preview. */
  #schedule<T>(work: () => Promise<T>, isExclusive: boolean): Promise<T> {
    const before = isExclusive ? Promise.all([this.#exclusive, ...this.#shared]) : this.#exclusive;
    const result = before.then(() => {
      if (this.failure !== null && wasDiscarded(this.failure)) throw this.failure;
      return work();
    });
    this.reads += isExclusive ? 2 : 1;
    this.#unfinished++;
    const ended = result.then(
      () => this.#unfinished--,
      (error: unknown) => {
        this.#unfinished--;
        if (!isOutage(this.failure)) this.failure = error as Error;
      },
    );
    if (isExclusive) [this.#exclusive, this.#shared] = [ended, []];
    else this.#shared.push(ended);
    return result;
  }

  #plan(
    extraKeys: readonly Word[],
    command: Command,
    asBytes: boolean,
    count: number,
  ): { readonly isPreview: boolean; readonly run: () => Promise<ReplyOrError> } {
    const traits = traitsOf(command);
    const keys = traits === null ? [] : knownKeysOf(command);
    const earlier =
      traits === null || injectedBugs.ownWritesNotRead ? [] : this.writes.affecting(keys, count);
    const isPreview = keys === null || earlier.length > 0;
    const run = async (): Promise<ReplyOrError> => {
      const commands = [...earlier.map((write) => write.command), command];
      await this.link.after(isPreview ? accessOfAll(commands) : accessOf(command));
      const session = this.#session ?? (await this.#connect());
      const watched = new Set(extraKeys);
      for (const each of commands) for (const key of keysIn(each)) watched.add(key);
      const pipeline: Command[] = watched.size === 0 ? [] : [["WATCH", ...watched]];
      if (!isPreview) pipeline.push(command);
      const replies = await withoutEffect(
        this.#sizes.measuring(session, commands, pipeline, asBytes),
      );
      replies.forEach(valueOrThrow);
      if (!isPreview) return replies.at(-1)!;
      const previewed = (await this.#preview(commands, asBytes))!;
      for (const [at, write] of earlier.entries()) pinChoice(write, previewed[at]!);
      // Watching is enough if the reply depends only on the watched keys.
      const mayDiffer = earlier.some(({ isRepeatable }) => !isRepeatable);
      if (keys === null || (mayDiffer && !traits!.includes("v")))
        this.writes.addCheck(count, command, previewed.at(-1) as Word);
      return previewed.at(-2)!;
    };
    return { isPreview, run };
  }

  #preview(commands: readonly Command[], asBytes: boolean): ReturnType<typeof commit> {
    return withoutEffect(commit(this.#session!, commands, PREVIEW, true, asBytes));
  }
}

/** @throws DbError `BAD_CALL` for a command that would act, or read, outside the transaction. */
function requireRead(command: Command): void {
  const [name, traits] = [nameOf(command[0]), traitsOf(command)];
  if (traits?.includes("w") === true) {
    const advice = traits.includes("s") ? "a read-only script, or tx.write" : "tx.write";
    throw new DbError("BAD_CALL", `tx.read cannot run ${name}, which may write. Use ${advice}`);
  }
  if ((traits === null && !HARMLESS.test(name)) || name === "RANDOMKEY") {
    const text = `tx.read cannot run ${name}, because a transaction cannot validate its reply`;
    throw new DbError("BAD_CALL", text);
  }
}
