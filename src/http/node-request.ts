// One request to the HTTP port of another node, over the platform's network. No general client:
// it speaks HTTP/1.0, so that an answer has no chunks and ends with its connection.
import { limits } from "../base/limits/limits.ts";
import type { Scheduler } from "../platform/clock.ts";
import type { Connection, ConnectionHandler, Network } from "../platform/network.ts";

/** What is asked, and where. */
export interface NodeRequest {
  readonly host: string;
  readonly port: number;
  readonly method: "GET" | "DELETE";
  /** Encoded as in a URL. */
  readonly path: string;
  /** Null: nobody has logged in. */
  readonly loginToken: string | null;
  readonly waitMs: number;
}

/** What came back, or why nothing of use did. */
export type NodeAnswer =
  | { readonly status: number; readonly text: string }
  | { readonly failure: "silent" | "unreachable" | "unreadable" };

/** Resolves within `waitMs`, whatever the other side does. */
export function requestNode(
  network: Network,
  scheduler: Scheduler,
  { host, port, method, path, loginToken, waitMs }: NodeRequest,
): Promise<NodeAnswer> {
  return new Promise((resolve) => {
    const parts: Buffer[] = [];
    let bytes = 0;
    let open: Connection | null = null;
    let isOver = false;
    const end = (answer: NodeAnswer): void => {
      if (isOver) return;
      isOver = true;
      timer.cancel();
      open?.destroy();
      resolve(answer);
    };
    const timer = scheduler.after(waitMs, () => end({ failure: "silent" }));
    const handler: ConnectionHandler = {
      onData: (data, _view, length) => {
        bytes += length;
        if (bytes > limits.httpNodeAnswerBytesMax) end({ failure: "unreadable" });
        else parts.push(Buffer.from(data.subarray(0, length)));
      },
      onDrain: () => {},
      onClose: () => end(answerOf(Buffer.concat(parts))),
    };
    const send = (connection: Connection): void => {
      open = connection;
      const login = loginToken === null ? "" : `authorization: Bearer ${loginToken}\r\n`;
      // A node without a password refuses the names that its peers may know it by.
      const head = `${method} ${path} HTTP/1.0\r\nhost: localhost\r\n${login}\r\n`;
      if (isOver) connection.destroy();
      else connection.write(Buffer.from(head));
    };
    network.connect(host, port, waitMs, () => handler).then(send, () => end(UNREACHABLE));
  });
}

const UNREACHABLE: NodeAnswer = { failure: "unreachable" };

function answerOf(bytes: Buffer): NodeAnswer {
  if (bytes.length === 0) return UNREACHABLE;
  const headEnd = bytes.indexOf("\r\n\r\n");
  const head = bytes.toString("latin1", 0, Math.max(headEnd, 0));
  const status = /^HTTP\/1\.[01] (\d{3})/.exec(head)?.[1];
  const body = bytes.subarray(headEnd + 4);
  const length = Number(/^content-length: *(\d+)/im.exec(head)?.[1] ?? body.length);
  // Half of the metrics would pass for all of them.
  if (status === undefined || length !== body.length) return { failure: "unreadable" };
  return { status: Number(status), text: body.toString() };
}
