// WAIT and WAITAOF, which wait until a session's writes have reached a given number of replicas.
import { integerArgument } from "../../../commands/arguments.ts";
import { NOT_AN_INTEGER } from "../../../commands/errors.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import type { Feature } from "../../core/feature.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import type { Session } from "../../core/session.ts";
import { family } from "../../commands/family.ts";
import { AwaitedWrites, type CountCheck, type ReplicaCounts } from "./awaited-writes.ts";
import { SyncedWrites } from "./synced-writes.ts";

/** The polling interval. */
const POLL_MS = 5;
/** The interval between queries to other leaders grows to this during a long wait. */
const QUERY_INTERVAL_MS = 100;

function wait(session: Session, args: Args, reply: ReplyWriter): void {
  const wanted = integerArgument(args, 1);
  if (Number.isNaN(wanted)) {
    reply.error(NOT_AN_INTEGER);
    return;
  }
  const isEnough = ({ others }: ReplicaCounts): boolean => others >= wanted;
  waitFor(session, args, AwaitedWrites, reply, isEnough, ({ others }, late) =>
    late.integer(others),
  );
}

function waitForDisks(session: Session, args: Args, reply: ReplyWriter): void {
  const [local, others] = [integerArgument(args, 1), integerArgument(args, 2)];
  const evidence = session.server.node.syncEvidence();
  if (Number.isNaN(local) || Number.isNaN(others)) reply.error(NOT_AN_INTEGER);
  else if (local < 0 || local > 1) {
    reply.error("ERR value is out of range, value must between 0 and 1");
  } else if (others < 0) reply.error("ERR value is out of range, must be positive");
  else {
    const isEnough = (replicas: ReplicaCounts): boolean =>
      replicas.local >= local && replicas.others >= others;
    waitFor(
      session,
      args,
      evidence === "query" ? SyncedWrites : AwaitedWrites,
      reply,
      isEnough,
      (replicas, late) => {
        late.array(2);
        late.integer(replicas.local);
        late.integer(replicas.others);
      },
    );
  }
}

/**
 * Replies when the session's writes have enough replicas, or when the timeout expires.
 * The timeout is the last argument, in ms, and 0 means no limit.
 */
function waitFor(
  session: Session,
  args: Args,
  Writes: typeof AwaitedWrites | typeof SyncedWrites,
  reply: ReplyWriter,
  isEnough: CountCheck,
  write: (replicas: ReplicaCounts, reply: ReplyWriter) => void,
): void {
  const { node, clock, scheduler } = session.server;
  const timeoutMs = integerArgument(args, args.count - 1);
  if (!(timeoutMs >= 0)) {
    const isNegative = timeoutMs < 0;
    reply.error(`ERR timeout is ${isNegative ? "negative" : "not an integer or out of range"}`);
    return;
  }
  const writes = new Writes(node, session.state.writtenSlots);
  const present = writes.counts();
  if (isEnough(present)) {
    write(present, reply);
    return;
  }
  const respond = deferReply(session);
  session.holds.awaitsReplicas = true;
  session.meter?.stopTiming();
  const startMs = clock.monotonicMs();
  const endMs = timeoutMs === 0 ? Number.POSITIVE_INFINITY : startMs + timeoutMs;
  let hasEnded = false;
  const check = (): void => {
    hasEnded ||= session.closed;
    if (hasEnded) return;
    const replicas = writes.counts();
    hasEnded = isEnough(replicas) || clock.monotonicMs() >= endMs;
    session.holds.awaitsReplicas = !hasEnded;
    if (hasEnded) respond((late) => write(replicas, late));
  };
  let queryAtMs = startMs;
  const poll = (): void => {
    const nowMs = clock.monotonicMs();
    if (nowMs >= queryAtMs) {
      queryAtMs = nowMs + Math.min((nowMs - startMs) / 4, QUERY_INTERVAL_MS);
      writes.refresh(isEnough, check);
    }
    scheduler.after(Math.max(1, Math.min(POLL_MS, endMs - nowMs)), () => {
      check();
      if (!hasEnded) poll();
    });
  };
  poll();
}

const commands = family("server", [
  {
    name: "wait",
    flags: ["noscript", "no_multi"],
    barrier: true,
    categories: ["connection", "blocking"],
    summary:
      "Waits until the given number of other nodes have the connection's writes, and returns " +
      "how many do.",
    syntax: "numreplicas:integer timeout:integer",
    since: "3.0.0",
    run: wait,
  },
  {
    name: "waitaof",
    flags: ["noscript", "no_multi"],
    barrier: true,
    categories: ["connection", "blocking"],
    summary:
      "Waits until the connection's writes are on disk on this node and on other nodes, and " +
      "returns how many have them.",
    syntax: "numlocal:integer numreplicas:integer timeout:integer",
    since: "7.2.0",
    run: waitForDisks,
  },
]);

export const waitFeature: Feature = { commands };
