// Runs a request that writes in several steps. Statuses 403 and 503 mean that nothing was executed,
// so a rejection after an earlier step has written is reported as UNCERTAIN.
import { errorCodeOf, NOT_APPLIED_CODES } from "../resp/error-replies.ts";
import type { LocalClient } from "../server/local-client.ts";
import { Problem } from "./problem.ts";
import type { HttpCall } from "./route.ts";
import { inDedicatedSession } from "./run-command.ts";

/** Sends the commands of one step. */
export type StepClient = Pick<LocalClient, "callAll">;

export async function runSteps<T>(
  call: HttpCall,
  database: number,
  run: (client: StepClient) => Promise<T>,
): Promise<T> {
  const table = call.context.server.commands;
  let writes = 0;
  const counting = (client: LocalClient): StepClient => ({
    callAll: async (commands) => {
      const replies = await client.callAll(commands);
      for (const [at, reply] of replies.entries()) {
        const code = reply.kind === "error" ? errorCodeOf(reply.text) : "";
        if (code === "NOPERM" || NOT_APPLIED_CODES.has(code)) continue;
        const name = String(commands[at]![0]).toLowerCase();
        // These commands found no key, as is usual for the markers of a bulk operation.
        if (/^(unlink|pexpire)$/.test(name) && "text" in reply && reply.text === "0") continue;
        if (table.byName(name)?.isWrite === true) writes++;
      }
      return replies;
    },
  });
  try {
    return await inDedicatedSession(call, database, (client) => run(counting(client)));
  } catch (error) {
    const problem = Problem.of(error);
    if (writes === 0 || (problem?.status !== 403 && problem?.status !== 503)) throw error;
    const cause = `${problem.code} ${problem.message}`;
    throw new Problem("UNCERTAIN", `the request may be partly applied. A step failed: ${cause}`);
  }
}
