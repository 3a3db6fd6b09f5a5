// Encodes and decodes the records of the peer handshake: hello, proof and rejection. The layout is
// in docs/internals/peer-format.md, and the state machine is in handshake.ts.
import { FIRST_LEVEL, LATEST_LEVEL } from "../base/features.ts";
import { getUint53, setUint53, viewOf } from "../base/bytes.ts";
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

const VERSION_AT = 8;
const VERSION_MIN_AT = 10;
const ROLE_AT = 12;
const KIND_AT = 13;
const CLUSTER_LENGTH_AT = 14;
const RESERVED_AT = 15;
const NODE_AT = 16;
const INCARNATION_AT = 24;
const NONCE_AT = 32;

/** The first record of each side. It identifies the sender, which is not authenticated yet. */
export interface Hello {
  readonly version: number;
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
  const bytes = new Uint8Array(HELLO_HEADER_BYTES + hello.clusterId.length);
  const view = viewOf(bytes);
  bytes.set(MAGIC, 0);
  view.setUint16(VERSION_AT, hello.version, true);
  view.setUint16(VERSION_MIN_AT, hello.versionMin, true);
  bytes[ROLE_AT] = ROLES.indexOf(hello.role);
  bytes[KIND_AT] = KINDS.indexOf(hello.kind);
  bytes[CLUSTER_LENGTH_AT] = hello.clusterId.length;
  setUint53(view, NODE_AT, hello.nodeId);
  setUint53(view, INCARNATION_AT, hello.incarnation);
  bytes.set(hello.nonce, NONCE_AT);
  for (let at = 0; at < hello.clusterId.length; at++) {
    bytes[HELLO_HEADER_BYTES + at] = hello.clusterId.charCodeAt(at);
  }
  return bytes;
}

/**
 * Computes the length of a hello from its prefix.
 *
 * @param bytes At least {@link HELLO_PREFIX_BYTES} bytes, whose magic has been checked.
 * @returns The total length, or the reason to reject the hello without reading the rest.
 */
export function helloLength(bytes: Uint8Array): number | "version" | "malformed" {
  const view = viewOf(bytes);
  const version = view.getUint16(VERSION_AT, true);
  const versionMin = view.getUint16(VERSION_MIN_AT, true);
  if (version < FIRST_LEVEL || versionMin > LATEST_LEVEL) return "version";
  const idLength = bytes[CLUSTER_LENGTH_AT]!;
  if (idLength > CLUSTER_ID_BYTES_MAX || bytes[RESERVED_AT] !== 0) return "malformed";
  return HELLO_HEADER_BYTES + idLength;
}

/**
 * Decodes a hello of the length that {@link helloLength} returned. Returns null if a field is out
 * of range.
 */
export function decodeHello(bytes: Uint8Array): Hello | null {
  const view = viewOf(bytes);
  const role = ROLES[bytes[ROLE_AT]!];
  const kind = KINDS[bytes[KIND_AT]!];
  const nodeId = getUint53(view, NODE_AT);
  const incarnation = getUint53(view, INCARNATION_AT);
  if (!role || !kind) return null;
  if (nodeId > Number.MAX_SAFE_INTEGER || incarnation > Number.MAX_SAFE_INTEGER) return null;
  const clusterId = String.fromCharCode(...bytes.subarray(HELLO_HEADER_BYTES));
  if (!PRINTABLE.test(clusterId)) return null;
  return {
    version: view.getUint16(VERSION_AT, true),
    versionMin: view.getUint16(VERSION_MIN_AT, true),
    role,
    kind,
    clusterId,
    nodeId,
    incarnation,
    nonce: bytes.slice(NONCE_AT, HELLO_HEADER_BYTES),
  };
}

/** Whether `id` is printable ASCII of at most {@link CLUSTER_ID_BYTES_MAX} characters. */
export function isClusterId(id: string): boolean {
  return id.length <= CLUSTER_ID_BYTES_MAX && PRINTABLE.test(id);
}

/** Encodes a proof, the record that carries a message authentication code (MAC). */
export function encodeProof(mac: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(PROOF_BYTES);
  bytes[0] = PROOF_TAG;
  bytes.set(mac, PROOF_BYTES - MAC_BYTES);
  return bytes;
}

/** Returns the MAC of a proof, or null if its reserved bytes are not zero. Ignores the tag. */
export function decodeProof(bytes: Uint8Array): Uint8Array | null {
  return bytes[1] === 0 && bytes[2] === 0 && bytes[3] === 0
    ? bytes.subarray(PROOF_BYTES - MAC_BYTES)
    : null;
}

/** Encodes the record that notifies the dialer why it was rejected. */
export function encodeRejection(reason: RejectionReason): Uint8Array {
  const bytes = new Uint8Array(REJECTION_BYTES);
  bytes[0] = REJECTION_TAG;
  bytes[1] = Math.max(REJECTIONS.indexOf(reason), 0);
  return bytes;
}

/** Decodes a rejection record. An unknown reason code is returned as "malformed". */
export function decodeRejection(bytes: Uint8Array): RejectionReason {
  return REJECTIONS[bytes[1]!] ?? "malformed";
}
