// PUT of a string: the answer says whether the key is new, and SET does not tell.
import type { Freshness } from "../../server/core/session-state.ts";
import { textOf } from "../json-values.ts";
import { accepted, Problem } from "../problem.ts";
import type { Call } from "../route.ts";
import { runWrite, type Words } from "../run-command.ts";
import { runWrites, tokenOf, TRIES_MAX } from "./key-request.ts";

/**
 * Runs a SET without conditions of its own; resolves with whether there was no such key.
 *
 * @throws Problem
 */
export async function putString(
  call: Call,
  database: number,
  key: Buffer,
  set: Words,
): Promise<boolean> {
  const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = call.request.headers;
  const hasToken = tokenOf(call) !== undefined;
  if (ifMatch === undefined && ifNoneMatch === undefined) {
    if (!hasToken) return putAlone(call, database, key, set);
    if (!mayGroup(call)) {
      // One command is all he may send, and it must be the same when it is sent again.
      await runWrites(call, database, key, [set]);
      return false;
    }
  }
  // An empty value, which nobody sees, finds no room where there is a key.
  const [made] = await runWrites(call, database, key, [["SET", key, "", "NX"], set]);
  return made !== undefined && made.kind !== "nil";
}

/** As one command, which needs no right but that to SET, and writes the value once. */
async function putAlone(call: Call, database: number, key: Buffer, set: Words): Promise<boolean> {
  let isThere = await seemsThere(call, database, key);
  for (let tried = 0; tried < TRIES_MAX; tried++) {
    const reply = accepted(await runWrite(call, database, [...set, isThere ? "XX" : "NX"]));
    if (reply.kind !== "nil") return !isThere;
    isThere = !isThere;
  }
  throw new Problem("TRYAGAIN", "others make and delete this key all the time");
}

const AS_HERE: Freshness = { consistency: "stale", ageMsMax: Infinity };

/** What this node has, perhaps behind: a wrong guess costs one more try. */
async function seemsThere(call: Call, database: number, key: Buffer): Promise<boolean> {
  const { clients } = call.context;
  const words = ["EXISTS", key];
  // Not tried without the right to it: the refusal would be in the log of denials.
  if (clients.refusalOf(call.user, words) !== null) return true;
  const reply = await clients.reader(call.user, database, AS_HERE).call(...words);
  return reply.kind === "error" || textOf(reply) === "1";
}

function mayGroup({ context, user }: Call): boolean {
  return [["MULTI"], ["EXEC"]].every((words) => context.clients.refusalOf(user, words) === null);
}
