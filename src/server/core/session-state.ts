// The state that a session keeps between commands, apart from its input and output buffers.
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { RespWriter } from "../../resp/writer.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { OpenTransaction, WatchedKeys } from "./transaction-state.ts";
import type { DataCommand } from "../../commands/command.ts";
import { usesUndeclaredKeys, visitSlots } from "../../commands/internal/operation-keys.ts";
import { isScripted } from "../../commands/internal/script.ts";
import type { Args } from "../../resp/args.ts";
import { LIBRARY_CONNECTION_NAME, LIBRARY_NAME } from "../../resp/library-name.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { UNRESTRICTED_USER, type Precondition, type SessionUser } from "./users.ts";
import {
  DEFAULT_READ_CONSISTENCY,
  type ReadConsistency,
} from "../../replica/reads/read-consistency.ts";
import type { ClusterLevel } from "./cluster-level.ts";
import type { NodeServices } from "./server-options.ts";
import type { ShardDetail } from "../report/cluster-report.ts";

/** Writes the replies of an in-process client in its own format, not as RESP. */
export interface ReplyEncoder {
  /** @param isTransaction The reply stays a RESP array, and each of its elements is encoded. */
  begin(session: RespWriter, isTransaction?: boolean): ReplyWriter;
  end(isRead: boolean): void;
}

/** The per-connection state that commands read and modify. */
export class SessionState {
  database = 0;
  authenticated = false;
  /** The user whose permissions apply once the session is authenticated. */
  user: SessionUser = UNRESTRICTED_USER;
  /** Whether the session's commands can skip all permission checks and the `observer`. */
  isUnlimited = false;
  /**
   * Whether the session belongs to the application that embeds the node. The input limits for
   * clients then do not apply.
   */
  isEmbedded = false;
  /**
   * Whether the client is in this process, as for an HTTP request, and has no socket of its own.
   */
  isInProcess = false;
  /** Whether the session runs a server command for a script, and has no client. */
  isScript = false;
  /** Whether the keys of commands count for the balancer and the hot keys. */
  isLoad = true;
  /** For an in-process client, the causes of error replies by sequence number. Otherwise null. */
  causes: Map<number, ErrorCause> | null = null;
  encoder: ReplyEncoder | null = null;
  /** The sequence number of the latest EXEC. */
  execSequence = -1;
  /** That of the latest logged read. An encoder would take its reply for that of a write. */
  loggedReadSequence = -1;
  /** The modes in which the client receives data that it did not request. */
  isSubscribed = false;
  isMonitor = false;
  isRedisReplica = false;
  /** If set, called before each command that has passed the permission check. */
  observer: ((entry: CommandEntry, args: Args) => void) | null = null;
  /**
   * Whether this is a RESP2 subscriber. It may run only a few commands, because it cannot
   * distinguish messages from replies.
   */
  isResp2Subscriber = false;
  name = "";
  libraryName = "";
  libraryVersion = "";
  /** Monotonic times, in ms. */
  createdMs = 0;
  lastInteractionMs = 0;
  /** The bytes received from and sent to the client, for CLIENT LIST. */
  inputBytes = 0;
  outputBytes = 0;
  /** `CLIENT REPLY OFF`; set by `SessionOutput.setReplies`. */
  repliesOff = false;
  noEvict = false;
  noTouch = false;
  /** `CLIENT TRACKING ON NOLOOP`. */
  noLoop = false;
  /** `CLIENT ATOMIC ON`: transactions and scripts are rolled back if they fail. */
  isAtomic = false;
  /** Whether a reply may be the error of a script or function. */
  hasSentScripts = false;
  readConsistency: ReadConsistency = DEFAULT_READ_CONSISTENCY;
  /** The transaction between MULTI and EXEC, or null. */
  transaction: OpenTransaction | null = null;
  /** While an EXEC runs, the callbacks that publish its messages after it has committed. */
  afterCommit: (() => void)[] | null = null;
  watched: WatchedKeys | null = null;
  /**
   * Identifies the request that an idempotency token is used for. If it is null, the commands
   * identify it. An HTTP request needs this, because its retry sends different commands if its
   * condition no longer holds. `slot` is that of the request's first key.
   */
  tokenRequest: { readonly fingerprint: Uint8Array; readonly slot: number } | null = null;
  /**
   * The condition of an HTTP request for `ACL SETUSER`, `ACL DELUSER` and `CONFIG SET`. If there is
   * one, a change must also leave an administrator.
   */
  precondition: Precondition | null = null;
  /** Whether the connection has requested the topology, so that `--redirect auto` redirects it. */
  hasRequestedTopology = false;
  /** Null unless the connection uses the cluster port or has requested the topology. */
  knownMasters: KnownMasters | null = null;
  /** Whether the connection has sent `CLUSTER INFO`, as some cluster clients do on connecting. */
  hasRequestedClusterInfo = false;
  /** Whether the connection has sent `INFO REPORT`, which identifies Kvorum's CLI. */
  hasRequestedReport = false;
  /** `CLIENT CAPA redirect`. It has no effect, because every node accepts writes. */
  hasRedirectCapability = false;
  /** `READONLY`: reads are not redirected, whichever node is the leader. */
  isReadOnlyMode = false;
  readonly redirectedReads: RedirectedReads = new RedirectedReads();
  readonly writtenSlots: WrittenSlots;
  /** Whether the client connected to `--cluster-port`, whose clients follow redirections. */
  onClusterPort = false;
  /**
   * Whether the client connected to `--port`, which workers share. False for HTTP and in-process
   * clients.
   */
  onMainPort = false;

  /** @param isSharded Whether the cluster has several shards. */
  constructor(isSharded: boolean) {
    this.writtenSlots = new WrittenSlots(isSharded);
  }

  /** Whether the client receives unrequested data: messages, MONITOR output or replication. */
  get receivesPushes(): boolean {
    return this.isSubscribed || this.isMonitor || this.isRedisReplica;
  }

  /**
   * Sets the session's user. An unauthenticated session may run only commands with the `no_auth`
   * flag, such as AUTH, HELLO and QUIT.
   */
  setUser(user: SessionUser, authenticated: boolean): void {
    this.user = user;
    this.authenticated = authenticated;
    const isPlain = !this.isResp2Subscriber && this.observer === null;
    this.isUnlimited = authenticated && user.isUnlimited && isPlain;
  }

  /**
   * Recomputes the restrictions. Call it when `isSubscribed`, `observer` or the protocol changes.
   */
  updateRestrictions(protocol: number): void {
    this.isResp2Subscriber = this.isSubscribed && protocol === 2;
    this.setUser(this.user, this.authenticated);
  }
}

/** A session, for code that decides how to answer it, but neither runs commands nor replies. */
export interface SessionView {
  readonly state: SessionState;
  readonly server: NodeServices & { readonly level: ClusterLevel };
}

/**
 * The masters that the client of a connection is assumed to know. Most clients refresh the topology
 * on another connection, so this is the topology when the connection was opened or last informed.
 */
export interface KnownMasters {
  readonly ids: readonly number[];
  /** The slots of this node, which are empty if it was a replica. */
  readonly slots: ShardDetail["slots"];
  /** Whether the client has been sent `MOVED` to make it refresh the topology. */
  wasRedirected: boolean;
}

/** A connection that has written to more slots than this has probably written to all shards. */
const SLOTS_MAX = 64;

/**
 * The slots that a connection has written to in a sharded cluster. WAIT counts the replicas of the
 * shards that own these slots at the time of the WAIT.
 */
export class WrittenSlots {
  /** False if any slot may have been written. */
  isTracking: boolean;
  #slots: Set<number> | null = null;

  /**
   * @param isTracking False if the cluster is not sharded yet, in which case slots are not tracked.
   */
  constructor(isTracking: boolean) {
    this.isTracking = isTracking;
  }

  /** Records the slots of a write. */
  note(command: DataCommand, args: Args): void {
    if (!this.isTracking) return;
    const slots = (this.#slots ??= new Set());
    // Scripts may access keys that they do not declare.
    const isAny = isScripted(command.id) || usesUndeclaredKeys(command, args);
    if (!isAny) visitSlots(command, args, (slot) => slots.add(slot).size <= SLOTS_MAX);
    if (isAny || slots.size > SLOTS_MAX) [this.isTracking, this.#slots] = [false, null];
  }

  /** Whether a shard's slot ranges may contain a written slot. Also true if nothing was written. */
  mayBeIn(ranges: readonly (readonly [first: number, last: number])[]): boolean {
    if (this.#slots === null || this.#slots.size === 0) return true;
    for (const slot of this.#slots) {
      if (ranges.some(([first, last]) => first <= slot && slot <= last)) return true;
    }
    return false;
  }
}

/**
 * The slots for which a connection's reads have been redirected. Some clients treat a node as
 * either a master or a replica for all slots, and never send READONLY to a node that is both. If
 * such a client repeats a read after a redirection, it intends to read from this node, so the read
 * is not redirected again.
 */
export class RedirectedReads {
  /** A bitmap of slots, allocated on first use. */
  #slots: Uint8Array | null = null;

  /**
   * Records a redirection. Returns false if the connection was already redirected for this slot.
   */
  note(slot: number): boolean {
    this.#slots ??= new Uint8Array(SLOT_COUNT / 8);
    const bit = 1 << (slot & 7);
    if ((this.#slots[slot >>> 3]! & bit) !== 0) return false;
    this.#slots[slot >>> 3]! |= bit;
    return true;
  }
}

/**
 * Details that an error code does not convey. An in-process client receives them with the reply.
 */
export type ErrorCause =
  /** `failure` means that the error came from the node, not from the command. */
  | { readonly kind: "failure" | "tooManyLogins" | "snapshotRunning" | "keyRefused" }
  | {
      readonly kind: "commandRefused";
      readonly user: string;
      readonly command: string;
      /** `key` or `channel`, if a rule for the command would not be enough. */
      readonly alsoDenied: string | undefined;
    };

/** Whether the client has identified itself as the Kvorum library. */
export function isKvorumLibrary({ libraryName, name }: SessionState): boolean {
  return libraryName === LIBRARY_NAME || name === LIBRARY_CONNECTION_NAME;
}

/**
 * Whether the client is the library or the HTTP API. They check the reply to each setup command,
 * and need an error quickly, to try another node.
 */
export function isOwnClient(state: SessionState): boolean {
  return state.isInProcess || isKvorumLibrary(state);
}
