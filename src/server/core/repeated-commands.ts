// The fast path for pipelines. Consecutive commands with the same name and argument count reuse the
// admission of the first one. Writes are then only parsed and appended to the next log entry, and
// reads are only parsed and run.
import { equalRanges } from "../../base/bytes.ts";
import { LOGGED } from "../../replica/operations/batch.ts";
import { Args } from "../../resp/args.ts";
import type { CommandParser } from "../../resp/parser.ts";
import { admitsRepeats } from "./admission.ts";
import type { CommandEntry } from "./command-entry.ts";
import { isLong, readContextOf, readNow } from "./reads.ts";
import type { Session } from "./session.ts";

/**
 * A larger write takes the normal path, which checks for each write whether the next log entry is
 * full.
 */
const BYTES_MAX = 4096;
const NO_ARGS = new Args(0);

/** Runs repeated commands. One instance serves all sessions, one at a time. */
export class RepeatedCommands {
  #parser!: CommandParser;
  #args: Args = NO_ARGS;
  /** The offset of the first command, and the length of its header, up to its first argument. */
  #start = 0;
  #headerBytes = 0;
  #end = 0;

  /**
   * Runs the commands that follow the one that has just run, as long as they have the same header.
   *
   * @param args The arguments of that command. It starts at `start`, and the next one at `from`.
   * @param workMax The approximate limit on what the commands may add to the input batch's `work`.
   * @returns The offset of the first command that was not run.
   */
  run(
    session: Session,
    parser: CommandParser,
    args: Args,
    start: number,
    from: number,
    end: number,
    workMax: number,
  ): number {
    this.#parser = parser;
    this.#args = args;
    this.#start = start;
    this.#headerBytes = args.offset(0) + args.length(0) + 2 - start;
    this.#end = end;
    const left = this.#runRepeats(session, from, workMax);
    // Do not keep a large input buffer alive after its session has closed.
    this.#args = NO_ARGS;
    return left;
  }

  #runRepeats(session: Session, from: number, workMax: number): number {
    const { admitted: entry, hasColdValues } = session.server.batch;
    if (entry === null || !entry.allowsFastPath || !this.#hasSameHeader(from)) return from;
    // The normal path loads cold values, and queues the commands of a transaction.
    if (hasColdValues || session.state.transaction !== null || !admitsRepeats(session)) return from;
    return entry.isLogged
      ? this.#write(session, entry, from, workMax)
      : this.#read(session, entry, from, workMax);
  }

  /** Whether the command at `at` has the same name and argument count as the first one. */
  #hasSameHeader(at: number): boolean {
    const headBytes = this.#headerBytes;
    return at + headBytes < this.#end && equalRanges(this.#args.view, this.#start, at, headBytes);
  }

  #parse(at: number): number {
    const args = this.#args;
    return this.#parser.parseArguments(args.bytes, at, at + this.#headerBytes, this.#end, args);
  }

  #write(session: Session, entry: CommandEntry, from: number, workMax: number): number {
    const args = this.#args;
    const { server, order, state } = session;
    const { backend } = server;
    if (state.writtenSlots.isTracking || server.batch.readAhead.remaining > 0) return from;
    const batch = backend.batchOf(session, order.last);
    if (batch === null) return from;
    const { id } = entry.data!;
    const { database } = state;
    const first = order.issued;
    const openMax = backend.openMax - order.open - 1;
    const countMax = Math.min(
      order.untilBackpressureCheck,
      openMax,
      server.parts.untilSample - 1,
      workMax / args.count,
    );
    let at = from;
    let count = 0;
    while (count < countMax && this.#hasSameHeader(at)) {
      const next = this.#parse(at);
      if (next < 0 || next - at > BYTES_MAX) break;
      batch.add(LOGGED, id, database, args, session, first + count);
      count++;
      at = next;
    }
    order.issued += count;
    entry.calls += count;
    server.parts.untilSample -= count;
    server.batch.work += count * args.count;
    return at;
  }

  #read(session: Session, entry: CommandEntry, from: number, workMax: number): number {
    const args = this.#args;
    const { server, order } = session;
    const { batch, writer } = server;
    const { readAhead, readTime } = batch;
    if (readTime === null || !order.canReplyDirectly) return from;
    const workEnd = batch.work + workMax;
    const countMax = server.parts.untilSample - 1;
    let at = from;
    let count = 0;
    while (count < countMax && this.#hasSameHeader(at)) {
      const next = this.#parse(at);
      if (next < 0 || (entry.mayBeLong && isLong(session, entry, args))) break;
      const context = readContextOf(session, entry.data!, args);
      if (context === null) break;
      order.answerImmediately();
      readNow(session, entry, context, args);
      count++;
      at = next;
      readAhead.next(session, args.bytes, args.view, at, this.#end);
      batch.work += args.count;
      if (session.isEnding || batch.work > workEnd || writer.length > server.replies.batchBytesMax)
        break;
    }
    server.parts.untilSample -= count;
    return at;
  }
}
