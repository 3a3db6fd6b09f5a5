// The internal read that checks whether an unanswered write has run. It is used before the write is
// retried by another route.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { NO_SLOT } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import type { OperationOrigin } from "./operation.ts";

/** The first byte of the reply. The stored reply follows it, if there is one. */
export const LookupStatus = { unknown: 0, known: 1, elsewhere: 2 } as const;

/** The result of looking up a write's stored reply in a shard. */
export type ReplyLookup =
  | { readonly kind: "unknown" | "elsewhere" }
  | { readonly kind: "known"; readonly reply: Uint8Array };

/**
 * Argument 1 has the write's session ID and sequence number (f64), and the slot of its first key
 * (u16).
 */
export const lookUpReplyCommand: DataCommand = internalCommand("transactions", {
  name: "kvorum.look-up-reply",
  since: "0.2.0",
  arity: 2,
  flags: ["readonly"],
  summary: "Internal: returns the stored reply to a write that may have been applied.",
  apply: lookUpReply,
});

/** Encodes the arguments of {@link lookUpReplyCommand}. */
export function replyLookupArguments({ session, sequence }: OperationOrigin, slot: number): Args {
  return argsOfParts([pack((out) => out.f64(session).f64(sequence).u16(slot))]);
}

/** Decodes the reply of {@link lookUpReplyCommand}. */
export function readReplyLookup(bytes: Uint8Array): ReplyLookup {
  if (bytes[0] === LookupStatus.known) return { kind: "known", reply: bytes.subarray(1) };
  return { kind: bytes[0] === LookupStatus.unknown ? "unknown" : "elsewhere" };
}

function lookUpReply({ keyspace, state }: CommandContext, args: Args, reply: ReplyWriter): void {
  const query = new ByteReader(args.bytes, args.offset(1));
  const [session, sequence, slot] = [query.f64(), query.f64(), query.u16()];
  // Stored replies migrate with their slots, so only the slot's owner has a reliable record.
  const isHere = slot === NO_SLOT || keyspace.ownership.has(slot);
  if (!isHere || !state) {
    replyStatus(reply, LookupStatus.elsewhere);
    return;
  }
  const known = state.sessions.peekReply(session, sequence);
  if (known === null) replyStatus(reply, LookupStatus.unknown);
  else replyStatus(reply, LookupStatus.known, known);
}

function replyStatus(
  reply: ReplyWriter,
  status: number,
  known: Uint8Array = new Uint8Array(0),
): void {
  const bytes = pack((out) => out.u8(status).bytes(known));
  reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
}
