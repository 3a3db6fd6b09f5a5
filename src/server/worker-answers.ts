// What a worker does for a command that a client gave to another worker of its machine.
import type { Args } from "../resp/args.ts";
import { argsOf } from "../resp/argument-words.ts";
import { refusalsHere } from "./features/users/feature.ts";
import { killForWorker, listForWorker, pauseHere, unblockHere } from "./commands/client.ts";
import { setForWorker } from "./commands/config.ts";
import { forgetEventsHere } from "./features/latency/feature.ts";
import { slowEntriesHere } from "./features/slow-log/feature.ts";
import { countsForWorker } from "./info/info.ts";
import type { RespServer } from "./core/resp-server.ts";
import type { WorkerAnswers, WorkerQuestion } from "./core/workers.ts";

type Part<Answer> = (server: RespServer, args: Args) => Answer;

/** A part of which there is nothing to tell but that it is done. */
function done(act: Part<void>): Part<null> {
  return (server, args) => {
    act(server, args);
    return null;
  };
}

const PARTS: { readonly [Kind in keyof WorkerAnswers]: Part<WorkerAnswers[Kind]> } = {
  list: listForWorker,
  kill: killForWorker,
  unblock: unblockHere,
  info: countsForWorker,
  resetStats: done((server) => server.resetStats()),
  configure: done(setForWorker),
  pause: done(pauseHere),
  unpause: done(({ pause, replies }) => {
    pause.end();
    // No burst of a client ends here, behind which those who were held would go on.
    replies.wantFlush();
  }),
  monitor: () => null,
  slowEntries: slowEntriesHere,
  slowLength: ({ slowLog }) => slowLog.entries.length,
  slowReset: done(({ slowLog }) => slowLog.clear()),
  refusals: refusalsHere,
  refusalsReset: done(({ access }) => access.log.clear()),
  latency: ({ latency }) => latency.events(),
  latencyReset: forgetEventsHere,
};

export function answerWorker(
  server: RespServer,
  { kind, words }: WorkerQuestion,
): WorkerAnswers[keyof WorkerAnswers] {
  return PARTS[kind](server, argsOf(words));
}
