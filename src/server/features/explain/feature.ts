// KV.EXPLAIN runs a command and returns its reply together with its route through the cluster and
// the time spent in each stage.
import { slotOfKey } from "../../../base/slot.ts";
import { lastKeyIndex } from "../../../commands/table.ts";
import type { Connection } from "../../../platform/network.ts";
import {
  type BatchObserver,
  STAGES,
  type StageView,
} from "../../../replica/operations/stage-histograms.ts";
import type { Args } from "../../../resp/args.ts";
import { argsFrom } from "../../../resp/args-builder.ts";
import { encodeCommand } from "../../../resp/command-encoder.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { viewOf } from "../../../base/bytes.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { Feature } from "../../core/feature.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import { readContextOf, readModeOf } from "../../core/reads.ts";
import type { Session } from "../../core/session.ts";
import { echoed, family, writeMap } from "../../commands/family.ts";

const SESSION_CLOSED = Buffer.from("-ERR the session was closed before the command replied\r\n");
const NOT_EXPLAINED = "ERR KV.EXPLAIN supports only non-blocking data commands";

/**
 * Runs one command in a separate session with the caller's permissions, so that it takes exactly
 * the normal path. It acts as that session's connection, and captures the reply unchanged.
 */
class Explanation implements Connection, BatchObserver {
  readonly remote: string;
  readonly local = "explain";
  readonly bufferedBytes = 0;
  readonly #caller: Session;
  readonly #respond: (write: (reply: ReplyWriter) => void) => void;
  readonly #entry: CommandEntry;
  readonly #slot: number;
  readonly #shards: readonly number[];
  readonly #startedMs: number;
  #session: Session | null = null;
  /** A long stale read is submitted, although it runs on the local data. */
  isStale = false;
  #wasRejected = false;
  #wasSubmitted = false;
  #leader = 0;
  #stages: StageView | null = null;
  readonly #result: Buffer[] = [];

  /** @param shards The shards that own the command's keys. */
  constructor(caller: Session, entry: CommandEntry, slot: number, shards: readonly number[]) {
    this.#caller = caller;
    this.remote = caller.connection.remote;
    this.#entry = entry;
    this.#slot = slot;
    this.#shards = shards;
    this.#startedMs = caller.server.clock.monotonicMs();
    this.#respond = deferReply(caller);
  }

  run(command: Buffer): void {
    const { server, state, protocol, closed, isEnding } = this.#caller;
    // The caller's user may have been deleted by now, leaving the session with the default user.
    if (closed || isEnding || !state.authenticated) {
      this.#respond((reply) => reply.error("NOAUTH Authentication required."));
      return;
    }
    const session = server.accept(this);
    // `maxclients` is reached, and `accept` has written the error.
    if (session === null) return;
    this.#session = session;
    session.logIn(state.user);
    session.state.database = state.database;
    session.state.readConsistency = readModeOf(this.#caller);
    session.protocol = protocol;
    const { rejectedCalls } = this.#entry;
    session.onData(command, viewOf(command), command.length);
    this.#wasRejected = this.#entry.rejectedCalls > rejectedCalls;
    this.#wasSubmitted = session.openOperations > 0;
    if (this.#wasSubmitted) server.backend.observeNewest(this, session, session.order.last);
  }

  // ---- Connection

  write(bytes: Uint8Array): boolean {
    this.#collect(Buffer.from(bytes));
    return true;
  }

  writeNow(bytes: Uint8Array, length: number): number {
    this.#collect(Buffer.from(bytes.subarray(0, length)));
    return length;
  }

  pause(): void {}

  resume(): void {}

  end(): void {}

  destroy(): void {
    this.#collect(SESSION_CLOSED);
  }

  // ---- BatchObserver

  onForwarded(leader: number): void {
    this.#leader = leader;
  }

  onApplied(stages: StageView): void {
    this.#stages = stages;
  }

  /** Collects the reply. A long reply arrives in several pieces, all in the same call stack. */
  #collect(piece: Buffer): void {
    if (this.#result.push(piece) === 1) this.#caller.server.scheduler.soon(() => this.#finish());
  }

  #finish(): void {
    if ((this.#session?.openOperations ?? 0) > 0) {
      this.#caller.server.scheduler.after(1, () => this.#finish());
      return;
    }
    this.#session?.onClose();
    const { server } = this.#caller;
    const tookMs = server.clock.monotonicMs() - this.#startedMs;
    this.#respond((reply) => {
      writeMap(reply, {
        reply: () => reply.raw(Buffer.concat(this.#result)),
        route: () => this.#writeRoute(reply),
        usec: () => this.#writeTimes(reply, tookMs),
      });
    });
  }

  #writeRoute(reply: ReplyWriter): void {
    const { node } = this.#caller.server;
    const [shard] = this.#shards;
    const leader =
      this.#leader || (node.report.shards().find(({ number }) => number === shard)?.leader ?? 0);
    writeMap(reply, {
      node: node.identity.nodeId,
      slot: this.#slot,
      shard: shard ?? 0,
      leader,
      way: this.#routeKind(leader),
      index: this.#stages?.index ?? 0,
      term: this.#stages?.term ?? 0,
      ...(this.#shards.length > 1 && { shards: this.#shards }),
    });
  }

  /** Returns how the command reached the data, or "refused" if it did not. */
  #routeKind(leader: number): string {
    if (this.#wasRejected) return "refused";
    if (this.isStale && this.#leader === 0) return "stale";
    if (!this.#wasSubmitted) {
      return readModeOf(this.#caller).consistency === "stale" ? "stale" : "lease";
    }
    if (this.#shards.length > 1) return "shards";
    if (leader !== this.#caller.server.node.identity.nodeId) return "forwarded";
    return this.#entry.isLogged ? "log" : "quorum";
  }

  #writeTimes(reply: ReplyWriter, tookMs: number): void {
    const stageMs = this.#stages?.stageMs ?? [];
    reply.map(stageMs.length + 1);
    for (const [stage, ms] of stageMs.entries()) {
      reply.bulkText(STAGES[stage]!);
      reply.integer(Math.round(ms * 1000));
    }
    reply.bulkText("request");
    reply.integer(Math.round(tookMs * 1000));
  }
}

function explain(session: Session, args: Args, reply: ReplyWriter): void {
  const { server } = session;
  const words = Array.from({ length: args.count - 1 }, (_, at) =>
    Buffer.from(args.bytesAt(at + 1)),
  );
  const inner = argsFrom(args, 1);
  const entry = server.findCommand(inner);
  if (entry === undefined) reply.error(`ERR unknown command '${echoed(args, 1)}'`);
  else if (entry.data === null || entry.data.waits !== undefined) reply.error(NOT_EXPLAINED);
  else {
    const { keys } = entry.description;
    const hasKey = keys.first > 0 && keys.first <= lastKeyIndex(keys, words.length);
    const key = words[keys.first]!;
    const slot = hasKey ? slotOfKey(key) : -1;
    const shards = server.backend.shardsOf(entry.data, inner);
    const explanation = new Explanation(session, entry, slot, shards);
    if (entry.mayBeLong && readModeOf(session).consistency === "stale")
      explanation.isStale = readContextOf(session, entry.data, inner) !== null;
    // Defer it, because all sessions share the parser, the arguments and the reply buffer.
    server.scheduler.soon(() => explanation.run(encodeCommand(words)));
  }
}

const commands = family("server", [
  {
    name: "kv.explain",
    flags: ["noscript", "no_multi"],
    barrier: true,
    // The arguments may be those of AUTH. The inner command has its own slow log entry.
    hidesArguments: true,
    summary:
      "Runs a command and returns its reply, its route through the cluster and the time spent " +
      "in each stage.",
    syntax: "command [arg ...]",
    complexity: "Depends on the command",
    since: "0.1.0",
    run: explain,
  },
]);

export const explainFeature: Feature = { commands };
