// Shared code for commands that pop from the first non-empty key of several, and may block: BLPOP,
// BZPOPMIN, LMPOP, ZMPOP and their variants.
import type { Args } from "../resp/args.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { firstExistingKey, integerArgument } from "./arguments.ts";
import { parseTimeout, timeoutMsOf } from "./blocking-timeout.ts";
import type { CommandContext, DataCommand, BlockingSpec } from "./command.ts";
import { BAD_COUNT, BAD_KEY_COUNT, SYNTAX_ERROR } from "./errors.ts";
import type { RowEvent } from "./events.ts";

/** Argument indexes: the timeout of the blocking variant, and `numkeys` of both variants. */
const TIMEOUT_AT = 1;
const COUNT_AT = 1;
const BLOCKING_COUNT_AT = 2;

/** The blocking behavior of commands with the syntax `key [key ...] timeout`. */
export const keysAndTimeoutWaits: BlockingSpec = {
  timeoutMs: (args) => timeoutMsOf(args, args.count - 1),
  keys: (args) => ({ first: 1, last: args.count - 2 }),
  isReady: (context, args) =>
    typeof parseTimeout(args, args.count - 1, context.nowMs) === "string" ||
    firstExistingKey(context, args, 1, args.count - 2) !== 0,
  replyEmpty: (reply) => reply.nilArray(),
};

/**
 * Builds the non-blocking `apply` of a `key [key ...] timeout` command. It validates the timeout,
 * then pops from the first key that exists, or replies as after a timeout.
 *
 * @param pop Pops from the value of the key in argument `index`, and replies.
 */
export function popFromFirst(
  pop: (context: CommandContext, args: Args, index: number, reply: ReplyWriter) => void,
): DataCommand["apply"] {
  return (context, args, reply) => {
    const timeoutMs = parseTimeout(args, args.count - 1, context.nowMs);
    if (typeof timeoutMs === "string") {
      reply.error(timeoutMs);
      return;
    }
    const index = firstExistingKey(context, args, 1, args.count - 2);
    if (index === 0) return reply.nilArray();
    pop(context, args, index, reply);
    context.events?.modified(index);
  };
}

/** The parsed arguments of LMPOP or ZMPOP. They are valid only during one call. */
export interface MultiPopRequest {
  firstKey: number;
  lastKey: number;
  /** Whether to pop from the second of the two ends (RIGHT or MAX). */
  isSecond: boolean;
  count: number;
}

/** Pops the requested elements from the value of the key in argument `index`, and replies. */
export type MultiPopHandler = (
  context: CommandContext,
  args: Args,
  index: number,
  request: MultiPopRequest,
  reply: ReplyWriter,
) => void;

type CommandFields<Keys extends keyof DataCommand> = Required<Pick<DataCommand, Keys>> & {
  readonly events: RowEvent;
};

/**
 * Builds the parts of the plain and the blocking command that follow from their syntax, `[timeout]
 * numkeys key [key ...] FIRST|SECOND [COUNT count]`.
 *
 * @param ends The keywords for the two ends, in uppercase.
 */
export function multiPopVariants(
  ends: readonly [string, string],
  event: { readonly class: "l" | "z"; readonly names: readonly [string, string] },
  pop: MultiPopHandler,
): {
  readonly plain: CommandFields<"flags" | "apply">;
  readonly blocking: CommandFields<"flags" | "apply" | "waits">;
} {
  const request: MultiPopRequest = { firstKey: 0, lastKey: 0, isSecond: false, count: 1 };
  const parse = (args: Args, countAt: number): string | undefined =>
    parseRequest(request, ends, args, countAt);
  const errorOfBlocking = (context: CommandContext, args: Args): string | undefined => {
    const error = parse(args, BLOCKING_COUNT_AT);
    if (error !== undefined) return error;
    const timeoutMs = parseTimeout(args, TIMEOUT_AT, context.nowMs);
    return typeof timeoutMs === "string" ? timeoutMs : undefined;
  };
  const run = (
    context: CommandContext,
    args: Args,
    reply: ReplyWriter,
    error: string | undefined,
  ): void => {
    if (error !== undefined) {
      reply.error(error);
      return;
    }
    const index = firstExistingKey(context, args, request.firstKey, request.lastKey);
    if (index === 0) return reply.nilArray();
    pop(context, args, index, request, reply);
    context.events?.modified(index);
  };
  const eventsOf = (countAt: number): RowEvent => ({
    class: event.class,
    name: (args) =>
      event.names[args.is(countAt + integerArgument(args, countAt) + 1, ends[0]) ? 0 : 1],
    keys: "all",
  });
  return {
    plain: {
      events: eventsOf(COUNT_AT),
      flags: ["write", "movablekeys"],
      apply: (context, args, reply) => run(context, args, reply, parse(args, COUNT_AT)),
    },
    blocking: {
      events: eventsOf(BLOCKING_COUNT_AT),
      flags: ["write", "blocking", "movablekeys"],
      apply: (context, args, reply) => run(context, args, reply, errorOfBlocking(context, args)),
      waits: {
        timeoutMs: (args) =>
          parse(args, BLOCKING_COUNT_AT) === undefined ? timeoutMsOf(args, TIMEOUT_AT) : -1,
        keys: (args) => {
          parse(args, BLOCKING_COUNT_AT);
          return { first: request.firstKey, last: request.lastKey };
        },
        isReady: (context, args) =>
          errorOfBlocking(context, args) !== undefined ||
          firstExistingKey(context, args, request.firstKey, request.lastKey) !== 0,
        replyEmpty: (reply) => reply.nilArray(),
      },
    },
  };
}

/**
 * Parses the arguments from `numkeys` on into `request`. Returns an error message, or undefined on
 * success.
 */
function parseRequest(
  request: MultiPopRequest,
  [firstEnd, secondEnd]: readonly [string, string],
  args: Args,
  countAt: number,
): string | undefined {
  const keyCount = integerArgument(args, countAt);
  if (!(keyCount > 0)) return BAD_KEY_COUNT;
  const endAt = countAt + keyCount + 1;
  if (endAt >= args.count) return SYNTAX_ERROR;
  request.isSecond = args.is(endAt, secondEnd);
  if (!request.isSecond && !args.is(endAt, firstEnd)) return SYNTAX_ERROR;
  request.firstKey = countAt + 1;
  request.lastKey = endAt - 1;
  request.count = 1;
  if (args.count === endAt + 1) return undefined;
  if (!args.is(endAt + 1, "COUNT") || args.count === endAt + 2) return SYNTAX_ERROR;
  request.count = integerArgument(args, endAt + 2);
  if (!(request.count > 0)) return BAD_COUNT;
  return args.count === endAt + 3 ? undefined : SYNTAX_ERROR;
}
