// Tests that the handshake succeeds only for a peer that has the cluster secret, whatever else it
// sends.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { HandshakeOptions } from "./handshake.ts";
import { BASE_LEVEL, LATEST_LEVEL } from "../base/features.ts";
import {
  decodeHello,
  encodeHello,
  encodeProof,
  NONCE_BYTES,
  UNTRUSTED_BYTES_MAX,
  type Hello,
} from "./handshake-format.ts";
import { runHandshake, identity, SECRET, HandshakeSide } from "./testing/handshakes.ts";
import { propertyRuns } from "../../test/support/scale.ts";

const HELLO: Hello = {
  version: LATEST_LEVEL,
  versionMin: 1,
  role: "dialer",
  kind: "control",
  clusterId: "c1",
  nodeId: 1,
  incarnation: 1,
  nonce: new Uint8Array(NONCE_BYTES).fill(0xd1),
};

function dialer(changes: Partial<HandshakeOptions> = {}): HandshakeSide {
  return new HandshakeSide({
    role: "dialer",
    identity: identity(1),
    expectedNodeId: 2,
    ...changes,
  });
}

function acceptor(changes: Partial<HandshakeOptions> = {}): HandshakeSide {
  return new HandshakeSide({ role: "acceptor", identity: identity(2), ...changes });
}

describe("handshake", () => {
  test("gives each side the identity of the other", () => {
    const near = dialer({ kind: "bulk", identity: identity(1, { incarnation: 5 }) });
    const far = acceptor({ identity: identity(2, { incarnation: 2 ** 53 - 1 }) });
    runHandshake(near, far);
    expect(near.handshake.state).toBe("done");
    expect(far.handshake.state).toBe("done");
    expect(near.handshake.peer).toMatchObject({ nodeId: 2, incarnation: 2 ** 53 - 1 });
    expect(far.handshake.peer).toMatchObject({ nodeId: 1, incarnation: 5, kind: "bulk" });
  });

  test("matches the golden bytes", () => {
    const near = dialer();
    const far = acceptor();
    near.handshake.start();
    const records: Uint8Array[] = [near.takeSent()];
    far.receive(records[0]!);
    records.push(far.takeSent());
    near.receive(records[1]!);
    records.push(near.takeSent());
    far.receive(records[2]!);
    records.push(far.takeSent());
    expect(records.map((record) => Buffer.from(record).toString("hex"))).toEqual([
      `894b564f52554d0a100001000101020001000000000000000100000000000000${"d1".repeat(32)}6331`,
      `894b564f52554d0a100001000201020002000000000000000100000000000000${"ac".repeat(32)}6331`,
      // Computed with Python's hmac over the label of each role and both hellos.
      "01000000bed3eb409474cd6899e9874b731c4af5be39140bf31521fbb491d683adf0a66f",
      "010000007168a649e31c447e6bb30b9e3d73d6d28f2b705ea2ebc1ece430590db3d0d20a",
    ]);
  });

  test.each<{
    name: string;
    near?: Partial<HandshakeOptions>;
    far?: Partial<HandshakeOptions>;
    reason: string;
  }>([
    {
      name: "a different secret",
      near: { identity: identity(1, { secret: new Uint8Array(8) }) },
      reason: "secret",
    },
    {
      name: "a dialer without a secret",
      near: { identity: identity(1, { secret: new Uint8Array(0) }) },
      reason: "secret",
    },
    {
      name: "a different cluster",
      near: { identity: identity(1, { clusterId: "c2" }) },
      reason: "cluster",
    },
    {
      name: "a dialer without a cluster, outside a call",
      near: { identity: identity(1, { clusterId: "" }) },
      reason: "cluster",
    },
    {
      name: "neither side has a cluster, outside a call",
      near: { identity: identity(1, { clusterId: "" }) },
      far: { identity: identity(2, { clusterId: "" }) },
      reason: "cluster",
    },
    {
      name: "a call between different clusters",
      near: { kind: "call", identity: identity(1, { clusterId: "c2" }) },
      reason: "cluster",
    },
    { name: "no node ID, outside a call", near: { identity: identity(0) }, reason: "node" },
    { name: "the acceptor's own ID", near: { identity: identity(2) }, reason: "node" },
    { name: "not admitted", far: { admit: () => "busy" }, reason: "busy" },
  ])("rejects the dialer and sends it the reason: $name", ({ near, far, reason }) => {
    const left = dialer({ expectedNodeId: 0, ...near });
    const right = acceptor(far);
    runHandshake(left, right);
    expect(right.handshake).toMatchObject({ state: "refused", rejection: reason });
    expect(left.handshake).toMatchObject({
      state: "refused",
      rejection: reason,
      isRejectedByPeer: true,
    });
  });

  test("rejects an acceptor whose node ID is not the expected one", () => {
    const near = dialer({ expectedNodeId: 3 });
    const far = acceptor();
    runHandshake(near, far);
    expect(near.handshake).toMatchObject({
      state: "refused",
      rejection: "node",
      isRejectedByPeer: false,
    });
    expect(far.handshake.state).toBe("proof");
  });

  test.each([
    { name: "neither side in a cluster", left: "", right: "" },
    { name: "a non-member calls a member", left: "", right: "c1" },
    { name: "a member calls a non-member", left: "c1", right: "" },
    { name: "members of the same cluster", left: "c1", right: "c1" },
  ])("accepts a call: $name", ({ left, right }) => {
    const near = dialer({
      kind: "call",
      expectedNodeId: 0,
      identity: identity(0, { clusterId: left }),
    });
    const far = acceptor({ identity: identity(0, { clusterId: right }) });
    runHandshake(near, far);
    expect(near.handshake.state).toBe("done");
    expect(far.handshake.peer).toMatchObject({ kind: "call", nodeId: 0, clusterId: left });
  });

  test.each([
    { name: "HTTP", bytes: Buffer.from("GET / HTTP/1.1\r\nHost: a\r\n\r\n") },
    { name: "RESP", bytes: Buffer.from("*1\r\n$4\r\nPING\r\n") },
    { name: "TLS", bytes: Buffer.from("16030100c8010000c40303", "hex") },
    { name: "zeros", bytes: new Uint8Array(600) },
    { name: "a rejection record", bytes: Uint8Array.of(2, 1, 0, 0) },
    { name: "a proof without a hello", bytes: encodeProof(new Uint8Array(32)) },
    { name: "a wrong last magic byte", bytes: Buffer.from("894b564f52554d0d", "hex") },
  ])("sends nothing to a client that uses another protocol: $name", ({ bytes }) => {
    const far = acceptor();
    far.receive(bytes);
    expect(far.handshake).toMatchObject({ state: "refused", rejection: "malformed" });
    expect(far.takeSent()).toHaveLength(0);
  });

  test.each([
    { name: "a peer that requires a newer version", hello: { version: 99, versionMin: 98 } },
    { name: "version 0", hello: { version: 0, versionMin: 0 } },
  ])('rejects $name with the reason "version"', ({ hello }) => {
    const far = acceptor();
    far.receive(encodeHello({ ...HELLO, ...hello }));
    expect(far.handshake).toMatchObject({ state: "refused", rejection: "version" });
    expect(far.takeSent()).toEqual(Buffer.from([2, 1, 0, 0]));
  });

  test.each([
    { level: 1, version: BASE_LEVEL - 1, versionMin: BASE_LEVEL - 1, isAccepted: false },
    { level: 1, version: BASE_LEVEL, versionMin: 1, isAccepted: false },
    { level: 1, version: BASE_LEVEL, versionMin: BASE_LEVEL - 1, isAccepted: false },
    { level: 1, version: BASE_LEVEL, versionMin: BASE_LEVEL, isAccepted: true },
    { level: BASE_LEVEL, version: BASE_LEVEL, versionMin: 1, isAccepted: true },
    { level: BASE_LEVEL, version: BASE_LEVEL - 1, versionMin: 1, isAccepted: false },
    { level: LATEST_LEVEL, version: BASE_LEVEL, versionMin: BASE_LEVEL, isAccepted: false },
  ])(
    "at level $level, accepting version $version at level $versionMin is $isAccepted in both roles",
    ({ level, version, versionMin, isAccepted }) => {
      const expected = isAccepted ? { state: "proof" } : { state: "refused", rejection: "version" };
      const far = acceptor({ identity: identity(2, { versionMin: level }) });
      far.receive(encodeHello({ ...HELLO, version, versionMin }));
      expect(far.handshake).toMatchObject(expected);
      const near = dialer({ identity: identity(1, { versionMin: level }) });
      near.handshake.start();
      near.receive(encodeHello({ ...HELLO, role: "acceptor", nodeId: 2, version, versionMin }));
      expect(near.handshake).toMatchObject(expected);
      expect(decodeHello(near.sent[0]!)).toMatchObject({
        version: LATEST_LEVEL,
        versionMin: level,
      });
    },
  );

  test("accepts a newer peer that still supports this version", () => {
    const far = acceptor();
    far.receive(encodeHello({ ...HELLO, version: LATEST_LEVEL + 1, versionMin: 1 }));
    expect(far.handshake.state).toBe("proof");
  });

  test.each([
    { name: "role", at: 12, value: 3 },
    { name: "role (same as the receiver)", at: 12, value: 2 },
    { name: "kind", at: 13, value: 0 },
    { name: "cluster ID length", at: 14, value: 65 },
    { name: "reserved byte", at: 15, value: 1 },
    { name: "node ID (2^53 or more)", at: 22, value: 0x20 },
    { name: "incarnation (2^53 or more)", at: 31, value: 1 },
    { name: "cluster ID (not printable)", at: 64, value: 0x0a },
  ])("rejects a hello with an invalid $name", ({ at, value }) => {
    const bytes = encodeHello(HELLO);
    bytes[at] = value;
    const far = acceptor();
    far.receive(bytes);
    expect(far.handshake).toMatchObject({ state: "refused", rejection: "malformed" });
  });

  test("fails if any bit of any record is flipped", () => {
    const records = recordHandshake();
    expect(replay(records, 0, records[0]!), "unchanged").toBe(true);
    for (const [turn, record] of records.entries()) {
      for (let bit = 0; bit < record.length * 8; bit++) {
        const changed = Uint8Array.from(record);
        changed[bit >> 3]! ^= 1 << (bit & 7);
        expect(replay(records, turn, changed), `word ${turn}, bit ${bit}`).toBe(false);
      }
    }
  });

  test("rejects a replayed handshake", () => {
    const records = recordHandshake();
    const far = acceptor({ nonce: new Uint8Array(NONCE_BYTES).fill(0x77) });
    far.receive(records[0]!);
    far.receive(records[2]!);
    expect(far.handshake).toMatchObject({ state: "refused", rejection: "secret" });
    const near = dialer({ nonce: new Uint8Array(NONCE_BYTES).fill(0x77) });
    near.handshake.start();
    near.receive(records[1]!);
    near.receive(records[3]!);
    expect(near.handshake).toMatchObject({ state: "refused", rejection: "secret" });
  });

  test("rejects a node's own records when they are reflected back", () => {
    const near = dialer();
    near.handshake.start();
    near.receive(near.takeSent());
    expect(near.handshake).toMatchObject({ state: "refused", rejection: "malformed" });
    // A malicious acceptor takes the dialer's proof and presents it on another connection.
    const victim = dialer({ expectedNodeId: 0 });
    victim.handshake.start();
    victim.takeSent();
    victim.receive(encodeHello({ ...HELLO, role: "acceptor", nodeId: 9 }));
    const stolen = victim.takeSent();
    const far = acceptor({ identity: identity(1) });
    far.receive(encodeHello({ ...HELLO, nodeId: 9 }));
    far.takeSent();
    far.receive(stolen);
    expect(far.handshake).toMatchObject({ state: "refused", rejection: "secret" });
  });

  test("does not consume the frames that follow it", () => {
    const near = dialer();
    const far = acceptor();
    near.handshake.start();
    far.receive(near.takeSent());
    near.receive(far.takeSent());
    expect(far.receive(Buffer.concat([near.takeSent(), Buffer.from("frames")]))).toBe(6);
  });

  test("succeeds however the input is split", async () => {
    const records = recordHandshake();
    const input = Buffer.concat([records[0]!, records[2]!]);
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 50 }), { maxLength: 200 }), (cuts) => {
        const far = acceptor();
        let at = 0;
        for (const cut of [...cuts, input.length]) {
          far.handshake.feed(input, at, Math.min(input.length, at + cut));
          at = Math.min(input.length, at + cut);
        }
        expect(far.handshake.state).toBe("done");
        expect(far.takeSent()).toEqual(Buffer.concat([records[1]!, records[3]!]));
      }),
    );
  });

  test("neither throws nor succeeds on random bytes, and buffers at most 512 bytes", async () => {
    expect(UNTRUSTED_BYTES_MAX).toBeLessThanOrEqual(512);
    const start = Buffer.from(encodeHello(HELLO));
    await fc.assert(
      fc.property(fc.nat(start.length), fc.uint8Array({ maxLength: 300 }), (kept, noise) => {
        const far = acceptor();
        far.receive(Buffer.concat([start.subarray(0, kept), noise]));
        expect(far.handshake.state).not.toBe("done");
      }),
      propertyRuns(5_000),
    );
  });
});

function recordHandshake(): Uint8Array[] {
  const near = dialer();
  const far = acceptor();
  near.handshake.start();
  const first = near.takeSent();
  far.receive(first);
  const second = far.takeSent();
  near.receive(second);
  const third = near.takeSent();
  far.receive(third);
  return [first, second, third, far.takeSent()];
}

/**
 * Whether both sides complete the handshake if record number `turn` is replaced by `changed` in
 * transit.
 */
function replay(records: readonly Uint8Array[], turn: number, changed: Uint8Array): boolean {
  const heard = records.map((record, at) => (at === turn ? changed : record));
  const near = dialer();
  const far = acceptor();
  near.handshake.start();
  near.takeSent();
  far.receive(heard[0]!);
  far.takeSent();
  near.receive(heard[1]!);
  // Deliver what the dialer actually sends at this point, unless this is the replaced record.
  far.receive(turn === 2 ? changed : near.takeSent());
  if (far.handshake.state !== "done") return false;
  near.receive(turn === 3 ? changed : far.takeSent());
  return near.handshake.state === "done";
}

test("the test secret is not empty", () => expect(SECRET.length).toBeGreaterThan(0));
