// SUBSCRIBE, UNSUBSCRIBE and their variants. Each name gets its own confirmation, so a command with
// very many names can run in chunks, as if it were several commands.
import { limits } from "../../../base/limits/limits.ts";
import type { ChannelScope } from "../../../cluster/pubsub/channel-relay.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { RespWriter } from "../../../resp/writer.ts";
import type { SessionCommand } from "../../core/feature.ts";
import { writeBytes } from "../../commands/family.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import { nameTooLong } from "../../core/message-limits.ts";
import type { Session } from "../../core/session.ts";
import { PubSub, takeChunk, weightOfName } from "./pubsub.ts";

const CONFIRMATION_BYTES = 256;
/** The types of confirmations, by scope. */
const SUBSCRIBED = ["subscribe", "psubscribe", "ssubscribe"] as const;
const UNSUBSCRIBED = ["unsubscribe", "punsubscribe", "sunsubscribe"] as const;

type Confirm = (reply: ReplyWriter) => void;

/** The work that remains for a chunk of names after the other nodes have registered them. */
interface SubscriptionChange {
  readonly confirm: Confirm;
  /** Called after the wait. Returns false, and rolls back, if the client has disconnected. */
  readonly shouldContinue: () => boolean;
}

/** Returns the handler of SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE. */
export function subscribe(scope: ChannelScope): SessionCommand["run"] {
  return (session, args, reply) => {
    const count = args.count - 1;
    const subscriber = session.server.get(PubSub).of(session);
    const known = subscriber?.names[scope].size ?? 0;
    let weight = subscriber?.weight ?? 0;
    let longest = 0;
    for (let at = 1; at < args.count; at++) {
      weight += weightOfName(args.length(at));
      longest = Math.max(longest, args.length(at));
    }
    if (longest > limits.channelNameBytesMax) {
      reply.error(nameTooLong());
    } else if (known + count > limits.channelsPerClientMax) {
      reply.error(
        `ERR a connection can subscribe to at most ${limits.channelsPerClientMax} channels`,
      );
    } else if (weight > limits.channelBytesPerClientMax) {
      reply.error("ERR the channel names of this connection are too long in total");
    } else if (count > limits.channelsPerIteration) {
      runInChunks(session, namesIn(args.copy()), count, (names) =>
        beginSubscribe(session, scope, names),
      );
    } else {
      const change = beginSubscribe(session, scope, listNames(args));
      const { relay } = session.server.get(PubSub);
      if (relay.isAcknowledged) {
        confirmation(session, change.confirm)(reply);
        return;
      }
      const respond = deferReply(session);
      relay.whenAcknowledged(() => {
        if (change.shouldContinue()) respond(confirmation(session, change.confirm));
      });
    }
  };
}

/** Returns the handler of UNSUBSCRIBE, PUNSUBSCRIBE or SUNSUBSCRIBE. */
export function unsubscribe(scope: ChannelScope): SessionCommand["run"] {
  return (session, args, reply) => {
    const all = session.server.get(PubSub).of(session)?.names[scope] ?? new Set<string>();
    const count = args.count > 1 ? args.count - 1 : all.size;
    if (count > limits.channelsPerIteration) {
      const names = args.count > 1 ? namesIn(args.copy()) : all.values();
      runInChunks(session, names, count, (chunk) => beginUnsubscribe(session, scope, chunk));
    } else {
      const names = args.count > 1 ? listNames(args) : [...all];
      confirmation(session, beginUnsubscribe(session, scope, names).confirm)(reply);
    }
  };
}

function* namesIn(args: Args): Generator<string, undefined> {
  for (let at = 1; at < args.count; at++) yield args.text(at);
}

/** Like `namesIn`, but much faster for the usual single name. */
function listNames(args: Args): string[] {
  return args.count === 2 ? [args.text(1)] : [...namesIn(args)];
}

function beginSubscribe(
  session: Session,
  scope: ChannelScope,
  names: readonly string[],
): SubscriptionChange {
  const channels = session.server.get(PubSub);
  const known = channels.of(session)?.names[scope];
  const fresh = new Set(names.filter((name) => known?.has(name) !== true));
  channels.announce(scope, fresh, 1);
  return {
    confirm: (reply) => {
      for (const name of names) {
        if (fresh.delete(name)) channels.attach(session, scope, name);
        writeChange(session, scope, SUBSCRIBED, name, reply);
      }
    },
    shouldContinue: () => {
      // Permissions may have changed since the command was admitted.
      if (ensureAuthenticated(session)) channels.checkPermissions(session, scope, names);
      if (session.closed) channels.announce(scope, fresh, -1);
      return !session.closed;
    },
  };
}

function beginUnsubscribe(
  session: Session,
  scope: ChannelScope,
  names: readonly string[],
): SubscriptionChange {
  return {
    confirm: (reply) => {
      for (const name of names) {
        session.server.get(PubSub).detach(session, scope, name);
        writeChange(session, scope, UNSUBSCRIBED, name, reply);
      }
      if (names.length === 0) writeChange(session, scope, UNSUBSCRIBED, null, reply);
    },
    shouldContinue: () => ensureAuthenticated(session),
  };
}

/**
 * Closes the session if it is no longer authenticated, and returns whether it is still open. A
 * session whose user was deleted is normally kept until its deferred reply is sent, but a
 * subscriber is closed immediately.
 */
function ensureAuthenticated(session: Session): boolean {
  if (!session.closed && !session.state.authenticated) session.destroy();
  return !session.closed;
}

/**
 * Processes one chunk per event loop iteration, no faster than the other nodes register them. The
 * confirmations of the last chunk are the command's reply.
 */
function runInChunks(
  session: Session,
  names: Iterator<string>,
  count: number,
  begin: (names: readonly string[]) => SubscriptionChange,
): void {
  const { server } = session;
  const respond = deferReply(session);
  const later = server.get(PubSub).newChunkScheduler();
  const next = (left: number): void => {
    const chunk = takeChunk(names);
    const change = begin(chunk);
    later(() => {
      if (!change.shouldContinue()) return;
      if (left === chunk.length) respond(confirmation(session, change.confirm));
      else {
        push(session, change.confirm);
        server.replies.scheduleFlush();
        next(left - chunk.length);
      }
    });
  };
  next(count);
}

/** Confirmations are push messages, so they are sent even if `CLIENT REPLY` suppresses replies. */
function confirmation(session: Session, confirm: Confirm): Confirm {
  const { state, order } = session;
  return state.repliesOff || order.isSkipped(order.last) ? () => push(session, confirm) : confirm;
}

function push(session: Session, confirm: Confirm): void {
  const writer = new RespWriter(CONFIRMATION_BYTES);
  writer.protocol = session.protocol;
  confirm(writer);
  session.server.replies.push(session, writer.take());
}

/**
 * Writes a confirmation with its type, the name and the client's subscription count. In RESP3 it is
 * a push message.
 */
function writeChange(
  session: Session,
  scope: ChannelScope,
  types: readonly string[],
  name: string | null,
  reply: ReplyWriter,
): void {
  reply.push(3);
  reply.bulkText(types[scope]!);
  if (name === null) reply.nil();
  else writeBytes(name, reply);
  reply.integer(session.server.get(PubSub).of(session)?.count(scope) ?? 0);
}
