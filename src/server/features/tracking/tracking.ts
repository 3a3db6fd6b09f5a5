// Client-side caching: tells clients which copies of values they must not use any more.
import type { Writer } from "../../../commands/command.ts";
import type { ChangeListener } from "../../../replica/notifications/key-changes.ts";
import { visitKeys } from "../../../commands/table.ts";
import { Args } from "../../../resp/args.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { textOf, writeTexts } from "../../commands/family.ts";
import type { ClientFacts, Part } from "../../core/feature.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import { Broadcasts } from "./broadcasts.ts";
import { TrackedClient, type TrackingOptions, type VoidKeys } from "./tracked-client.ts";
import { TrackedKeys } from "./tracked-keys.ts";
import { countedKeys } from "../../../commands/table.ts";
import { decodeQueued, type OpenTransaction } from "../../core/transaction-state.ts";
import type { SessionUser } from "../../core/users.ts";

/** Where clients in RESP2 hear of what another connection has read. */
const CHANNEL = "__redis__:invalidate";

/**
 * The clients of one server that keep copies.
 *
 * A client may be at any node. Each node notes what its own clients read, and finds what changes
 * while it applies the log. So no copy stays that is void:
 *
 * - A key is noted before its read begins, wherever that runs. A read sees all that any node has
 *   applied before it began; what it does not see is applied here later, and found.
 * - What is found while a client reads is told behind the replies: one may be the old value.
 * - All nodes apply the same log, whoever leads. A snapshot in place of a part of it makes all
 *   copies void; a node that was cut off tells of changes when it comes to apply them.
 */
export class Tracking implements ChangeListener, Part {
  readonly keys: TrackedKeys = new TrackedKeys();
  readonly broadcasts: Broadcasts = new Broadcasts();
  /** By the numbers of their connections. */
  readonly clients: Map<number, TrackedClient> = new Map();
  readonly #server: RespServer;
  /** Clients for whom something waits. */
  readonly #told = new Set<TrackedClient>();
  readonly #writer = new RespWriter(4096);

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Null: the client does not track. */
  of({ id }: Session): TrackedClient | null {
    return this.clients.get(id) ?? null;
  }

  describe(session: Session): ClientFacts {
    const client = this.of(session);
    if (client === null) return {};
    const { isBroadcast, redirect } = client.options;
    const flags = `t${client.isRedirectBroken ? "R" : ""}${isBroadcast ? "B" : ""}`;
    return { flags, redir: redirect };
  }

  onQuit(session: Session): void {
    this.end(session);
  }

  onReset(session: Session): void {
    this.end(session);
  }

  onClosed(session: Session): void {
    this.end(session);
  }

  /** Nobody looks at what is applied while nobody tracks. */
  #switch(isOn: boolean): void {
    this.#server.keyObservers.setListener(isOn ? this : null);
    this.#server.switchPart(this, isOn);
  }

  /** A client begins to track, or changes how. */
  begin(session: Session, options: TrackingOptions, prefixes: readonly string[]): void {
    const { state } = session;
    const client = this.of(session) ?? new TrackedClient(session, options);
    state.observer = (entry, args) => this.#expect(client, entry, args);
    client.options = options;
    client.isRedirectBroken = false;
    for (const prefix of prefixes) this.broadcasts.add(prefix, client);
    state.limit(session.protocol);
    this.clients.set(session.id, client);
    if (this.clients.size === 1) this.#switch(true);
  }

  /** A client tracks no more, or has gone. */
  end(session: Session): void {
    const { state } = session;
    const client = this.of(session);
    if (client === null) return;
    state.observer = null;
    state.limit(session.protocol);
    this.broadcasts.remove(client);
    this.#told.delete(client);
    this.clients.delete(session.id);
    if (this.clients.size > 0) return;
    this.keys.clear();
    this.#switch(false);
  }

  /** A client that tracks is about to run a command; perhaps it comes here again before it does. */
  #expect(client: TrackedClient, entry: CommandEntry, args: Args): void {
    const { session } = client;
    const { transaction } = session.state;
    if (client.hasWaiting) this.#deliverSoon();
    // What MULTI takes is read when EXEC comes.
    const isExec = entry.name === "exec" || entry.name === "kv.once";
    if (transaction !== null && !isExec && entry.name !== "discard") return;
    if (entry.name === "multi" || entry.name.startsWith("client|")) return;
    const operation = session.order.issued;
    const isKept = client.keeps(operation);
    const isTransaction = isExec && transaction !== null;
    if (!isTransaction && !reads(entry)) return;
    // Who waits for something to come wants to hear of the rest meanwhile.
    const waits = entry.data?.waits;
    if (waits === undefined || !(waits.timeoutMs(args) >= 0)) client.newestRead = operation;
    if (!isKept || client.options.isBroadcast) return;
    const read = isTransaction ? readByAll(transaction) : keysOf(entry, args);
    for (const name of read) {
      if (this.keys.add(name, session.id)) client.readsFirst(name, operation);
    }
    this.shrink();
  }

  /** Makes the keys as few as they may be. */
  shrink(): void {
    const { keys } = this;
    for (let name = keys.findSurplus(); name !== undefined; name = keys.findSurplus()) {
      for (const client of this.#readersOf(name)) this.#tell(client, [name]);
    }
    if (this.#told.size > 0) this.#deliverSoon();
  }

  changed(key: Uint8Array, writer: Writer): void {
    const name = textOf(key);
    for (const client of this.#readersOf(name)) {
      // It knows the new value, or wants to, and must hear of the next change.
      if (client.skips(name, writer)) this.keys.add(name, client.session.id);
      else this.#tell(client, [name]);
    }
    this.broadcasts.note(name, writer.session);
  }

  changedAll(): void {
    this.keys.clear();
    for (const client of this.clients.values()) this.#tell(client, null);
  }

  /** Tells all that may be told now. */
  deliver(): void {
    this.broadcasts.take((client, keys) =>
      this.#tell(client, readableBy(client.session.state.user, keys)),
    );
    if (this.#told.size === 0) return;
    for (const client of this.#told) {
      for (const keys of client.take()) this.#send(client, keys);
      if (!client.hasWaiting) this.#told.delete(client);
    }
    this.#server.replies.wantFlush();
  }

  #deliverSoon(): void {
    this.#server.scheduler.soon(() => this.deliver());
  }

  /** Forgets a key; returns who may have a copy. */
  #readersOf(name: string): TrackedClient[] {
    return Array.from(this.keys.take(name)).flatMap((id) => {
      const client = this.clients.get(id);
      // Who hears of prefixes by now has ended what it had before.
      return client === undefined || client.options.isBroadcast ? [] : [client];
    });
  }

  #tell(client: TrackedClient, keys: VoidKeys): void {
    if (keys?.length === 0) return;
    client.tell(keys);
    this.#told.add(client);
  }

  #send(client: TrackedClient, keys: VoidKeys): void {
    const { session, options } = client;
    const { sessions, replies } = this.#server;
    const isRedirected = options.redirect !== 0;
    const found = isRedirected ? sessions.get(options.redirect) : session;
    // Who has said QUIT may be there until he hangs up.
    const target = isRedirected && found?.ends === true ? undefined : found;
    const writer = this.#writer;
    writer.protocol = (target ?? session).protocol;
    if (target === undefined) {
      client.isRedirectBroken = true;
      if (session.protocol < 3) return;
      writer.push(2);
      writer.bulkText("tracking-redir-broken");
      writer.integer(options.redirect);
    } else if (target.protocol === 3) {
      writer.push(2);
      writer.bulkText("invalidate");
      this.#writeKeys(keys);
    } else if (isRedirected && target.state.isSubscribed) {
      writer.push(3);
      writer.bulkText("message");
      writer.bulkText(CHANNEL);
      this.#writeKeys(keys);
    } else return;
    replies.push(target ?? session, writer.take());
  }

  #writeKeys(keys: VoidKeys): void {
    if (keys === null) this.#writer.nil();
    else writeTexts(keys, this.#writer);
  }
}

/** Those of some keys that a client may read: it hears of no others, whatever its prefixes are. */
function readableBy(user: SessionUser, names: readonly string[]): readonly string[] {
  if (user.isUnlimited) return names;
  return names.filter((name) => user.mayRead(Buffer.from(name, "latin1")));
}

/** Where a script that is queued has the number of its keys: see `scriptCommand`. */
const QUEUED_KEY_COUNT_AT = 4;

/** Whether a command may read keys: of a script only the leader knows what it does. */
function reads({ description, operation }: CommandEntry): boolean {
  return operation !== null || description.flags.includes("readonly");
}

/** All keys of a command. */
function keysOf({ description }: CommandEntry, args: Args): string[] {
  const keys: string[] = [];
  visitKeys(description.keys, args, (index) => keys.push(textOf(args.look(index))) > 0);
  return keys;
}

/** Keys that are read by the commands of a transaction. */
function readByAll(transaction: OpenTransaction): string[] {
  const { operations, entries, starts } = transaction;
  const args = new Args();
  return entries.flatMap((entry, place) => {
    if (!reads(entry)) return [];
    decodeQueued(operations, starts[place]!, entry.name, args);
    return entry.operation === null ? keysOf(entry, args) : queuedScriptKeys(args);
  });
}

function queuedScriptKeys(args: Args): string[] {
  const first = QUEUED_KEY_COUNT_AT + 1;
  const count = countedKeys(args, QUEUED_KEY_COUNT_AT, 1);
  return Array.from({ length: count }, (_, index) => textOf(args.look(first + index)));
}
