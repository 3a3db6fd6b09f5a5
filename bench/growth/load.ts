// Clients at several nodes at once, and what their operations cost each node.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { randomSource, respCommand, valueOf } from "../load/keys.ts";
import { ReplyScanner, type Tally } from "../load/reply-scanner.ts";
import { pause } from "../servers/children.ts";

/** Of all values. */
export const VALUE_BYTES = 64;
/** Written ahead of time for each group, and sent over and over. */
const READY_COMMANDS = 32_000;
/** Connections are made, and their first commands answered, before anything is counted. */
const SETTLE_MS = 100;

/** The clients of one node. */
export interface Group {
  readonly port: number;
  readonly clients: number;
  /** What a client sends before it waits for the replies. */
  readonly bursts: readonly Buffer[];
}

/** All clients of a cluster. */
export interface Load {
  readonly groups: readonly Group[];
  /** Commands in a burst. */
  readonly pipeline: number;
  /** Seconds of processor time so far: of each node, or of each kind of thread. */
  readonly meters: readonly (() => number)[];
}

/** Bursts of commands on keys that are drawn evenly. */
export function burstsOf(
  mix: "get" | "set",
  keys: readonly string[],
  pipeline: number,
  seed: number,
): Buffer[] {
  const random = randomSource(seed);
  const command = (): string => {
    const key = keys[random() % keys.length]!;
    if (mix === "get") return respCommand("GET", key);
    return respCommand("SET", key, valueOf(VALUE_BYTES, random()));
  };
  return Array.from({ length: READY_COMMANDS / pipeline }, () =>
    Buffer.from(Array.from({ length: pipeline }, command).join(""), "latin1"),
  );
}

/** How long a load is measured: for a while, or from its very first operation on. */
export type Span = { readonly ms: number } | { readonly operations: number };

/**
 * Runs a load. Returns by meter the microseconds of its processor time for each
 * operation of the whole cluster.
 *
 * @throws Error when a reply is not what was asked for, or a connection is lost.
 */
export async function costOf({ groups, pipeline, meters }: Load, span: Span): Promise<number[]> {
  const tally: Tally = { errors: 0, firstError: "" };
  const buffer = Buffer.allocUnsafeSlow(1 << 16);
  let [answered, isOver] = [0, false];
  const open = ({ port, bursts }: Group, first: number): Socket => {
    const scanner = new ReplyScanner(tally, { bulkBytes: VALUE_BYTES, integerMin: 0 });
    let [next, awaited] = [first, pipeline];
    const callback = (length: number, bytes: Uint8Array): boolean => {
      awaited -= scanner.feed(bytes, length);
      if (awaited > 0) return true;
      answered += pipeline;
      awaited = pipeline;
      if (isOver) socket.end();
      else socket.write(bursts[++next % bursts.length]!);
      return true;
    };
    const socket = connect({
      port,
      host: "127.0.0.1",
      noDelay: true,
      onread: { buffer, callback },
    });
    socket.write(bursts[next]!);
    return socket;
  };
  const sockets = groups.flatMap((group) => {
    const { clients, bursts } = group;
    return Array.from({ length: clients }, (_, at) =>
      open(group, Math.floor((at * bursts.length) / clients)),
    );
  });
  const closed = Promise.all(sockets.map((socket) => once(socket, "close")));
  if ("ms" in span) await Promise.race([pause(SETTLE_MS), closed]);
  const [before, answeredBefore] = [meters.map((read) => read()), answered];
  const isShort = (): boolean => "operations" in span && answered < span.operations;
  if ("ms" in span) await Promise.race([pause(span.ms), closed]);
  while (isShort() && sockets.every(({ destroyed }) => !destroyed)) await pause(1);
  const [after, count] = [meters.map((read) => read()), answered - answeredBefore];
  if (sockets.some(({ destroyed }) => destroyed)) throw new Error("a node closed a connection");
  isOver = true;
  await closed;
  if (tally.errors > 0) throw new Error(`${tally.errors} wrong replies: ${tally.firstError}`);
  return after.map((seconds, node) => ((seconds - before[node]!) * 1e6) / count);
}
