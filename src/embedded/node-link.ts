// Connects the client library to a node in the same process. Simple data commands go directly to
// the server's `Backend`, as they would from a session but without RESP encoding. All other
// commands go through a `LocalClient`, an in-process session.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import {
  type Command,
  type DatabaseLink,
  type LinkSession,
  type LinkSubscription,
  RETRY_MS,
  type RetryPolicy,
} from "../client/link.ts";
import { textOfWord } from "../client/command-keys.ts";
import { type Message, ReceivedMessage } from "../client/message.ts";
import { type ChannelNames, errorFrom, type ReplyOrError, type Word } from "../resp/values.ts";
import { wrongArity } from "../commands/errors.ts";
import type { CommandContext, KeyRequirements } from "../commands/command.ts";
import { isValueCorruption } from "../storage/disk/value-log.ts";
import type { Clock, Scheduler, Timer } from "../platform/clock.ts";
import { keepAlive } from "../platform/system/process-hold.ts";
import type { ReplyTarget } from "../replica/reply-target.ts";
import { Args } from "../resp/args.ts";
import { longArgumentError } from "../resp/parser.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import type { Backend } from "../server/core/backend.ts";
import type { CommandEntry } from "../server/core/command-entry.ts";
import { subscribeLocally } from "../server/local-subscriber.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import { LocalSessions } from "./local-sessions.ts";
import { PendingCalls } from "./pending-calls.ts";
import { ValueReply } from "./value-reply.ts";
import { ArgumentBuffer } from "./argument-buffer.ts";
import type { Failure } from "../replica/outcome.ts";
import {
  type InvalidationHandler,
  startTracking,
  TrackedReads,
} from "../client/cache/tracked-reads.ts";

const DATABASE = 0;
const STALL_CHECK_MS = 1_000;
/** A command that can block can also refer to the change feed, which only a session serves. */
const namesFeed = (word: Word): boolean => textOfWord(word).startsWith("__changes@");

/**
 * The `DatabaseLink` to an embedded node. The cluster sees all direct calls as coming from one
 * session.
 */
export class NodeLink implements DatabaseLink, ReplyTarget {
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: DatabaseLink["random"];
  readonly keepAlive: DatabaseLink["keepAlive"] = keepAlive;
  readonly retryMs: number = RETRY_MS;
  readonly database: number = DATABASE;
  readonly protocol = 2;
  readonly isUnordered = true;
  readonly sessionId: number;
  readonly argumentBuffer: ArgumentBuffer = new ArgumentBuffer();
  readonly #server: RespServer;
  readonly #backend: Backend;
  readonly #direct = new Map<string, CommandEntry>();
  readonly #get: CommandEntry;
  readonly #valueBytesMax = limits.valueBytesMax;
  readonly #emptyArgs = new Args();
  readonly #reply = new ValueReply();
  readonly #calls = new PendingCalls();
  readonly #sessions: LocalSessions;
  readonly #closeNode: () => Promise<void>;
  /** The error for all further calls, once the database is closed or has failed. */
  #closedError: DbError | null = null;
  #closing: Promise<void> | null = null;
  readonly #pauses = new Set<() => void>();
  #isClosed = false;
  #stallTimer: Timer | null = null;

  constructor(
    server: RespServer,
    random: DatabaseLink["random"],
    sessionId: number,
    closeNode: () => Promise<void>,
  ) {
    this.random = random;
    this.#server = server;
    this.#backend = server.backend;
    this.scheduler = server.scheduler;
    this.clock = server.clock;
    this.#sessions = new LocalSessions(server);
    this.sessionId = sessionId;
    this.#get = server.commands.byName("get")!;
    this.#closeNode = closeNode;
    for (const entry of server.commands.all) {
      const isDirect = entry.data?.waits === undefined ? entry.isPlain : entry.isWrite;
      if (isDirect && !entry.name.includes("|")) this.#direct.set(entry.name.toUpperCase(), entry);
    }
  }

  /**
   * Limits how long calls wait for a stalled disk or shard. The server does that only for sessions,
   * and only if it listens.
   */
  watchStalls(): void {
    this.#stallTimer = this.scheduler.after(STALL_CHECK_MS, () => {
      this.watchStalls();
      this.#server.cron.stalledSessions.check(this.#server, this.#server.sessions.values());
      this.#calls.checkStall(this.#server.node.isStalled(), this.clock.monotonicMs());
    });
  }

  get acknowledged(): number {
    return this.#calls.first;
  }

  /**
   * True if every call has completed, or is blocked waiting for another client or for a timeout.
   */
  get isQuiet(): boolean {
    return this.#calls.isEmpty && this.#sessions.busyCount <= this.#server.parts.blockedCount;
  }

  /**
   * Returns the context for reading a key immediately, or null if this node cannot serve the read
   * locally.
   */
  readContext(key: string | Uint8Array): CommandContext | null {
    if (this.#closedError !== null) throw this.#closedError;
    const backend = this.#backend;
    const time = backend.leaseReadTime();
    if (time === null || this.#server.standby !== null || this.readRejection !== null) return null;
    // With a single shard, the backend ignores the arguments, so they need not be encoded.
    const args = backend.isSharded ? this.argumentBuffer.encode(["GET", key]) : this.#emptyArgs;
    return backend.readContext(time, DATABASE, this.#get.data!, args);
  }

  /** The error for reads while an import has locked the database against them, or null. */
  get readRejection(): string | null {
    const guard = this.#server.services.databaseGuard;
    if (guard?.isActive !== true) return null;
    return guard.rejectionOfCall(null, DATABASE, "get", false, this.#emptyArgs);
  }

  /** Whether replication restricts commands, which only a session enforces. */
  get #isRestricted(): boolean {
    const { standby, services } = this.#server;
    return standby !== null || services.databaseGuard?.isActive === true;
  }

  /** Returns true if a key's value must first be loaded from disk. */
  needsDiskRead(key: string | Uint8Array): boolean {
    if (!this.#backend.hasColdValues) return false;
    return this.#needsDiskRead(this.#get.need!, this.argumentBuffer.encode(["GET", key]));
  }

  /**
   * Returns true if the command's values are not ready in memory. The command must then go through
   * a session, which waits for them or reports that they are corrupt.
   */
  #needsDiskRead(need: KeyRequirements, args: Args): boolean {
    if (!this.#backend.hasColdValues) return false;
    if (this.#backend.isCacheFull) return true;
    try {
      return this.#backend.fetch(need, DATABASE, args) !== null;
    } catch (error) {
      if (isValueCorruption(error)) return true;
      throw error;
    }
  }

  call(command: Command, _retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError> {
    if (this.#closedError !== null) return Promise.reject(this.#closedError);
    return this.#callDirect(command, asBytes, "either") ?? this.#sessions.call(command, asBytes);
  }

  readNow(command: Command, asBytes: boolean): Promise<ReplyOrError> | null {
    try {
      return this.#closedError === null ? this.#callDirect(command, asBytes, "now") : null;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  hasOneShard(): boolean {
    return !this.#backend.isSharded;
  }

  /**
   * Returns null if the command needs a session, or cannot run at the required time.
   *
   * @param when Whether a read runs now, after the pending calls, or at either time.
   */
  #callDirect(
    command: Command,
    asBytes: boolean,
    when: "now" | "after" | "either",
  ): Promise<ReplyOrError> | null {
    const entry = this.#direct.get(command[0] as string);
    const isHeld = this.#server.services.pause?.holdsWrites === true;
    if (entry === undefined || isHeld || this.#isRestricted) return null;
    if (command.length < entry.argumentsMin || command.length > entry.argumentsMax) {
      return Promise.reject(errorFrom(wrongArity(entry.name)));
    }
    const data = entry.data!;
    const args = this.argumentBuffer.encode(command);
    // No argument can be too long if the whole buffer is within the limit, which is the usual case.
    const tooLong = args.bytes.length > this.#valueBytesMax ? this.#oversizeError(args) : null;
    if (tooLong !== null) return Promise.reject(tooLong);
    if (data.waits && (data.waits.timeoutMs(args) >= 0 || command.some(namesFeed))) return null;
    if (entry.mayBeLong && this.#backend.isLong(data, DATABASE, args)) return null;
    if (entry.need !== null && this.#needsDiskRead(entry.need, args)) return null;
    const time = entry.isLogged || when === "after" ? null : this.#backend.leaseReadTime();
    const context = time === null ? null : this.#backend.readContext(time, DATABASE, data, args);
    if (context === null && when === "now") return null;
    entry.calls++;
    if (entry.hasRelatedKeys) this.#server.services.crossSlotUse?.checkCommand(entry, args);
    if (context !== null) {
      this.#reply.asBytes = asBytes;
      data.apply(context, args, this.#reply);
      const value = this.#reply.take();
      return value instanceof DbError ? Promise.reject(value) : Promise.resolve(value);
    }
    const { memoryNeeded } = data;
    const rejection = entry.isWrite
      ? this.#backend.writeRejection(
          entry.deniesOutOfMemory,
          () => memoryNeeded?.(args) ?? 0,
          entry.isFlush,
        )
      : null;
    if (rejection !== null) return Promise.reject(errorFrom(rejection));
    return new Promise((resolve, reject) => {
      const sequence = this.#calls.add({ resolve, reject, asBytes });
      this.#backend.submit(data, entry.isLogged, DATABASE, args, this, sequence);
    });
  }

  /**
   * Returns the error that a session's parser gives for an oversized argument, or null if all fit.
   */
  #oversizeError({ count, lengths }: Args): DbError | null {
    const length = lengths.subarray(0, count).find((each) => each > this.#valueBytesMax);
    if (length === undefined) return null;
    return errorFrom(`ERR ${longArgumentError(length, this.#valueBytesMax)}; it was not executed`);
  }

  async callAll(commands: readonly Command[], asBytes: boolean): Promise<ReplyOrError[]> {
    if (this.#closedError !== null) throw this.#closedError;
    const direct: Promise<ReplyOrError>[] = [];
    // Only a session keeps the order across shards.
    for (const command of this.#backend.isSharded ? [] : commands) {
      const when = direct.length === 0 || this.#calls.isEmpty ? "either" : "after";
      const reply = this.#callDirect(command, asBytes, when);
      if (reply === null) break;
      direct.push(reply.catch((error: unknown) => error as DbError));
    }
    if (direct.length === 0) return this.#sessions.callAll(commands, asBytes);
    const replies = await Promise.all(direct);
    const rest = commands.slice(replies.length);
    if (rest.length === 0) return replies;
    const failAll = (error: unknown): DbError[] => rest.map(() => error as DbError);
    return replies.concat(await this.callAll(rest, asBytes).catch(failAll));
  }

  async session(mayShare = false): Promise<LinkSession> {
    if (this.#closedError !== null) throw this.#closedError;
    if (mayShare && this.hasOneShard()) {
      const callAll: LinkSession["callAll"] = (all, asBytes) => this.callAll(all, asBytes);
      return { callAll, release() {}, destroy() {}, leaveNode() {} };
    }
    return this.#sessions.dedicated();
  }

  async listen(
    names: ChannelNames,
    onMessage: (message: Message) => void,
  ): Promise<LinkSubscription> {
    if (this.#closedError !== null) throw this.#closedError;
    const client = this.#sessions.open();
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    client.onEnd = () => resolve(this.#sessions.end(client));
    const listening = subscribeLocally(client, names, (channel, pattern, data) => {
      // Copy the data, because other subscribers may share these bytes and the application may
      // modify them.
      const matched = pattern === null ? null : pattern.toString();
      onMessage(new ReceivedMessage(channel.toString(), matched, Buffer.from(data)));
    });
    try {
      await keepAlive(listening);
    } catch (error) {
      client.close();
      const isRejection = error instanceof DbError && error.code === "REFUSED";
      throw this.#closedError ?? (isRejection ? errorFrom(error.message) : error);
    }
    return { ended, close: () => client.close() };
  }

  track(onInvalidate: InvalidationHandler): TrackedReads {
    return new TrackedReads({
      connect: async () => {
        if (this.#closedError !== null) throw this.#closedError;
        const client = this.#sessions.open();
        await startTracking(client, (keys) => {
          if (!client.open) this.#sessions.end(client);
          onInvalidate(keys);
        });
        return client;
      },
      // A read fails this way if its session or the node was closed. One retry, on a new session,
      // reveals which.
      retry: (read) =>
        read().catch((error: unknown) => {
          if (error instanceof DbError) throw error;
          throw (
            this.#closedError ?? new DbError("DISCONNECTED", "the session was ended", {}, error)
          );
        }),
    });
  }

  pause(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      timer.cancel();
      this.#pauses.delete(end);
      resolve();
    };
    const timer = this.scheduler.after(ms, end);
    this.#pauses.add(end);
    if (this.#isClosed) end();
    return keepAlive(promise);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#closedError ??= new DbError("CLOSED", "the database is closed");
    await keepAlive(this.#calls.whenAnswered());
    this.#stallTimer?.cancel();
    // Closing the node answers the sessions' pending commands before they end. A failed node is
    // closed too, which releases its directory.
    await keepAlive(this.#closeNode());
    this.#sessions.endAll();
    // End all retry delays so that their callers fail immediately. A virtual clock would never end
    // them.
    this.#isClosed = true;
    for (const end of this.#pauses) end();
  }

  /** Handles a fatal error of the node. The outcome of all pending commands is uncertain. */
  fail(cause: Error): void {
    this.#stallTimer?.cancel();
    this.#closedError = new DbError(
      "NODE_FAILED",
      "the database stopped after a fatal error. See this error's cause",
      {},
      cause,
    );
    this.#sessions.endAll();
    this.#calls.failAll(
      errorFrom(
        "UNCERTAIN the database failed before it replied, so the command may or may not have run",
        cause,
      ),
    );
  }

  // ---- ReplyTarget: replies from the backend

  openReply(sequence: number): ReplyWriter {
    this.#reply.asBytes = this.#calls.at(sequence).asBytes;
    return this.#reply;
  }

  dropReply(): void {
    this.#reply.drop();
  }

  closeReply(sequence: number, isRead = false): void {
    this.#calls.settle(sequence, this.#reply.take(isRead));
  }

  failReply(sequence: number, { error }: Failure): void {
    this.#calls.settle(sequence, errorFrom(error));
  }

  rawReply(sequence: number, bytes: Uint8Array): void {
    this.openReply(sequence).raw(bytes);
    this.closeReply(sequence);
  }
}
