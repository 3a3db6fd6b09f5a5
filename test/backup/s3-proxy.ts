// An HTTP proxy on loopback that records the requests to an S3 server and injects faults.
import { once } from "node:events";
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type ServerResponse,
} from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

/** A request that has reached the proxy. */
export interface SeenRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly atMs: number;
}

/** A reply that the proxy sends without asking the server. */
export interface InjectedReply {
  readonly status: number;
  readonly body: string;
  readonly headers?: Record<string, string>;
}

/**
 * `cutRequest` forwards half of the request's body. `cutReply` and `dropReply` let the server do
 * the work, and return half or none of its reply. `hang` never replies.
 */
export type Fault = InjectedReply | "cutRequest" | "cutReply" | "dropReply" | "hang";

/** Returns a reply with an error document. */
export function errorReply(status: number, code: string): InjectedReply {
  return { status, body: `<Error><Code>${code}</Code><Message>Injected.</Message></Error>` };
}

export class S3Proxy {
  readonly seen: SeenRequest[] = [];
  /** Chooses the fault for each request. */
  faultOf: (seen: SeenRequest) => Fault | null = () => null;
  injected = 0;
  readonly #target: string;
  readonly #server = createServer((incoming, outgoing) => {
    // A client or server that is killed breaks the connection, and the proxy passes that on.
    this.#serve(incoming, outgoing).catch(() => outgoing.destroy());
  });

  private constructor(target: string) {
    this.#target = target;
  }

  static async start(target: string): Promise<S3Proxy> {
    const proxy = new S3Proxy(target);
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Gives the next requests whose method and URL match `pattern` one of the faults each. */
  inject(pattern: RegExp, ...faults: Fault[]): void {
    const earlier = this.faultOf;
    this.faultOf = (seen) =>
      (pattern.test(`${seen.method} ${seen.url}`) ? faults.shift() : null) ?? earlier(seen);
  }

  /** Returns the recorded requests whose method and URL match. */
  matching(pattern: RegExp): SeenRequest[] {
    return this.seen.filter(({ method, url }) => pattern.test(`${method} ${url}`));
  }

  [Symbol.dispose](): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method = "", url = "", headers } = incoming;
    const body = await buffer(incoming);
    const seen = { method, url, headers, atMs: performance.now() };
    this.seen.push(seen);
    const fault = this.faultOf(seen);
    if (fault !== null) this.injected++;
    if (fault === "hang") return;
    if (fault !== null && typeof fault === "object") {
      outgoing.writeHead(fault.status, fault.headers).end(fault.body);
      return;
    }
    const forwarded = request(this.#target + url, { method, headers, agent: false });
    if (fault === "cutRequest") forwarded.write(half(body), () => forwarded.destroy());
    else forwarded.end(body);
    const [reply] = (await once(forwarded, "response")) as [IncomingMessage];
    const replyBody = await buffer(reply);
    if (fault === "dropReply" || fault === "cutRequest") {
      outgoing.destroy();
      return;
    }
    outgoing.writeHead(reply.statusCode!, { ...reply.headers, connection: "keep-alive" });
    if (fault === "cutReply") outgoing.write(half(replyBody), () => outgoing.destroy());
    else outgoing.end(replyBody);
  }
}

function half(bytes: Buffer): Buffer {
  return bytes.subarray(0, bytes.length >> 1);
}
