// Encodes and decodes the records of the peer handshake: hello, proof and rejection. The layout is
// in docs/internals/peer-format.md, and the state machine is in handshake.ts.
import { ByteReader, pack } from "../base/byte-cursor.ts";
import { FIRST_LEVEL, LATEST_LEVEL } from "../base/features.ts";
import { MAC_BYTES } from "../platform/authenticator.ts";

export const NONCE_BYTES = 32;
export const CLUSTER_ID_BYTES_MAX = 64;
/**
 * The size of the part of a hello that is the same in every version: the magic bytes, the versions,
 * the role, the kind and the length of the cluster ID.
 */
export const HELLO_PREFIX_BYTES = 16;
/** The size of a hello without its cluster ID. */
export const HELLO_HEADER_BYTES = 64;
export const HELLO_BYTES_MAX: number = HELLO_HEADER_BYTES + CLUSTER_ID_BYTES_MAX;
export const PROOF_BYTES: number = 4 + MAC_BYTES;
export const REJECTION_BYTES = 4;
/** The most that one side may send before it is authenticated. */
export const UNTRUSTED_BYTES_MAX: number = HELLO_BYTES_MAX + PROOF_BYTES;

/** `0x89 K V O R U M \n`. The first byte is not text, so no HTTP or RESP request matches it. */
export const MAGIC: Uint8Array = Uint8Array.of(0x89, 0x4b, 0x56, 0x4f, 0x52, 0x55, 0x4d, 0x0a);
/** The first bytes of the records that follow the hello. Both differ from that of {@link MAGIC}. */
export const PROOF_TAG = 0x01;
export const REJECTION_TAG = 0x02;

/** The side of a connection: the dialer opened it, and the acceptor accepted it. */
export type ConnectionRole = "dialer" | "acceptor";
/**
 * The purpose of a connection: small messages (control), large messages (bulk), or one request and
 * its reply (call).
 */
export type LinkKind = "control" | "bulk" | "call";

/**
 * The reason why a handshake failed. All but "timeout" and "closed" have a code in the wire format.
 * "stale" means that the hello is from an earlier run of the node, and "present" that the node is
 * already connected (only in a cluster without a secret). "node" means a missing, duplicate or
 * unexpected node ID, and "busy" that a connection limit was reached.
 */
export type RejectionReason =
  | "version"
  | "cluster"
  | "secret"
  | "node"
  | "malformed"
  | "busy"
  | "stale"
  | "present"
  | "timeout"
  | "closed";

const ROLES: readonly (ConnectionRole | null)[] = [null, "dialer", "acceptor"];
const KINDS: readonly (LinkKind | null)[] = [null, "control", "bulk", "call"];
const REJECTIONS: readonly (RejectionReason | null)[] = [
  null,
  "version",
  "cluster",
  "secret",
  "node",
  "malformed",
  "busy",
  "stale",
  "present",
];

const PRINTABLE = /^[!-~]*$/;

/** The first record of each side. It identifies the sender, which is not authenticated yet. */
export interface Hello {
  readonly version: number;
  /** The cluster's feature level, or 1 if the sender does not know it yet. */
  readonly versionMin: number;
  readonly role: ConnectionRole;
  readonly kind: LinkKind;
  /**
   * Printable ASCII, at most {@link CLUSTER_ID_BYTES_MAX} bytes. Empty if the node has no cluster
   * yet, which is allowed only in calls.
   */
  readonly clusterId: string;
  /** 0 if the node has no ID yet, which is allowed only in calls. */
  readonly nodeId: number;
  readonly incarnation: number;
  readonly nonce: Uint8Array;
}

/** Encodes a hello. Its fields were validated when the transport was created. */
export function encodeHello(hello: Hello): Uint8Array {
  const { version, versionMin, role, kind, clusterId, nodeId, incarnation, nonce } = hello;
  return pack((out) => {
    out.bytes(MAGIC).u16(version).u16(versionMin);
    out.u8(ROLES.indexOf(role)).u8(KINDS.indexOf(kind)).u8(clusterId.length).u8(0);
    out.u53(nodeId).u53(incarnation).bytes(nonce).bytes(clusterId);
  });
}

/**
 * Computes the length of a hello from its prefix.
 *
 * @param bytes At least {@link HELLO_PREFIX_BYTES} bytes, whose magic has been checked.
 * @returns The total length, or the reason to reject the hello without reading the rest.
 */
export function helloLength(bytes: Uint8Array): number | "version" | "malformed" {
  const { version, versionMin, idLength, reserved } = readPrefix(bytes);
  if (version < FIRST_LEVEL || versionMin > LATEST_LEVEL) return "version";
  if (idLength > CLUSTER_ID_BYTES_MAX || reserved !== 0) return "malformed";
  return HELLO_HEADER_BYTES + idLength;
}

function readPrefix(bytes: Uint8Array) {
  const input = new ByteReader(bytes, MAGIC.length);
  const [version, versionMin] = [input.u16(), input.u16()];
  const [role, kind] = [ROLES[input.u8()], KINDS[input.u8()]];
  return { version, versionMin, role, kind, idLength: input.u8(), reserved: input.u8() };
}

/**
 * Decodes a hello of the length that {@link helloLength} returned. Returns null if a field is out
 * of range.
 */
export function decodeHello(bytes: Uint8Array): Hello | null {
  const { version, versionMin, role, kind } = readPrefix(bytes);
  const input = new ByteReader(bytes, HELLO_PREFIX_BYTES);
  const [nodeId, incarnation] = [input.u53(), input.u53()];
  if (!role || !kind) return null;
  if (nodeId > Number.MAX_SAFE_INTEGER || incarnation > Number.MAX_SAFE_INTEGER) return null;
  const nonce = Uint8Array.from(input.bytes(NONCE_BYTES));
  const clusterId = String.fromCharCode(...input.rest());
  if (!PRINTABLE.test(clusterId)) return null;
  return { version, versionMin, role, kind, clusterId, nodeId, incarnation, nonce };
}

/** Whether `id` is printable ASCII of at most {@link CLUSTER_ID_BYTES_MAX} characters. */
export function isClusterId(id: string): boolean {
  return id.length <= CLUSTER_ID_BYTES_MAX && PRINTABLE.test(id);
}

/** Encodes a proof, the record that carries a message authentication code (MAC). */
export function encodeProof(mac: Uint8Array): Uint8Array {
  return Uint8Array.of(PROOF_TAG, 0, 0, 0, ...mac);
}

/** Returns the MAC of a proof, or null if its reserved bytes are not zero. Ignores the tag. */
export function decodeProof(bytes: Uint8Array): Uint8Array | null {
  return bytes[1] === 0 && bytes[2] === 0 && bytes[3] === 0
    ? bytes.subarray(PROOF_BYTES - MAC_BYTES)
    : null;
}

/** Encodes the record that notifies the dialer why it was rejected. */
export function encodeRejection(reason: RejectionReason): Uint8Array {
  return Uint8Array.of(REJECTION_TAG, Math.max(REJECTIONS.indexOf(reason), 0), 0, 0);
}

/** Decodes a rejection record. An unknown reason code is returned as "malformed". */
export function decodeRejection(bytes: Uint8Array): RejectionReason {
  return REJECTIONS[bytes[1]!] ?? "malformed";
}
