// Runs the commands of POST /v1/batch in order, each with its own result. The commands are
// pipelined, so that writes share disk syncs.
import { limits } from "../base/limits/limits.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import type { ReadConsistency } from "../replica/reads/read-consistency.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import {
  callTraced,
  inDedicatedSession,
  commandKindOf,
  isScript,
  runCommand,
  type HttpCommand,
} from "./run-command.ts";

/**
 * Runs commands and resolves with one reply each. A command that could not run gets an error reply.
 */
export async function runBatch(
  call: HttpCall,
  database: number,
  commands: readonly HttpCommand[],
  freshness: ReadConsistency,
): Promise<readonly ReplyValue[]> {
  const replies: ReplyValue[] = [];
  let bytes = 0;
  let longest = 1;
  // Start with one command and then double the pipeline, because the size of the results is unknown
  // until the first ones arrive.
  let pipelineLength = 1;
  while (replies.length < commands.length) {
    const bytesLeft = limits.httpBatchResultBytesMax - bytes;
    if (bytesLeft < 0) {
      replies.push(
        errorOf(
          new Problem(
            "TOO_LARGE",
            "the command was not run because the batch's results exceed the size limit. Send it " +
              "in another batch",
          ),
        ),
      );
      continue;
    }
    const countMax = Math.min(
      pipelineLength,
      limits.httpPipelineCommandsMax,
      Math.ceil(bytesLeft / longest),
    );
    const next = pipelineAt(call, commands, replies.length, Math.max(1, countMax));
    const found =
      next.length === 1
        ? [await outcomeOf(() => runCommand(call, database, next[0]!, freshness))]
        : await runPipeline(call, database, next, freshness);
    for (const reply of found) {
      const size = sizeOf(reply);
      bytes += size;
      longest = Math.max(longest, size);
      replies.push(reply);
    }
    pipelineLength = 2 * next.length;
  }
  return replies;
}

/**
 * Returns the next commands that can be sent without waiting for each other's replies. A command
 * that is not a script or a plain read or write is returned alone.
 */
function pipelineAt(
  call: HttpCall,
  commands: readonly HttpCommand[],
  from: number,
  countMax: number,
): readonly HttpCommand[] {
  const rest = commands.slice(from, from + countMax);
  const end = rest.findIndex((args) => {
    const kind = kindOrNull(call, args);
    return kind === null || (kind === "other" && !isScript(args));
  });
  return end < 0 ? rest : rest.slice(0, Math.max(1, end));
}

/** Like {@link commandKindOf}, but returns null for a command that is not supported over HTTP. */
export function kindOrNull(
  call: HttpCall,
  args: HttpCommand,
): ReturnType<typeof commandKindOf> | null {
  try {
    return commandKindOf(call, args);
  } catch (error) {
    if (Problem.of(error) === null) throw error;
    return null;
  }
}

async function runPipeline(
  call: HttpCall,
  database: number,
  commands: readonly HttpCommand[],
  freshness: ReadConsistency,
): Promise<readonly ReplyValue[]> {
  const replies = await outcomeOf(() =>
    inDedicatedSession(
      call,
      database,
      async (client) => {
        // If the results are unexpectedly large, report an infinite output backlog, so that the
        // server ends the session before they exhaust memory.
        const isFull = (): boolean => client.receivedBytes > 2 * limits.httpBatchResultBytesMax;
        client.unreadBytes = () => (isFull() ? Infinity : 0);
        return Promise.all(commands.map((args) => outcomeOf(() => callTraced(call, client, args))));
      },
      freshness,
    ),
  );
  return Array.isArray(replies) ? replies : commands.map(() => replies);
}

/** Resolves with the result of `run`, or with an error reply if it throws an expected error. */
async function outcomeOf<T>(run: () => Promise<T>): Promise<T | ReplyValue> {
  try {
    return await run();
  } catch (error) {
    const problem = Problem.of(error);
    if (problem === null) throw error;
    return errorOf(problem);
  }
}

/** Converts a problem to the error reply of one command. */
export function errorOf({ code, message }: Problem): ReplyValue {
  return { kind: "error", text: `${code} ${message}` };
}

/** Estimates the size of a reply in bytes. */
function sizeOf(reply: ReplyValue): number {
  if ("items" in reply) return reply.items.reduce((sum, item) => sum + sizeOf(item), 16);
  return "bytes" in reply ? reply.bytes.length + 16 : 16;
}
