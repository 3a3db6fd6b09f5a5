// The internal read that checks whether an unanswered write has run. It is used before the write is
// retried by another route.
import { viewOf } from "../../base/bytes.ts";
import { NO_SLOT } from "../../base/slot.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { internalCommand } from "../define.ts";
import type { OperationOrigin } from "./operation.ts";

const QUERY_BYTES = 18;
const SLOT_AT = 16;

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
  const bytes = new Uint8Array(QUERY_BYTES);
  const view = viewOf(bytes);
  view.setFloat64(0, session, true);
  view.setFloat64(8, sequence, true);
  view.setUint16(SLOT_AT, slot, true);
  return argsOfParts([bytes]);
}

/** Decodes the reply of {@link lookUpReplyCommand}. */
export function readReplyLookup(bytes: Uint8Array): ReplyLookup {
  if (bytes[0] === LookupStatus.known) return { kind: "known", reply: bytes.subarray(1) };
  return { kind: bytes[0] === LookupStatus.unknown ? "unknown" : "elsewhere" };
}

function lookUpReply({ keyspace, state }: CommandContext, args: Args, reply: ReplyWriter): void {
  const at = args.offset(1);
  const slot = args.view.getUint16(at + SLOT_AT, true);
  // Stored replies migrate with their slots, so only the slot's owner has a reliable record.
  const isHere = slot === NO_SLOT || keyspace.ownership.has(slot);
  if (!isHere || !state) {
    replyStatus(reply, LookupStatus.elsewhere);
    return;
  }
  const session = args.view.getFloat64(at, true);
  const known = state.sessions.peekReply(session, args.view.getFloat64(at + 8, true));
  if (known === null) replyStatus(reply, LookupStatus.unknown);
  else replyStatus(reply, LookupStatus.known, known);
}

function replyStatus(
  reply: ReplyWriter,
  status: number,
  known: Uint8Array = new Uint8Array(0),
): void {
  const bytes = new Uint8Array(1 + known.length);
  bytes[0] = status;
  bytes.set(known, 1);
  reply.bulk(bytes, viewOf(bytes), 0, bytes.length);
}
