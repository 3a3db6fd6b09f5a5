// Runs the commands of POST /v1/batch in order, each with its own result. The commands are
// pipelined, so that writes share disk syncs.
import { limits } from "../base/limits/limits.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import { SharedBulk } from "../resp/shared-bulk.ts";
import type { LocalClient } from "../server/local-client.ts";
import type { ReadConsistency } from "../replica/reads/read-consistency.ts";
import { encodedOutcome } from "./json-responses.ts";
import { ESCAPE_BYTES, tooLongForJson } from "./json-values.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import {
  inDedicatedSession,
  commandKindOf,
  isScript,
  oversizeOf,
  runCommand,
  traceCommandOf,
  type CommandKind,
  type HttpCommand,
} from "./run-command.ts";

const REPLY_OPTION = /^(?:get|store(?:dist)?)$/i;
const NOT_RUN: ReplyValue = {
  kind: "error",
  text:
    "TOO_LARGE the command was not run because the batch's results exceed the size limit. Send " +
    "it in another batch",
};

/**
 * Runs commands and resolves with one reply each. A command that could not run gets an error reply.
 */
export async function runBatch(
  call: HttpCall,
  database: number,
  commands: readonly HttpCommand[],
  freshness: ReadConsistency,
): Promise<readonly ReplyValue[]> {
  const kinds = commands.map((args) => kindOrNull(call, args));
  if (kinds.every((kind) => kind === "read")) call.context.unsent.markReadOnly(call.request);
  const replies: ReplyValue[] = [];
  let bytes = 0;
  let longest = 1;
  /** The forms of the writes that have replied with a status or a number. */
  const brief = new Set<string>();
  /** Adds replies, and returns the next commands that can be sent together. */
  const advance = (found: readonly ReplyValue[]): readonly HttpCommand[] => {
    const isLast = replies.length + found.length === commands.length;
    for (let reply of found) {
      let size = sizeOf(reply);
      // A reply that is too long as JSON must fail alone, as it does if a read writes it directly.
      if (size * ESCAPE_BYTES > limits.httpJsonBytesMax) {
        const isRead = kinds[replies.length] === "read";
        reply = encodedOutcome(call.format!, reply) ?? errorOf(tooLongForJson(isRead));
        size = sizeOf(reply);
      }
      bytes += size;
      longest = Math.max(longest, size);
      const isBrief = reply.kind === "simple" || reply.kind === "integer";
      if (isBrief && !isLast && kinds[replies.length] === "write")
        brief.add(formOf(commands[replies.length]!));
      replies.push(reply);
    }
    const bytesLeft = limits.httpBatchResultBytesMax - bytes;
    if (bytesLeft < 0) return [];
    // Start with one command and then double the pipeline, because the size of the results is
    // unknown until the first ones arrive. Brief writes do not count, as each pipeline syncs.
    let unknownLeft = Math.max(1, Math.min(2 * found.length, Math.ceil(bytesLeft / longest)));
    const rest = commands.slice(replies.length, replies.length + limits.httpPipelineCommandsMax);
    const end = rest.findIndex((args, at) => {
      const kind = kinds[replies.length + at]!;
      const isKnown = kind === "write" && brief.has(formOf(args));
      return (!isKnown && unknownLeft-- === 0) || !isPipelined(call, args, kind);
    });
    return end < 0 ? rest : rest.slice(0, Math.max(1, end));
  };
  let next = advance([]);
  const runPipelines = async (client: LocalClient): Promise<void> => {
    do next = advance(await runPipeline(call, client, next));
    while (next.length > 1 && client.open);
  };
  while (next.length > 0) {
    try {
      if (next.length > 1) await inDedicatedSession(call, database, runPipelines, freshness);
      else next = advance([await runCommand(call, database, next[0]!, freshness)]);
    } catch (error) {
      next = advance(next.map(() => failureOf(error)));
    }
  }
  while (replies.length < commands.length) replies.push(NOT_RUN);
  return replies;
}

/** Describes what decides the type of a write's reply: its command, and `GET` or `STORE`. */
function formOf(args: HttpCommand): string {
  let form = `${args.length} ${String(args[0])}`;
  if (args[0]!.length === 7 && /kv\.once$/i.test(form)) form += ` ${String(args[2])}`;
  for (const arg of args)
    if (arg.length <= 9 && REPLY_OPTION.test(String(arg))) form += ` ${String(arg)}`;
  return form;
}

/** Whether a command is a script or a plain read or write, and can be sent. */
function isPipelined(call: HttpCall, args: HttpCommand, kind: CommandKind | null): boolean {
  return kind !== null && (kind !== "other" || isScript(args)) && oversizeOf(call, args) === null;
}

/** Like {@link commandKindOf}, but returns null for a command that is not supported over HTTP. */
function kindOrNull(call: HttpCall, args: HttpCommand): CommandKind | null {
  try {
    return commandKindOf(call, args);
  } catch (error) {
    if (Problem.of(error) === null) throw error;
    return null;
  }
}

async function runPipeline(
  call: HttpCall,
  client: LocalClient,
  commands: readonly HttpCommand[],
): Promise<readonly ReplyValue[]> {
  // If the results are unexpectedly large, report an infinite output backlog, so that the server
  // ends the session before they exhaust memory.
  const bytesMax = client.receivedBytes + 2 * limits.httpBatchResultBytesMax;
  client.unreadBytes = () => (client.receivedBytes > bytesMax ? Infinity : 0);
  const trace = traceCommandOf(call);
  const sent = trace === null ? commands : commands.flatMap((args) => [trace, args]);
  const replies: ReplyValue[] = [];
  try {
    await client.callAll(sent, replies);
  } catch (error) {
    while (replies.length < sent.length) replies.push(failureOf(error));
  }
  return trace === null ? replies : replies.filter((_, at) => at % 2 === 1);
}

/** Converts an expected error to an error reply, and throws any other. */
function failureOf(error: unknown): ReplyValue {
  const problem = Problem.of(error);
  if (problem === null) throw error;
  return errorOf(problem);
}

/** Converts a problem to the error reply of one command. */
export function errorOf({ code, message }: Problem): ReplyValue {
  return { kind: "error", text: `${code} ${message}` };
}

/** Estimates the size of a reply in bytes. */
function sizeOf(reply: ReplyValue): number {
  if (reply instanceof SharedBulk) return reply.length + 16;
  if ("items" in reply) return reply.items.reduce((sum, item) => sum + sizeOf(item), 16);
  return "bytes" in reply ? reply.bytes.length + 16 : 16;
}
