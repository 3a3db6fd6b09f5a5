// A minimal etcd client over node:http2. A gRPC library would take more CPU time from the servers.
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from "node:http2";
import { once } from "node:events";
import {
  etcdPaths,
  keysRequest,
  type MemberStatus,
  memberStatus,
  putAllRequest,
  putRequest,
  rangedKeys,
  statusRequest,
} from "./etcd-messages.ts";
import { keyOf, valueOf } from "./keys.ts";

const CALL_TIMEOUT_MS = 10_000;
/** The number of puts per preload transaction. etcd allows at most 128 operations. */
const PUTS_PER_TXN = 100;
const TXN_CONCURRENCY = 16;
const KEYS_PER_PAGE = 10_000;

/** One HTTP/2 session to one etcd member. */
export class EtcdClient {
  readonly #session: ClientHttp2Session;

  private constructor(session: ClientHttp2Session) {
    this.#session = session;
    session.on("error", () => session.destroy()); // Calls in flight fail separately.
  }

  /** Connects to a member on this host. Throws if the connection fails. */
  static async open(port: number): Promise<EtcdClient> {
    const session = connect(`http://127.0.0.1:${port}`);
    await once(session, "connect");
    return new EtcdClient(session);
  }

  /** Returns the member's status, including the ID of its leader. */
  async status(): Promise<MemberStatus> {
    return memberStatus(await this.call(etcdPaths.status, statusRequest()));
  }

  /** Puts one key, and resolves when etcd has acknowledged the write. */
  async put(key: string, value: string, timeoutMs: number = CALL_TIMEOUT_MS): Promise<void> {
    await this.call(etcdPaths.put, putRequest(key, value), timeoutMs);
  }

  /** Puts the keys numbered 0 to `count` - 1, batched into transactions. */
  async preload(count: number, valueBytes: number): Promise<void> {
    let next = 0;
    const worker = async (): Promise<void> => {
      while (next < count) {
        const from = next;
        next = Math.min(count, from + PUTS_PER_TXN);
        const pairs = Array.from({ length: next - from }, (_, offset) => {
          return [keyOf(from + offset), valueOf(valueBytes, from + offset)] as const;
        });
        await this.call(etcdPaths.txn, putAllRequest(pairs));
      }
    };
    await Promise.all(Array.from({ length: TXN_CONCURRENCY }, worker));
  }

  /**
   * Returns all keys that start with the ASCII string `prefix`, using paginated linearizable reads.
   */
  async keysWithPrefix(prefix: string): Promise<string[]> {
    const keys: string[] = [];
    const end = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
    for (let from = prefix; ; from = `${keys.at(-1)}\0`) {
      const page = await this.call(etcdPaths.range, keysRequest(from, end, KEYS_PER_PAGE));
      keys.push(...rangedKeys(page));
      if (keys.length % KEYS_PER_PAGE !== 0 || rangedKeys(page).length === 0) return keys;
    }
  }

  /** Closes the session and aborts all calls in flight. */
  close(): void {
    this.#session.destroy();
  }

  /**
   * Makes a unary gRPC call and returns the framed reply. Throws on a timeout or a non-OK status.
   */
  call(path: string, request: Buffer, timeoutMs: number = CALL_TIMEOUT_MS): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const stream = this.#session.request(grpcHeaders(path));
      const parts: Buffer[] = [];
      let status = "no status";
      const timer = setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), timeoutMs);
      const onHeaders = (headers: IncomingHttpHeaders): void => {
        const given = headers["grpc-status"]?.toString();
        if (given !== undefined) status = given === "0" ? "" : `grpc-status ${given}`;
      };
      stream.on("response", onHeaders);
      stream.on("trailers", onHeaders);
      stream.on("data", (part: Buffer) => parts.push(part));
      stream.on("error", reject);
      stream.on("close", () => {
        clearTimeout(timer);
        if (status === "") resolve(Buffer.concat(parts));
        else reject(new Error(`etcd ${path}: ${status}`));
      });
      stream.end(request);
    });
  }
}

/** The request headers of a unary gRPC call. */
export function grpcHeaders(path: string): Record<string, string> {
  return {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  };
}
