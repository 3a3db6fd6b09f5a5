// A `node:http` server without a database. It parses a JSON request, and serializes a JSON response
// from values that it already has. Its parent sends the response, and gets the port in return.
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

/** What the server does with all further requests. */
export interface Exchange {
  readonly hasJsonBody: boolean;
  readonly status: number;
  readonly type: string | undefined;
  readonly body: Buffer;
}

let exchange: Exchange;
let json: unknown;

const server = createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on("data", (chunk: Buffer) => chunks.push(chunk));
  request.on("end", () => {
    const body = Buffer.concat(chunks);
    if (exchange.hasJsonBody) JSON.parse(body.toString());
    response.statusCode = exchange.status;
    if (exchange.type !== undefined) response.setHeader("content-type", exchange.type);
    response.end(json === undefined ? exchange.body : JSON.stringify(json));
  });
});

server.listen(0, "127.0.0.1", () => {
  process.on("message", (next: Exchange) => {
    exchange = next;
    json = next.type?.includes("json") === true ? JSON.parse(String(next.body)) : undefined;
    process.send!((server.address() as AddressInfo).port);
  });
});
process.on("disconnect", () => process.exit());
