// Tests sockets in I/O threads against the `Network` contract.
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import type { Connection } from "../../network.ts";
import {
  connectPair,
  describeNetwork,
  RecordingHandler,
} from "../../simulated/network-conformance.ts";
import { NodeNetwork } from "../node-network.ts";
import { NodeThreads } from "../node-threads.ts";
import { describeSockets } from "../testing/describe-sockets.ts";
import { TlsCredentials, type TlsFiles } from "../tls-credentials.ts";
import { SocketThreads } from "./socket-threads.ts";

const modules = new NodeThreads(new URL("run.ts", import.meta.url));
const threads = new SocketThreads(1, modules, (error) => {
  throw error;
});
afterAll(() => threads.close());

const settle = <T>(promise: Promise<T>): Promise<T> => promise;
const filesOf = (name: string): TlsFiles => {
  const path = (file: string): string =>
    fileURLToPath(new URL(`../../../../test/support/certificates/${file}`, import.meta.url));
  return {
    certificate: path(`${name}.pem`),
    key: path(`${name}.key`),
    authority: path("authority.pem"),
  };
};

const both = threads.open({});
const encrypted = threads.open({
  tls: { credentials: new TlsCredentials(filesOf("node")), isMutual: true, namesUsers: true },
});

describeNetwork("a thread", async () => ({
  server: both,
  client: both,
  host: "127.0.0.1",
  settle,
}));

describeNetwork("a thread with TLS", async () => ({
  server: encrypted,
  client: encrypted,
  host: "127.0.0.1",
  settle,
}));

describe("an I/O thread", () => {
  describeSockets(() => both);

  test("exchanges more data than its rings hold with a main thread socket", async () => {
    const pair = await connectPair({
      server: both,
      client: new NodeNetwork(),
      host: "127.0.0.1",
      settle,
    });
    const block = Buffer.alloc(5 * 1024 * 1024, "block");
    const ways = [
      [pair.client, pair.serverEvents],
      [pair.server, pair.clientEvents],
    ] as const;
    for (const [connection, events] of ways) {
      for (let at = 0; at < 4; at++) connection.write(block);
      await events.until((it) => it.received.length === 4 * block.length);
      expect(events.received.equals(Buffer.concat([block, block, block, block]))).toBe(true);
    }
    pair.client.destroy();
    await pair.stop();
  });

  test("delivers all data before the close, however late reading resumes", async () => {
    const events = new RecordingHandler();
    const accepted: Connection[] = [];
    const listener = await both.listen("127.0.0.1", 0, (connection) => {
      accepted.push(connection);
      return events;
    });
    const socket = connect(listener.port, "127.0.0.1");
    socket.write("first");
    await events.until((it) => it.received.length === 5);
    accepted[0]!.pause();
    socket.end(", last");
    // A transfer on another connection shows that enough time has passed.
    const other = await connectPair({ server: both, client: both, host: "127.0.0.1", settle });
    other.client.write(Buffer.from("x"));
    await other.serverEvents.until((it) => it.received.length === 1);
    expect([events.received.length, events.closes.length]).toEqual([5, 0]);
    accepted[0]!.resume();
    await events.until((it) => it.closes.length === 1);
    expect(events.received.toString()).toBe("first, last");
    other.client.destroy();
    await other.stop();
    await listener.close();
  });

  test("keeps running while it has no sockets", async () => {
    const failures: Error[] = [];
    const alone = new SocketThreads(1, modules, (error) => failures.push(error));
    const network = alone.open({});
    for (let round = 0; round < 2; round++) {
      const listener = await network.listen("127.0.0.1", 0, () => null);
      await listener.close();
      await sleep(300);
      expect(failures).toEqual([]);
    }
    alone.close();
  });

  test("delivers nothing if a connection is resumed and paused again at once", async () => {
    const farEvents = new RecordingHandler();
    const under = { server: both, client: both, host: "127.0.0.1", settle };
    const pair = await connectPair(under, farEvents);
    const block = Buffer.alloc(200_000, "block");
    pair.client.write(block);
    // At this point, the rest of the same read is already in the ring.
    await farEvents.until((it) => {
      if (it.received.length > 0) pair.server.pause();
      return it.received.length > 0;
    });
    const before = farEvents.received.length;
    pair.server.resume();
    pair.server.pause();
    const other = await connectPair(under);
    expect(farEvents.received.length).toBe(before);
    pair.server.resume();
    await farEvents.until((it) => it.received.length === block.length);
    expect(farEvents.received.equals(block)).toBe(true);
    pair.client.destroy();
    other.client.destroy();
    await pair.stop();
    await other.stop();
  });

  test("reports the name in a client's certificate", async () => {
    const credentials = new TlsCredentials(filesOf("node"));
    const [events, seen] = [new RecordingHandler(), [] as Connection[]];
    const network = threads.open({ tls: { credentials, isMutual: true, namesUsers: true } });
    const listener = await network.listen("127.0.0.1", 0, (connection) => {
      seen.push(connection);
      return events;
    });
    const client = new TlsCredentials(filesOf("renewed"));
    const options = { ...client.options, checkServerIdentity: () => undefined };
    const socket = connectTls({ port: listener.port, host: "127.0.0.1", ...options });
    await new Promise((done) => {
      socket.once("secureConnect", done);
    });
    socket.write("x");
    await events.until((it) => it.received.length === 1);
    await new Promise((done) => {
      socket.once("close", done);
      socket.destroy();
    });
    expect(seen[0]?.provedName).toBe("renewed");
    await listener.close();
  });

  test("uses replaced certificates", async () => {
    const scratch = mkdtempSync(join(tmpdir(), "kvorum-thread-"));
    const files = { ...filesOf("node"), certificate: join(scratch, "c"), key: join(scratch, "k") };
    const put = (name: string): void => {
      copyFileSync(filesOf(name).certificate, files.certificate);
      copyFileSync(filesOf(name).key, files.key);
    };
    put("expired");
    const credentials = new TlsCredentials(files);
    const network = threads.open({ tls: { credentials, isMutual: false } });
    const listener = await network.listen("127.0.0.1", 0, () => new RecordingHandler());
    const dial = (): Promise<Connection> =>
      encrypted.connect("127.0.0.1", listener.port, 2_000, () => new RecordingHandler());
    await expect(dial()).rejects.toMatchObject({ code: "CERT_HAS_EXPIRED" });
    put("renewed");
    expect(credentials.refresh()).toBe(true);
    (await dial()).destroy();
    await listener.close();
    rmSync(scratch, { recursive: true });
  });
});

describe("request IDs", () => {
  const host = "127.0.0.1";

  function startThread(lastRequestId: number): SocketThreads {
    const own = new SocketThreads(1, modules, (error) => expect.fail(error.message), lastRequestId);
    onTestFinished(() => own.close());
    return own;
  }

  test("wrap around at the largest ID of a ring record", { timeout: 20_000 }, async () => {
    const network = startThread(2 ** 24 - 2).open({});
    const listener = await network.listen(host, 0, () => new RecordingHandler());
    for (let at = 0; at < 3; at++) {
      const connection = await network.connect(
        host,
        listener.port,
        5_000,
        () => new RecordingHandler(),
      );
      expect(connection.remote).toContain(`${listener.port}`);
      connection.destroy();
    }
    await listener.close();
  });

  test("are released when a listener closes or fails to start", async () => {
    const own = startThread(0);
    const network = own.open({});
    const listener = await network.listen(host, 0, () => null);
    await expect(network.listen(host, listener.port, () => null)).rejects.toThrow(
      /EADDRINUSE|in use/,
    );
    await listener.close();
    expect(own.requestCount).toBe(0);
  });
});
