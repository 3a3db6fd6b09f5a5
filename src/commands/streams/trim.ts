// Parses the options of XADD and XTRIM, and trims streams.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { errorFor } from "../../old-data/commands/error-texts.ts";
import { BAD_TIME } from "../reworded-errors.ts";
import { expectWork } from "../work.ts";
import { idArgument, IdForm, parseId } from "./id-text.ts";
import { lastWrite } from "./last-write.ts";
import { type GroupReferences, type ReferencePolicy, policyAt } from "./group-references.ts";
import { INVALID_ID } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import type { StreamCursor } from "./stream-cursor.ts";

/** The maximum number of entries that an approximate trim removes without LIMIT. */
const LIMIT_DEFAULT = 10_000;
/**
 * This many entries are removed one by one, which is faster than finding the end of a short range.
 */
const SINGLY_MAX = 16;

const CLASHING = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible";
const LIMIT_ALONE = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
const LIMIT_EXACT = "ERR syntax error, LIMIT cannot be used without the special ~ option";
const NO_STRATEGY = "ERR syntax error, XTRIM must be called with a trimming strategy";

const PRODUCER_TWICE = "ERR syntax error, IDMP/IDMPAUTO specified multiple times";
const PRODUCER_WITH_ID = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs";
const TWO_TIMES = "ERR syntax error, only one DELAY or AT can be given";

const XADD_ID = { allowsAnySequence: true };

/** The options that were parsed last. They are valid only within one command. */
export class TrimOptions {
  /** Whether MAXLEN or MINID was given. */
  hasStrategy = false;
  /** The MAXLEN threshold, or -1 with MINID. */
  maxLength = -1;
  readonly minId: StreamId = new StreamId();
  isApproximate = false;
  /** The maximum number of entries to remove, or 0 for no limit. */
  limit = 0;
  hasLimit = false;
  /** Undefined if no policy was given, which means KEEPREF. */
  policy: ReferencePolicy | undefined;
  /**
   * Whether DELAY, AT, IDMP, IDMPAUTO or a policy was given. They need `queuesAndLocks`.
   */
  hasExtendedOption = false;
  /** XADD's NOMKSTREAM option. */
  noMkstream = false;
  /**
   * The argument indexes of the producer and of the idempotent ID. `producerAt` is 0 without IDMP
   * or IDMPAUTO, and then `iidAt` is meaningless. `iidAt` is 0 for IDMPAUTO.
   */
  producerAt = 0;
  iidAt = 0;
  /** The value of DELAY or AT, or -1 if neither was given. */
  delayMs = -1;
  isDelayAbsolute = false;
  readonly id: StreamId = new StreamId();
  /** The `IdForm` of XADD's ID argument. It is `invalid` for `*`. */
  idForm: number = IdForm.invalid;

  /**
   * Parses the options from argument 2 on. For XADD, this includes the ID.
   *
   * @param context Selects the wording of errors for older Raft log entries (see
   *   error-texts.ts). It is required unless the reply is discarded.
   * @returns The index of the ID, or else the argument count. It is -1 after an error reply.
   */
  parse(args: Args, forAdd: boolean, reply: ReplyWriter, context?: CommandContext): number {
    this.#reset();
    let index = 2;
    for (; index < args.count; index++) {
      if (forAdd && args.is(index, "*")) break;
      const rest = args.count - 1 - index;
      if (rest > 0 && (args.is(index, "MAXLEN") || args.is(index, "MINID"))) {
        index = this.#parseStrategy(args, index, reply);
        if (index === -1) return -1;
      } else if (rest > 0 && args.is(index, "LIMIT")) {
        if (!this.#parseLimit(args, ++index, reply)) return -1;
      } else if (forAdd && args.is(index, "NOMKSTREAM")) {
        this.noMkstream = true;
      } else if (forAdd && rest > 0 && (args.is(index, "DELAY") || args.is(index, "AT"))) {
        if (!this.#parseTime(args, ++index, reply, context)) return -1;
      } else {
        const end = this.#parseExtendedOption(args, index, forAdd, reply);
        if (end === -1) return -1;
        if (end === 0) break;
        this.hasExtendedOption = true;
        index = end;
      }
    }
    if (index < args.count && !this.#parseIdArgument(args, index, forAdd, reply)) return -1;
    const error = this.#validate(forAdd);
    if (error === undefined) return index;
    reply.error(error);
    return -1;
  }

  /** Parses IDMP, IDMPAUTO or a policy. Returns its last index, 0 if absent, or -1 on an error. */
  #parseExtendedOption(args: Args, index: number, forAdd: boolean, reply: ReplyWriter): number {
    const rest = forAdd ? args.count - 1 - index : 0;
    if (rest > 0 && args.is(index, "IDMPAUTO")) return this.#parseProducer(args, index, 0, reply);
    if (rest > 1 && args.is(index, "IDMP"))
      return this.#parseProducer(args, index, index + 2, reply);
    if (this.policy !== undefined) return 0;
    this.policy = policyAt(args, index);
    return this.policy === undefined ? 0 : index;
  }

  #parseProducer(args: Args, index: number, iidAt: number, reply: ReplyWriter): number {
    if (this.producerAt !== 0) {
      reply.error(PRODUCER_TWICE);
      return -1;
    }
    this.producerAt = index + 1;
    this.iidAt = iidAt;
    const end = iidAt === 0 ? index + 1 : iidAt;
    if (args.length(index + 1) > 0 && args.length(end) > 0) return end;
    const empty = args.length(index + 1) === 0 ? "producer" : "idempotent";
    const option = iidAt === 0 ? "IDMPAUTO" : "IDMP";
    reply.error(`ERR syntax error, ${option} requires a non-empty ${empty} ID`);
    return -1;
  }

  #reset(): void {
    this.producerAt = 0;
    this.policy = undefined;
    this.hasExtendedOption = false;
    this.hasStrategy = false;
    this.maxLength = -1;
    this.isApproximate = false;
    this.limit = 0;
    this.hasLimit = false;
    this.noMkstream = false;
    this.delayMs = -1;
    this.isDelayAbsolute = false;
    this.idForm = IdForm.invalid;
  }

  /** Parses MAXLEN or MINID. Returns the index of its last argument, or -1 after an error reply. */
  #parseStrategy(args: Args, from: number, reply: ReplyWriter): number {
    if (this.hasStrategy) {
      reply.error(CLASHING);
      return -1;
    }
    let index = from + 1;
    this.isApproximate = index + 1 < args.count && args.is(index, "~");
    if (this.isApproximate || (index + 1 < args.count && args.is(index, "="))) index++;
    this.hasStrategy = true;
    if (args.is(from, "MINID")) return idArgument(args, index, this.minId, reply) ? index : -1;
    this.maxLength = integerArgument(args, index);
    if (this.maxLength >= 0) return index;
    reply.error(
      Number.isNaN(this.maxLength) ? NOT_AN_INTEGER : "ERR The MAXLEN argument must be >= 0.",
    );
    return -1;
  }

  #parseTime(args: Args, index: number, reply: ReplyWriter, context?: CommandContext): boolean {
    const isSecond = this.delayMs !== -1;
    this.hasExtendedOption = true;
    this.isDelayAbsolute = args.is(index - 1, "AT");
    this.delayMs = integerArgument(args, index);
    if (!isSecond && this.delayMs >= 0) return true;
    const badTime = context ? errorFor(context, BAD_TIME) : BAD_TIME;
    reply.error(isSecond ? TWO_TIMES : Number.isNaN(this.delayMs) ? NOT_AN_INTEGER : badTime);
    return false;
  }

  #parseLimit(args: Args, index: number, reply: ReplyWriter): boolean {
    this.limit = integerArgument(args, index);
    this.hasLimit = true;
    if (this.limit >= 0) return true;
    reply.error(Number.isNaN(this.limit) ? NOT_AN_INTEGER : "ERR The LIMIT argument must be >= 0.");
    return false;
  }

  /** Parses the first argument that is not an option, which only XADD allows as its ID. */
  #parseIdArgument(args: Args, index: number, forAdd: boolean, reply: ReplyWriter): boolean {
    if (!forAdd) {
      reply.error(SYNTAX_ERROR);
      return false;
    }
    if (args.is(index, "*")) return true;
    const { bytes } = args;
    this.idForm = parseId(bytes, args.offset(index), args.length(index), XADD_ID, this.id);
    if (this.idForm !== IdForm.invalid) return true;
    reply.error(INVALID_ID);
    return false;
  }

  #validate(forAdd: boolean): string | undefined {
    const hasOwnId = this.idForm !== IdForm.invalid && this.delayMs === -1;
    if (this.producerAt !== 0 && hasOwnId) return PRODUCER_WITH_ID;
    if (this.limit > 0 && !this.hasStrategy) return LIMIT_ALONE;
    if (!forAdd && !this.hasStrategy) return NO_STRATEGY;
    if (this.hasLimit && !this.isApproximate) return LIMIT_EXACT;
    if (this.isApproximate && !this.hasLimit) this.limit = LIMIT_DEFAULT;
    return undefined;
  }
}

const id = new StreamId();
const NO_IDS = new IdList();

/**
 * Removes entries from the start of the stream in argument 1, and returns their count. Unlike in
 * Redis, an approximate trim is exact up to its LIMIT.
 *
 * @param references The group references of that stream.
 */
export function trim(
  context: CommandContext,
  args: Args,
  stream: StreamCursor,
  references: GroupReferences,
  options: TrimOptions,
): number {
  const { policy = "KEEPREF" } = options;
  const limit = options.limit === 0 ? Infinity : options.limit;
  if (policy !== "KEEPREF") references.load(context);
  const checksGroups = policy !== "KEEPREF" && references.groupCount > 0;
  const { gaps } = lastWrite;
  gaps.clear();
  let [removed, kept] = [0, 0];
  for (let more = stream.first(); more && removed < limit && isBeyond(stream, options);) {
    if (!checksGroups && removed === SINGLY_MAX) {
      removed += removeTogether(stream, options, limit - removed);
      break;
    }
    if (checksGroups) {
      stream.readId(id);
      if (policy === "ACKED" && references.isUndelivered(id)) break;
      if (policy === "DELREF") references.remove(id);
      const stays = policy === "ACKED" && references.has(id);
      expectWork(context, (removed + kept) * references.groupCount);
      stream.seek(id);
      if (stays) {
        kept++;
        more = stream.value.next();
        continue;
      }
      if (kept > 0 && context.recorder) gaps.push(id);
    }
    stream.removeEntry();
    removed++;
    more = !stream.value.isAtEnd;
  }
  if (removed > 0) stream.storeMetadata();
  if (checksGroups) context.recorder?.onEntriesDeleted(args, NO_IDS, references.acknowledged());
  return removed;
}

/** Removes the entries beyond the threshold without reading them, and returns their count. */
function removeTogether(
  stream: StreamCursor,
  { maxLength, minId }: TrimOptions,
  limit: number,
): number {
  const { value } = stream;
  const first = value.count - stream.length;
  const beyond =
    maxLength >= 0 ? stream.length - maxLength : stream.key.entry(minId).rank(value) - first;
  const count = Math.min(beyond, limit);
  value.removeRange(first, count);
  stream.length -= count;
  return count;
}

/** Whether the current entry is beyond the MAXLEN or MINID threshold. */
function isBeyond(stream: StreamCursor, { maxLength, minId }: TrimOptions): boolean {
  if (maxLength >= 0) return stream.length > maxLength;
  stream.readId(id);
  return id.compare(minId) < 0;
}
