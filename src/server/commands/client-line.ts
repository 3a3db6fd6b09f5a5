// Formats the line that describes a client in CLIENT LIST and CLIENT INFO, with Redis 8's fields.
import type { ClientListFields } from "../core/feature.ts";
import type { Session } from "../core/session.ts";

/** The approximate memory of a session's own state and objects. */
const SESSION_BYTES = 2048;
/** The client flags in display order. */
const FLAGS = "SxbPOtRBeTa".split("");

/** Returns the line for a session, without a line terminator. */
export function clientLine(session: Session): string {
  const { server, state, connection } = session;
  const nowMs = server.clock.monotonicMs();
  const queryBytes = session.queryBufferBytes;
  const unsentBytes = connection.bufferedBytes;
  const queued = state.transaction;
  const queuedBytes = queued === null ? 0 : queued.operations.length;
  const totalBytes = SESSION_BYTES + queryBytes + unsentBytes + queuedBytes;
  const added = featureFieldsOf(session);
  const {
    sub = 0,
    psub = 0,
    ssub = 0,
    redir = -1,
  } = Object.assign({}, ...added) as ClientListFields;
  const fields = [
    `id=${session.id}`,
    `addr=${connection.remote}`,
    `laddr=${connection.local}`,
    "fd=-1",
    `name=${state.name}`,
    `age=${seconds(nowMs - state.createdMs)}`,
    `idle=${seconds(nowMs - state.lastInteractionMs)}`,
    `flags=${flagsOf(session, added)}`,
    `db=${state.database}`,
    `sub=${sub} psub=${psub} ssub=${ssub}`,
    `multi=${queued === null ? -1 : queued.starts.length}`,
    `watch=${state.watched?.count ?? 0}`,
    `qbuf=${queryBytes}`,
    "qbuf-free=0 argv-mem=0",
    `multi-mem=${queuedBytes}`,
    "rbs=0 rbp=0 obl=0 oll=0",
    `omem=${unsentBytes}`,
    `tot-mem=${totalBytes}`,
    `events=${unsentBytes > 0 ? "rw" : "r"}`,
    `cmd=${session.lastEntry?.name ?? "NULL"}`,
    `user=${state.authenticated ? state.user.name : "(none)"}`,
    `redir=${redir}`,
    `resp=${session.protocol}`,
    `lib-name=${state.libraryName}`,
    `lib-ver=${state.libraryVersion}`,
    `tot-net-in=${state.inputBytes}`,
    `tot-net-out=${state.outputBytes}`,
    `tot-cmds=${session.order.issued}`,
  ];
  return fields.join(" ");
}

function featureFieldsOf(session: Session): ClientListFields[] {
  return session.server.parts.having("describe").map((part) => part.describe!(session));
}

function seconds(ms: number): number {
  return Math.max(0, Math.floor(ms / 1000));
}

/** Returns the flags of a client, or `N` if it has none, as in Redis. */
export function flagsOf(
  session: Session,
  added: readonly ClientListFields[] = featureFieldsOf(session),
): string {
  const { state } = session;
  let flags = added.map((fields) => fields.flags ?? "").join("");
  if (state.transaction !== null) flags += "x";
  if (state.noEvict) flags += "e";
  if (state.noTouch) flags += "T";
  if (state.isAtomic) flags += "a";
  if (flags === "") return "N";
  return FLAGS.filter((flag) => flags.includes(flag)).join("") || "N";
}
