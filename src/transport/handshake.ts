// The state machine of the peer handshake, in which both sides prove that they have the cluster
// secret before any frame is sent. It does no I/O itself.
import type { Authenticator } from "../platform/authenticator.ts";
import { BASE_LEVEL, FIRST_LEVEL, LATEST_LEVEL } from "../base/features.ts";
import {
  decodeHello,
  decodeProof,
  decodeRejection,
  encodeHello,
  encodeProof,
  encodeRejection,
  type Hello,
  HELLO_PREFIX_BYTES,
  helloLength,
  isClusterId,
  type LinkKind,
  MAGIC,
  PROOF_BYTES,
  PROOF_TAG,
  REJECTION_BYTES,
  REJECTION_TAG,
  type RejectionReason,
  type ConnectionRole,
  UNTRUSTED_BYTES_MAX,
} from "./handshake-format.ts";
import { DbError } from "../base/errors.ts";

/** The identity that this node presents to its peers, and the cluster secret. */
export interface PeerIdentity {
  /** Empty if the node does not belong to a cluster yet. */
  readonly clusterId: string;
  /** 0 if the node has no ID yet. */
  readonly nodeId: number;
  /** Identifies one run of the node. It increases with every start. */
  readonly incarnation: number;
  /** The HMAC key. An empty secret proves nothing, and is only for loopback addresses. */
  readonly secret: Uint8Array;
  /** The cluster's feature level, if it is known. It is the lowest protocol version to accept. */
  readonly versionMin?: number;
  /**
   * Whether calls from other clusters are accepted now. This node then presents no cluster and no
   * ID, because the caller would otherwise hang up before it has proved the secret.
   */
  readonly hearsOtherClusters?: () => boolean;
}

/** The inputs and callbacks of one handshake. */
export interface HandshakeOptions {
  readonly role: ConnectionRole;
  /** The kind of connection that a dialer requests. An acceptor ignores this option. */
  readonly kind: LinkKind;
  readonly identity: PeerIdentity;
  /** The ID that the peer must have, or 0 to accept any node. */
  readonly expectedNodeId: number;
  readonly authenticator: Authenticator;
  /** Random bytes that are never reused. */
  readonly nonce: Uint8Array;
  readonly send: (bytes: Uint8Array) => void;
  /** Called on the acceptor once the dialer is authenticated. Returns null to admit the dialer. */
  readonly admit: (peer: Hello) => RejectionReason | null;
}

/** Domain separation: a MAC for one role or label version is not valid for another. */
const LABELS: Readonly<Record<ConnectionRole, Uint8Array>> = {
  dialer: Buffer.from("kvorum peer 1 dialer\n"),
  acceptor: Buffer.from("kvorum peer 1 acceptor\n"),
};

/**
 * One side of one handshake.
 *
 * The records are, in order: the dialer's hello, the acceptor's hello, the dialer's proof and the
 * acceptor's proof. A proof is an HMAC over the sender's role and both complete hellos, so it binds
 * the nonces, node IDs, kinds, versions and cluster IDs. A replayed proof fails because of the
 * fresh nonce, and a reflected proof fails because of the role.
 */
export class Handshake {
  /** The states "refused" and "done" are final. */
  state: "hello" | "proof" | "done" | "refused" = "hello";
  /** The peer's hello, once it has been read. It is authenticated only when `state` is "done". */
  peer: Hello | null = null;
  /** The reason why the handshake failed. Null if it has not failed. */
  rejection: RejectionReason | null = null;
  /** Whether the peer rejected the handshake, rather than this side. */
  isRejectedByPeer = false;

  readonly #options: HandshakeOptions;
  readonly #input: Uint8Array = new Uint8Array(UNTRUSTED_BYTES_MAX);
  #inputLength = 0;
  #dialerHello: Uint8Array | null = null;
  #acceptorHello: Uint8Array | null = null;
  #isAnonymous = false;

  constructor(options: HandshakeOptions) {
    this.#options = options;
  }

  /** Sends the dialer's hello. */
  start(): void {
    this.#dialerHello = this.#makeHello(this.#options.kind);
    this.#options.send(this.#dialerHello);
  }

  /**
   * Processes `bytes[from, to)`, which were received from the peer.
   *
   * @returns The number of bytes consumed. After "done", the remaining bytes belong to frames.
   */
  feed(bytes: Uint8Array, from: number, to: number): number {
    let at = from;
    while (at < to && this.state !== "done" && this.state !== "refused") {
      const wanted = this.#wantedBytes();
      while (at < to && this.#inputLength < wanted) this.#input[this.#inputLength++] = bytes[at++]!;
      this.#maybeAdvance();
    }
    return at - from;
  }

  /** Returns the length of the current record, as far as its first bytes determine it. */
  #wantedBytes(): number {
    if (this.#inputLength === 0) return 1;
    if (this.#input[0] === REJECTION_TAG) return REJECTION_BYTES;
    if (this.state === "proof") return PROOF_BYTES;
    if (this.#inputLength < HELLO_PREFIX_BYTES) return this.#inputLength + 1;
    const length = helloLength(this.#input);
    return typeof length === "number" ? length : HELLO_PREFIX_BYTES;
  }

  #maybeAdvance(): void {
    const length = this.#inputLength;
    const isRejection = this.#input[0] === REJECTION_TAG && this.#options.role === "dialer";
    if (isRejection) {
      if (length === REJECTION_BYTES) this.#onRejection();
    } else if (this.state === "proof") {
      if (this.#input[0] !== PROOF_TAG) this.#rejectSilently("malformed");
      else if (length === PROOF_BYTES) this.#maybeReject(this.#onProof());
    } else if (length <= MAGIC.length) {
      if (this.#input[length - 1] !== MAGIC[length - 1]) this.#rejectSilently("malformed");
    } else if (length >= HELLO_PREFIX_BYTES) {
      const wanted = helloLength(this.#input);
      if (typeof wanted !== "number") this.#maybeReject(wanted);
      else if (length === wanted) this.#maybeReject(this.#onHello());
    }
  }

  #onHello(): RejectionReason | null {
    const bytes = this.#takeInput();
    const hello = decodeHello(bytes);
    if (hello === null || hello.role === this.#options.role) return "malformed";
    const { role, identity } = this.#options;
    const isForeignCall =
      hello.kind === "call" && ![identity.clusterId, ""].includes(hello.clusterId);
    this.#isAnonymous =
      role === "acceptor" && isForeignCall && identity.hearsOtherClusters?.() === true;
    const reason = this.#checkHello(hello);
    if (reason !== null) return reason;
    this.peer = hello;
    this.state = "proof";
    if (role === "acceptor") {
      this.#dialerHello = bytes;
      this.#acceptorHello = this.#makeHello(hello.kind);
      this.#options.send(this.#acceptorHello);
    } else {
      this.#acceptorHello = bytes;
      this.#options.send(encodeProof(this.#proofOf("dialer")));
    }
    return null;
  }

  #onProof(): RejectionReason | null {
    const mac = decodeProof(this.#takeInput());
    if (mac === null) return "malformed";
    const isDialer = this.#options.role === "dialer";
    const expected = this.#proofOf(isDialer ? "acceptor" : "dialer");
    if (!this.#options.authenticator.equal(mac, expected)) return "secret";
    if (!this.#isCompatible(this.peer!)) return "version";
    if (!isDialer) {
      const reason = this.#options.admit(this.peer!);
      if (reason !== null) return reason;
      this.#options.send(encodeProof(this.#proofOf("acceptor")));
    }
    this.state = "done";
    return null;
  }

  /** The identity that this side presents. */
  get #identity(): PeerIdentity {
    const { identity } = this.#options;
    if (!this.#isAnonymous) return identity;
    return { ...identity, clusterId: "", nodeId: 0, versionMin: FIRST_LEVEL };
  }

  /** Checks the version, cluster and node ID of a well-formed hello. Returns null if they match. */
  #checkHello(peer: Hello): RejectionReason | null {
    const { role, kind, expectedNodeId } = this.#options;
    const identity = this.#identity;
    // A caller first learns whether the peer has the secret, which `requireNoDuplicate` needs.
    if (!(role === "dialer" && kind === "call") && !this.#isCompatible(peer)) return "version";
    if (role === "dialer" && peer.kind !== kind) return "malformed";
    const bothInClusters = peer.clusterId !== "" && identity.clusterId !== "";
    if (peer.clusterId !== identity.clusterId && (peer.kind !== "call" || bothInClusters)) {
      return "cluster";
    }
    if (peer.kind !== "call") {
      if (identity.clusterId === "") return "cluster";
      if (peer.nodeId === 0 || identity.nodeId === 0) return "node";
    }
    if (peer.nodeId !== 0 && peer.nodeId === identity.nodeId) return "node";
    if (expectedNodeId !== 0 && peer.nodeId !== expectedNodeId) return "node";
    return null;
  }

  #isCompatible({ version, versionMin }: Hello): boolean {
    const level = Math.max(versionMinOf(this.#identity), versionMin);
    // A node of the previous release announces the same version before its upgrade is finalized,
    // when it still uses older protocols.
    return level < BASE_LEVEL ? version > BASE_LEVEL : version >= level;
  }

  #makeHello(kind: LinkKind): Uint8Array {
    const { role, nonce } = this.#options;
    const identity = this.#identity;
    return encodeHello({
      version: LATEST_LEVEL,
      versionMin: versionMinOf(identity),
      role,
      kind,
      clusterId: identity.clusterId,
      nodeId: identity.nodeId,
      incarnation: identity.incarnation,
      nonce,
    });
  }

  #proofOf(role: ConnectionRole): Uint8Array {
    const { authenticator, identity } = this.#options;
    const transcript = [LABELS[role], this.#dialerHello!, this.#acceptorHello!];
    return authenticator.hmac(identity.secret, transcript);
  }

  #takeInput(): Uint8Array {
    const bytes = this.#input.slice(0, this.#inputLength);
    this.#inputLength = 0;
    return bytes;
  }

  #onRejection(): void {
    this.isRejectedByPeer = true;
    this.rejection = decodeRejection(this.#takeInput());
    this.state = "refused";
  }

  /** Fails the handshake with a peer that uses this protocol. An acceptor also sends the reason. */
  #maybeReject(reason: RejectionReason | null): void {
    if (reason === null) return;
    if (this.#options.role === "acceptor") this.#options.send(encodeRejection(reason));
    this.#rejectSilently(reason);
  }

  #rejectSilently(reason: RejectionReason): void {
    this.rejection = reason;
    this.state = "refused";
  }
}

function versionMinOf({ versionMin = FIRST_LEVEL }: PeerIdentity): number {
  return versionMin;
}

/**
 * Validates this node's identity before it is sent to peers.
 *
 * @throws DbError BAD_CONFIG if peers would reject it as malformed.
 */
export function checkedIdentity(given: PeerIdentity): PeerIdentity {
  const { clusterId, nodeId, incarnation } = given;
  if (!isClusterId(clusterId)) {
    throw new DbError("BAD_CONFIG", "a cluster ID must be at most 64 printable ASCII characters");
  }
  if (!isUint53(nodeId) || !isUint53(incarnation)) {
    throw new DbError(
      "BAD_CONFIG",
      "the node ID and incarnation must be integers from 0 to 2^53 - 1",
    );
  }
  return given;
}

function isUint53(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}
