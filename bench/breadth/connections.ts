// The rows of the breadth benchmark that need their own connections: connecting, TLS and Pub/Sub.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { repository } from "../../test/support/lab.ts";
import { type Argument, RespConnection } from "../../test/support/resp-connection.ts";
import { valueOf } from "../load/keys.ts";
import type { Driver } from "../measure.ts";
import { type Children, until } from "../servers/children.ts";
import { freePort } from "../servers/ports.ts";
import type { Contender } from "../servers/server.ts";

const CLIENTS = 16;
const DEPTH = 16;

type Connect = () => Promise<RespConnection>;

export interface ConnectionRow {
  readonly name: string;
  readonly hasTls: boolean;
  readonly open: (connect: Connect) => Promise<Driver>;
}

const certificate = (name: string): string => join(repository, "test/support/certificates", name);
const many = <T>(count: number, make: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => make(at)));

/** Returns a function that opens a connection. */
export function connector(port: number, hasTls: boolean): Connect {
  if (!hasTls) return () => RespConnection.open(port);
  const ca = readFileSync(certificate("authority.pem"));
  return async () => {
    const socket = connectTls({ port, host: "127.0.0.1", ca });
    await once(socket, "secureConnect");
    return new RespConnection(socket);
  };
}

/** Starts a server that accepts only TLS. */
export async function startWithTls(
  children: Children,
  { product, program }: Contender,
): Promise<{ port: number; pid: number }> {
  const port = await freePort();
  const kvorum = ["server", "--port", port, "--peer-port", await freePort(), "--fsync", "no"];
  const args = product === "kvorum" ? kvorum : ["--port", 0, "--tls-port", port, "--save", ""];
  if (product === "kvorum") args.push("--http-port", await freePort());
  args.push("--dir", children.lab.freshDirectory("tls"), "--tls-auth-clients", "no");
  args.push("--tls-cert-file", certificate("node.pem"), "--tls-key-file", certificate("node.key"));
  const server = children.start(program, args.map(String));
  await until("the server accepts TLS", [server], async () => {
    const client = await connector(port, true)();
    await client.request("SET", "ready", 1).finally(() => client.close());
    return true;
  });
  return { port, pid: server.pid };
}

async function connecting(connect: Connect): Promise<Driver> {
  const visit = async (): Promise<void> => {
    const client = await connect();
    await client.request("HELLO", 3, "AUTH", "default", "secret");
    await client.request("QUIT");
    await client.closed();
  };
  return { run: async () => (await many(CLIENTS, visit)).length, close() {} };
}

function reading(bytes: number): ConnectionRow["open"] {
  return async (connect) => {
    const clients = await many(CLIENTS, connect);
    await clients[0]!.request("SET", "value", valueOf(bytes, 1));
    const commands = Array.from({ length: DEPTH }, () => ["GET", "value"]);
    return {
      run: async () =>
        (await Promise.all(clients.map((at) => at.pipeline(commands)))).flat().length,
      close: () => clients.forEach((client) => client.close()),
    };
  };
}

function publishing(
  subscription: (at: number) => Argument[],
  bytes: number,
): ConnectionRow["open"] {
  return async (connect) => {
    const [publisher, subscribers] = [await connect(), await many(CLIENTS, connect)];
    for (const [at, subscriber] of subscribers.entries()) {
      const command = subscription(at);
      await subscriber.call(...command);
      await subscriber.readMany(command.length - 2);
    }
    const commands = Array.from({ length: 4 * DEPTH }, () => [
      "PUBLISH",
      "news",
      valueOf(bytes, 1),
    ]);
    return {
      async run() {
        await publisher.pipeline(commands);
        await Promise.all(subscribers.map((subscriber) => subscriber.readMany(commands.length)));
        return commands.length;
      },
      close: () => [publisher, ...subscribers].forEach((client) => client.close()),
    };
  };
}

const toChannel = (): string[] => ["SUBSCRIBE", "news"];
const toPatterns = (at: number): string[] => [
  "PSUBSCRIBE",
  "n*s",
  ...Array.from({ length: 10 }, (_, number) => `user:${at}:*:${number}`),
];

export const CONNECTION_ROWS: readonly ConnectionRow[] = [
  { name: "connect; hello 3 auth; quit", hasTls: false, open: connecting },
  { name: "publish to 16 subscribers", hasTls: false, open: publishing(toChannel, 64) },
  { name: "publish to 16 subscribers (large)", hasTls: false, open: publishing(toChannel, 10_000) },
  { name: "publish with 161 patterns", hasTls: false, open: publishing(toPatterns, 64) },
  { name: "connect with TLS; hello 3 auth; quit", hasTls: true, open: connecting },
  { name: "get with TLS", hasTls: true, open: reading(64) },
  { name: "get with TLS (large)", hasTls: true, open: reading(100_000) },
];
