// CLIENT PAUSE suspends all sessions, or only those that send writes, until a timeout or CLIENT
// UNPAUSE.
import { SYNTAX_ERROR } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { Timer } from "../../../platform/clock.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { subcommands } from "../../commands/family.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { WorkerTask, ClientListFields, Feature, FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import {
  queryAllWorkersOrFail,
  appliesToAllWorkers,
  pauseOf,
  seesOneServer,
} from "../../core/workers.ts";
import type { WorkerUpdate } from "../../core/worker-protocol.ts";

/** The longest delay that timers support. */
const PAUSE_MS_MAX = 2 ** 31 - 1;

/**
 * The pause state of one server: none, writes only, or all commands. A second pause can only make
 * it longer or stricter.
 */
export class ClientPause implements FeaturePart {
  holdsWrites = false;
  #holdsAll = false;
  #endsAtMs = 0;
  #timer: Timer | null = null;
  readonly #held = new Set<Session>();
  readonly #server: RespServer;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** The number of paused clients. */
  get blockedCount(): number {
    return this.#held.size;
  }

  describe(session: Session): ClientListFields {
    return { flags: this.#held.has(session) ? "b" : "" };
  }

  /** Starts a pause, or makes the current one stricter or longer. */
  begin(writesOnly: boolean, timeoutMs: number): void {
    const delayMs = Math.min(timeoutMs, PAUSE_MS_MAX);
    const endsAtMs = this.#server.clock.monotonicMs() + delayMs;
    if (writesOnly) this.#holdWrites(true);
    else {
      this.#holdsAll = true;
      for (const session of this.#server.sessions.values()) this.#hold(session);
    }
    if (this.#timer !== null && endsAtMs <= this.#endsAtMs) return;
    this.#timer?.cancel();
    this.#endsAtMs = endsAtMs;
    this.#timer = this.#server.scheduler.after(delayMs, () => {
      this.end();
      this.#server.replies.flush();
    });
  }

  /** Ends the pause. The paused sessions resume at the next flush. */
  end(): void {
    this.#timer?.cancel();
    this.#timer = null;
    this.#holdWrites(false);
    this.#holdsAll = false;
    for (const session of this.#held) session.release();
    this.#held.clear();
  }

  #holdWrites(isOn: boolean): void {
    this.holdsWrites = isOn;
    this.#server.parts.setEnabled(this, isOn);
  }

  /** Pauses a session that sends a write. */
  admit(session: Session, entry: CommandEntry, args: Args): boolean {
    const writes = entry.isWrite || (entry.name === "exec" && session.state.transaction?.writes);
    if (writes !== true || onlyReads(session, entry, args)) return true;
    this.#hold(session);
    return false;
  }

  onAccepted(session: Session): void {
    if (this.#holdsAll) this.#hold(session);
  }

  onWorkerUpdate(update: WorkerUpdate): void {
    if (update.kind !== "joined" || update.pause === null) return;
    this.begin(update.pause.writesOnly, update.pause.timeoutMs);
  }

  onClosed(session: Session): void {
    this.#held.delete(session);
  }

  #hold(session: Session): void {
    this.#held.add(session);
    // Keep reading the socket, so that the commands of a client that disconnects are dropped.
    session.holds.hold(true);
  }
}

/**
 * Whether the command is a read-only script, or a script call that is rejected and has no effect.
 */
function onlyReads(session: Session, { index }: CommandEntry, args: Args): boolean {
  const converted = session.server.sessionCommands[index]?.operation?.(session, args);
  return typeof converted === "string" || converted?.isReadOnly === true;
}

/**
 * With `--workers`, the requesting worker process also receives the pause and unpause tasks, so
 * that all workers apply them in the same order.
 */
const pauseTask: WorkerTask<void> = {
  kind: "pause",
  run: (server, args) => {
    const { writesOnly, timeoutMs } = pauseOf(args);
    server.get(ClientPause).begin(writesOnly, timeoutMs);
  },
};
const unpauseTask: WorkerTask<void> = {
  kind: "unpause",
  run: (server) => {
    server.get(ClientPause).end();
    // The paused sessions resume at the next flush, and no client input triggers one here.
    server.replies.scheduleFlush();
  },
};

function pause(session: Session, args: Args, reply: ReplyWriter): void {
  const { writesOnly, timeoutMs } = pauseOf(args);
  if (args.count > 4) reply.error(SYNTAX_ERROR);
  else if (args.count === 4 && !writesOnly && !args.is(3, "ALL")) {
    reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  } else if (Number.isNaN(timeoutMs)) {
    reply.error("ERR timeout is not an integer or out of range");
  } else if (timeoutMs < 0) reply.error("ERR timeout is negative");
  else if (appliesToAllWorkers(session, reply)) {
    queryAllWorkersOrFail(session, pauseTask, args, (_results, late) => late.ok());
  } else {
    pauseTask.run(session.server, args);
    reply.ok();
  }
}

function unpause(session: Session, args: Args, reply: ReplyWriter): void {
  const { server } = session;
  if (appliesToAllWorkers(session, reply)) {
    queryAllWorkersOrFail(session, unpauseTask, args, (_results, late) => late.ok());
    return;
  }
  server.get(ClientPause).end();
  // A transaction cannot wait for the other workers, but must not leave them paused. A worker that
  // is stalled ends its pause when it recovers.
  if (seesOneServer(session)) server.workers!.request({ kind: "unpause", words: [] }, () => {});
  reply.ok();
}

export const pauseFeature: Feature = {
  parts: [ClientPause],
  services: { pause: ClientPause },
  commandsAfter: {
    "client|no-touch": subcommands("client", "connection", [
      {
        name: "pause",
        flags: ["admin", "noscript", "loading", "stale", "no_multi"],
        summary:
          "Suspends all client commands, or only writes, for the given number of milliseconds.",
        syntax: "timeout:integer [WRITE|ALL]",
        since: "3.0.0",
        run: pause,
      },
    ]),
    "client|setname": subcommands("client", "connection", [
      {
        name: "unpause",
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Resumes the clients that CLIENT PAUSE suspended.",
        complexity: "O(N) where N is the number of paused connections",
        since: "6.2.0",
        run: unpause,
      },
    ]),
  },
  tasks: [pauseTask, unpauseTask],
};
