// With `--workers` several nodes share one port, and are one server to its clients: what they ask
// each other for that. How a question gets to the others is not known here.
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import type { AccessLogEntry } from "../features/users/access-log.ts";
import type { InfoField } from "../info/section.ts";
import type { LatencyEvent } from "../features/latency/latency-monitor.ts";
import { deferReply } from "./late-replies.ts";
import type { Session } from "./session.ts";
import type { SlowEntry } from "../features/slow-log/feature.ts";

/** A command whose rights and words the worker that asks has checked. */
export interface WorkerQuestion {
  readonly kind: keyof WorkerAnswers;
  readonly words: readonly Uint8Array[];
}

/** What a worker answers, by the kind of question. */
export interface WorkerAnswers {
  /** The lines of CLIENT LIST. */
  readonly list: string;
  /** How many clients were closed. */
  readonly kill: number;
  /** How many clients wait no longer. */
  readonly unblock: number;
  /** By the names of sections. */
  readonly info: ReadonlyMap<string, readonly InfoField[]>;
  readonly resetStats: null;
  /** Its words are names and values of parameters, in turn. */
  readonly configure: null;
  /** The worker that asks is asked these two as well: all take them in the same order. */
  readonly pause: null;
  readonly unpause: null;
  /** Who answers has heard of the monitor: see {@link OtherWorkers.watch}. */
  readonly monitor: null;
  /** The newest first. */
  readonly slowEntries: readonly SlowEntry[];
  readonly slowLength: number;
  readonly slowReset: null;
  /** The newest first. */
  readonly refusals: readonly AccessLogEntry[];
  readonly refusalsReset: null;
  readonly latency: readonly LatencyEvent[];
  /** Names of the events that were forgotten. */
  readonly latencyReset: readonly string[];
}

/** What came of a question. A worker that does not run has no clients, and is in neither list. */
export interface Answered<Answer = unknown> {
  readonly answers: readonly Answer[];
  /** Numbers of the workers that did not answer in time. */
  readonly silent: readonly number[];
}

/** The other workers of a machine. */
export interface OtherWorkers {
  /** Calls back once, and never before it has returned. */
  ask(question: WorkerQuestion, onAnswered: (answered: Answered) => void): void;
  /**
   * Whether this worker wants the others' lines of MONITOR. They hear of it before any question
   * that is asked afterwards.
   */
  watch(isOn: boolean): void;
  /** Hands lines of MONITOR to the workers that want them. */
  show(lines: Uint8Array): void;
}

/**
 * Whether the workers are one server to a client. Cluster clients and tools that know the nodes ask
 * each one, and add up themselves.
 */
export function seesOneServer({ server, state }: Session): boolean {
  return server.workers !== null && state.onMainPort && !state.asksTopology;
}

/** Whether a command tells of all workers: in a transaction or a script nothing is waited for. */
export function meansAllWorkers(session: Session, reply: Reply): boolean {
  return seesOneServer(session) && reply === session.server.writer;
}

/** Asks the others, and answers the command that runs when they have. */
export function askWorkers<Kind extends keyof WorkerAnswers>(
  session: Session,
  kind: Kind,
  args: Args,
  write: (answered: Answered<WorkerAnswers[Kind]>, reply: Reply) => void,
): void {
  const words = Array.from({ length: args.count }, (_, at) => Uint8Array.from(args.look(at)));
  const answer = deferReply(session);
  session.server.workers!.ask({ kind, words }, (answered) => {
    answer((reply) => write(answered as Answered<WorkerAnswers[Kind]>, reply));
  });
}

/** The same for a command whose reply would be untrue without one of them: it is an error then. */
export function askEveryWorker<Kind extends keyof WorkerAnswers>(
  session: Session,
  kind: Kind,
  args: Args,
  write: (answers: readonly WorkerAnswers[Kind][], reply: Reply) => void,
): void {
  askWorkers(session, kind, args, ({ answers, silent }, reply) => {
    if (silent.length === 0) write(answers, reply);
    else reply.error(silenceError(silent));
  });
}

/** The error of a command that these workers have not answered. */
export function silenceError(silent: readonly number[]): string {
  const who = `worker ${silent.join(", ")} of this machine`;
  return `ERR ${who} does not answer: the command has run at the others alone`;
}

/** Writes a reply from the answers of the others; at once, from none, if they are not meant. */
export function withOtherWorkers<Kind extends keyof WorkerAnswers>(
  session: Session,
  kind: Kind,
  args: Args,
  reply: Reply,
  write: (answers: readonly WorkerAnswers[Kind][], reply: Reply) => void,
): void {
  if (meansAllWorkers(session, reply)) askEveryWorker(session, kind, args, write);
  else write([], reply);
}
