// Sends one request to the HTTP port of another node, over the platform's network. This is not a
// general HTTP client: it uses HTTP/1.0, so that the response is not chunked and ends when the
// connection closes.
import { limits } from "../base/limits/limits.ts";
import type { Scheduler } from "../platform/clock.ts";
import type { Connection, ConnectionHandler, Network } from "../platform/network.ts";

/** A request to another node's HTTP port. */
export interface NodeHttpRequest {
  readonly host: string;
  readonly port: number;
  readonly method: "GET" | "DELETE";
  /** The URL-encoded path, including the query. */
  readonly path: string;
  /** Null if the original request was not authenticated. */
  readonly loginToken: string | null;
  readonly waitMs: number;
}

/** The response, or the reason why there is no usable one. `silent` means a timeout. */
export type NodeHttpResponse =
  | { readonly status: number; readonly text: string }
  | { readonly failure: "silent" | "unreachable" | "unreadable" };

/** Sends a request. Always resolves within `waitMs`, even if the other node does not respond. */
export function requestNode(
  network: Network,
  scheduler: Scheduler,
  { host, port, method, path, loginToken, waitMs }: NodeHttpRequest,
): Promise<NodeHttpResponse> {
  return new Promise((resolve) => {
    const parts: Buffer[] = [];
    let bytes = 0;
    let open: Connection | null = null;
    let isSettled = false;
    const end = (response: NodeHttpResponse): void => {
      if (isSettled) return;
      isSettled = true;
      timer.cancel();
      open?.destroy();
      resolve(response);
    };
    const timer = scheduler.after(waitMs, () => end({ failure: "silent" }));
    const handler: ConnectionHandler = {
      onData: (data, _view, length) => {
        bytes += length;
        if (bytes > limits.httpNodeReplyBytesMax) end({ failure: "unreadable" });
        else parts.push(Buffer.from(data.subarray(0, length)));
      },
      onDrain: () => {},
      onClose: () => end(parseResponse(Buffer.concat(parts))),
    };
    const send = (connection: Connection): void => {
      open = connection;
      const login = loginToken === null ? "" : `authorization: Bearer ${loginToken}\r\n`;
      // Send `localhost`, because a node without a password rejects other host names.
      const head = `${method} ${path} HTTP/1.0\r\nhost: localhost\r\n${login}\r\n`;
      if (isSettled) connection.destroy();
      else connection.write(Buffer.from(head));
    };
    network.connect(host, port, waitMs, () => handler).then(send, () => end(UNREACHABLE));
  });
}

const UNREACHABLE: NodeHttpResponse = { failure: "unreachable" };

function parseResponse(bytes: Buffer): NodeHttpResponse {
  if (bytes.length === 0) return UNREACHABLE;
  const headEnd = bytes.indexOf("\r\n\r\n");
  const head = bytes.toString("latin1", 0, Math.max(headEnd, 0));
  const status = /^HTTP\/1\.[01] (\d{3})/.exec(head)?.[1];
  const body = bytes.subarray(headEnd + 4);
  const length = Number(/^content-length: *(\d+)/im.exec(head)?.[1] ?? body.length);
  // Reject a truncated body, because partial metrics would look complete.
  if (status === undefined || length !== body.length) return { failure: "unreadable" };
  return { status: Number(status), text: body.toString() };
}
