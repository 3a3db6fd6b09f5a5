// The line on one client in CLIENT LIST and CLIENT INFO, with the fields of Redis 8.
import type { Session } from "../core/session.ts";
import { redirectOf } from "../features/tracking/feature.ts";

/** A session's own state and objects, roughly, in bytes. */
const SESSION_BYTES = 2048;

/** The line on a session, without a line end. */
export function clientLine(session: Session): string {
  const { server, state, connection } = session;
  const nowMs = server.clock.monotonicMs();
  const queryBytes = session.queryBufferBytes;
  const unsentBytes = connection.bufferedBytes;
  const queued = state.transaction;
  const queuedBytes = queued === null ? 0 : queued.operations.length;
  const totalBytes = SESSION_BYTES + queryBytes + unsentBytes + queuedBytes;
  const fields = [
    `id=${session.id}`,
    `addr=${connection.remote}`,
    `laddr=${connection.local}`,
    "fd=-1",
    `name=${state.name}`,
    `age=${seconds(nowMs - state.createdMs)}`,
    `idle=${seconds(nowMs - state.lastInteractionMs)}`,
    `flags=${flagsOf(session)}`,
    `db=${state.database}`,
    listening(session),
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
    `redir=${redirectOf(session)}`,
    `resp=${session.protocol}`,
    `lib-name=${state.libraryName}`,
    `lib-ver=${state.libraryVersion}`,
    `tot-net-in=${state.inputBytes}`,
    `tot-net-out=${state.outputBytes}`,
    `tot-cmds=${session.order.issued}`,
  ];
  return fields.join(" ");
}

function seconds(ms: number): number {
  return Math.max(0, Math.floor(ms / 1000));
}

function listening({ state }: Session): string {
  const [channels, patterns, sharded] = state.subscriber?.names ?? [];
  return `sub=${channels?.size ?? 0} psub=${patterns?.size ?? 0} ssub=${sharded?.size ?? 0}`;
}

/** `N` for a client about which there is nothing special, as in Redis. */
function flagsOf(session: Session): string {
  const { state } = session;
  const { pause, waiting } = session.server;
  let flags = state.transaction === null ? "" : "x";
  if (waiting.has(session) || pause.has(session)) flags += "b";
  if (state.subscriber !== null) flags += "P";
  if (state.isMonitor) flags += "O";
  if (state.tracking !== null) flags += "t";
  if (state.tracking?.isRedirectBroken === true) flags += "R";
  if (state.tracking?.options.isBroadcast === true) flags += "B";
  if (state.noEvict) flags += "e";
  if (state.noTouch) flags += "T";
  return flags === "" ? "N" : flags;
}
