// Whether a command may run: known, of the right shape, allowed to this client, at this node, now.
import { unknownSubcommand, wrongArity } from "../../commands/errors.ts";
import type { Args } from "../../resp/args.ts";
import type { CommandEntry } from "./command-entry.ts";
import { redirectionOf } from "./redirection.ts";
import type { Session } from "./session.ts";
import type { Backend } from "./backend.ts";
import type { RespServer } from "./resp-server.ts";

/**
 * Finds the command that `args` name, and answers it when it may not run.
 *
 * @returns The command; null when it was refused; undefined when it must be seen again later.
 */
export function admit(session: Session, args: Args): CommandEntry | null | undefined {
  const { server, state } = session;
  const named = server.commands.lookup(args.bytes, args.offsets[0]!, args.lengths[0]!);
  if (named === undefined) {
    server.failUnknown(session, args);
    return null;
  }
  const entry = named.isContainer && args.count > 1 ? subcommandOf(session, named, args) : named;
  if (entry === null) return null;
  if (args.count < entry.argumentsMin || args.count > entry.argumentsMax) {
    entry.rejectedCalls++;
    if (entry.name === "exec") abortTransaction(session, wrongArity(entry.name));
    else refuse(session, wrongArity(entry.name));
    return null;
  }
  if (server.removal !== null && state.authenticated && needsCluster(entry)) {
    entry.rejectedCalls++;
    if (entry.name === "exec") abortTransaction(session, server.removal);
    else refuse(session, server.removal);
    return null;
  }
  if (!state.isUnlimited) {
    const refusal = server.access.refuse(session, entry, args);
    if (refusal !== null) {
      entry.rejectedCalls++;
      if (entry.name === "exec" && state.authenticated) abortTransaction(session, refusal);
      else refuse(session, refusal);
      return null;
    }
    if (state.tracking !== null) server.notifications.tracking.expect(state.tracking, entry, args);
  }
  if (server.pause.holdsWrites && server.pause.mustHold(session, entry, args)) return undefined;
  session.lastEntry = entry;
  if (server.tracer !== null) server.tracer.admitted(session, entry, args);
  if (entry.firstKey > 0 && server.redirectsNow) {
    const redirection = redirectionOf(session, entry, args);
    if (redirection !== null) {
      entry.rejectedCalls++;
      refuse(session, redirection);
      return null;
    }
  }
  if (server.monitors.isOn) server.monitors.expect(session);
  return entry;
}

function subcommandOf(session: Session, container: CommandEntry, args: Args): CommandEntry | null {
  const subcommand = session.server.findSubcommand(container, args);
  if (subcommand !== undefined) return subcommand;
  container.rejectedCalls++;
  refuse(session, unknownSubcommand(container.name, args));
  return null;
}

/** Answers with an error, which a transaction that is being queued does not get over. */
function refuse(session: Session, error: string): void {
  if (session.state.transaction !== null) session.state.transaction.failed = true;
  session.replyError(error);
}

/** An EXEC that is refused ends the transaction, as in Redis. */
export function abortTransaction(session: Session, error: string): void {
  session.state.transaction = null;
  session.state.watched = null;
  const why = error.replace(/^ERR /, "");
  session.replyError(`EXECABORT Transaction discarded because of: ${why}`);
}

/** Remembers the database's answers for the present batch of input. */
export class WriteRefusal {
  readonly #backend: Backend;
  /** Undefined until the first write of the batch asks. */
  #any: string | null | undefined = undefined;
  #growing: string | null | undefined = undefined;
  /** By commands of the batch that say how much they take. */
  #takenBytes = 0;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** A new batch of input begins. */
  reset(): void {
    this.#any = undefined;
    this.#growing = undefined;
    this.#takenBytes = 0;
  }

  /** The same as `of` for a command and what it brings, which may need more memory than it has. */
  ofCommand({ data, deniesOutOfMemory }: CommandEntry, args: Args): string | null {
    const refusal = this.of(deniesOutOfMemory);
    const bytesTaken = data?.bytesTaken;
    if (refusal !== null || bytesTaken === undefined) return refusal;
    // What came before it in this batch has not taken its memory yet.
    return this.#backend.writeRefusal(true, () => (this.#takenBytes += bytesTaken(args)));
  }

  /** Null, or the error that refuses a write now. */
  of(growsMemory: boolean): string | null {
    if (growsMemory) {
      if (this.#growing === undefined) this.#growing = this.#backend.writeRefusal(true);
      return this.#growing;
    }
    if (this.#any === undefined) this.#any = this.#backend.writeRefusal(false);
    return this.#any;
  }
}

/** Probes take a PONG for "it serves". */
const OTHERS: ReadonlySet<string> = new Set(["watch", "exec", "ping"]);

/** Whether a command is of no use without the cluster. */
export function needsCluster({ data, operation, channels, name }: CommandEntry): boolean {
  return data !== null || operation !== null || channels !== null || OTHERS.has(name);
}

/** @param error What commands are answered from now on; null: the node is a member. */
export function tellRemoval(server: RespServer, error: string | null): void {
  server.removal = error;
  if (error === null) return;
  server.waiting.unblockAll(error);
  // Not in the middle of applying an entry.
  server.scheduler.soon(() => {
    for (const session of [...server.sessions.values()]) {
      const { subscriber, tracking } = session.state;
      // They would take the silence for "nothing has happened".
      if (subscriber !== null || tracking !== null) session.destroy();
    }
  });
}
