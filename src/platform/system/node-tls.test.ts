// Tests TLS connections against the `Network` contract, and tests certificate checks and reloading.
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, test } from "vitest";
import { describeNetwork, RecordingHandler } from "../simulated/network-conformance.ts";
import { NodeNetwork } from "./node-network.ts";
import { TlsCredentials, type TlsFiles } from "./tls-credentials.ts";

const directory = fileURLToPath(new URL("../../../test/support/certificates/", import.meta.url));
const scratch = mkdtempSync(join(tmpdir(), "kvorum-tls-"));
afterAll(() => rmSync(scratch, { recursive: true }));

function filesOf(name: string, authority = "authority"): TlsFiles {
  const path = (file: string): string => join(directory, file);
  return {
    certificate: path(`${name}.pem`),
    key: path(`${name}.key`),
    authority: path(`${authority}.pem`),
  };
}

function networkOf(name: string, authority = "authority", isMutual = true): NodeNetwork {
  return new NodeNetwork({
    tls: { credentials: new TlsCredentials(filesOf(name, authority)), isMutual },
  });
}

describeNetwork("NodeNetwork with TLS", async () => ({
  server: networkOf("node"),
  client: networkOf("renewed"),
  host: "127.0.0.1",
  settle: <T>(promise: Promise<T>): Promise<T> => promise,
}));

/** Connects, and returns the received text or the reason why the connection failed. */
async function attempt(server: NodeNetwork, client: NodeNetwork): Promise<string> {
  const events = new RecordingHandler();
  const listener = await server.listen("127.0.0.1", 0, (connection) => {
    connection.write(Buffer.from("hello"));
    return new RecordingHandler();
  });
  try {
    const connection = await client.connect("127.0.0.1", listener.port, 2_000, () => events);
    await events.until((it) => it.received.length > 0 || it.closes.length > 0);
    connection.destroy();
    return events.received.toString() || "closed";
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? String(error);
  } finally {
    await listener.close();
  }
}

describe("certificate checks", () => {
  test.each([
    ["accepts a node with the same CA", "node", networkOf("renewed"), "hello"],
    ["rejects a client with a different CA", "node", networkOf("stranger"), "closed"],
    ["rejects a client with an expired certificate", "node", networkOf("expired"), "closed"],
    ["rejects an expired server certificate", "expired", networkOf("node"), "CERT_HAS_EXPIRED"],
    [
      "rejects a server with a different CA",
      "stranger",
      networkOf("node"),
      /^UNABLE_TO_VERIFY|^SELF/,
    ],
  ])("%s", async (_title, server, client, outcome) => {
    expect(await attempt(networkOf(server), client)).toMatch(outcome);
  });

  test("accepts any client if no certificate is required", async () => {
    const server = networkOf("node", "authority", false);
    expect(await attempt(server, networkOf("stranger"))).toBe("hello");
  });

  test("closes plaintext connections and rejects old TLS versions", async () => {
    const listener = await networkOf("node").listen("127.0.0.1", 0, () => new RecordingHandler());
    const heard = await new Promise<Buffer>((resolve) => {
      const pieces: Buffer[] = [];
      const socket = connect(listener.port, "127.0.0.1", () => socket.write("PING\r\n"));
      socket.on("data", (bytes) => pieces.push(bytes));
      socket.on("close", () => resolve(Buffer.concat(pieces)));
    });
    expect(heard.includes("PONG")).toBe(false);
    const old = await new Promise<string>((resolve) => {
      const options = { port: listener.port, maxVersion: "TLSv1.1", minVersion: "TLSv1" } as const;
      const socket = connectTls({ ...options, rejectUnauthorized: false });
      socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? "error"));
      socket.on("secureConnect", () => resolve("connected"));
    });
    expect(old).not.toBe("connected");
    await listener.close();
  });
});

describe("certificate files", () => {
  test("apply to new connections when replaced, unless they are invalid", async () => {
    const files = {
      certificate: join(scratch, "node.pem"),
      key: join(scratch, "node.key"),
      authority: filesOf("node").authority,
    };
    const put = (name: string): void => {
      copyFileSync(join(directory, `${name}.pem`), files.certificate);
      copyFileSync(join(directory, `${name}.key`), files.key);
    };
    put("expired");
    const credentials = new TlsCredentials(files);
    const server = new NodeNetwork({ tls: { credentials, isMutual: false } });
    expect(await attempt(server, networkOf("node"))).toBe("CERT_HAS_EXPIRED");
    expect(credentials.refresh()).toBe(false);
    put("renewed");
    expect(credentials.refresh()).toBe(true);
    expect(await attempt(server, networkOf("node"))).toBe("hello");
    writeFileSync(files.key, "no key at all");
    expect(() => credentials.refresh()).toThrow("cannot be used");
    expect(await attempt(server, networkOf("node"))).toBe("hello");
  });

  test.each([
    [{ ...filesOf("node"), key: "/nowhere" }, "cannot read /nowhere"],
    [{ ...filesOf("node"), key: filesOf("stranger").key }, "cannot be used"],
  ])("are rejected if they are unreadable or mismatched: %#", (files, message) => {
    expect(() => new TlsCredentials(files)).toThrow(message);
  });
});
