// What a session remembers between commands, apart from input and output.
import type { TraceParent } from "../../observe/trace-parent.ts";
import type { User } from "../acl/user.ts";
import type { Subscriber } from "../channels/subscriber.ts";
import type { TrackedClient } from "../tracking/tracked-client.ts";
import type { OpenTransaction } from "../transactions/queued-commands.ts";
import type { WatchedKeys } from "../transactions/watched-keys.ts";
import { RedirectedReads } from "./redirected-reads.ts";
import { WrittenSlots } from "./written-slots.ts";

/**
 * How fresh reads are. `linearizable`: the latest data, by the leader's lease. `quorum`: the same,
 * confirmed by a majority for this very read, through the log, whatever clocks say. `stale`: as it
 * is applied here, perhaps behind.
 */
export type Consistency = "linearizable" | "quorum" | "stale";

/** The same with a limit for what is stale. */
export interface Freshness {
  readonly consistency: Consistency;
  /** How old `stale` reads may be; older ones go to the leader. */
  readonly ageMsMax: number;
}

/** What holds unless somebody asks for something else. */
export const LATEST: Freshness = { consistency: "linearizable", ageMsMax: Infinity };

/** State that commands read and set. */
export class SessionState {
  database = 0;
  authenticated = false;
  /** Whose rights its commands have, once it is authenticated. */
  user: User;
  /** Nothing of its commands needs to be checked or noted. */
  isUnlimited = false;
  /** It is the program's in which the node runs: the limits of clients are not for its input. */
  isOwn = false;
  /** Of a client in this process: sequences that have a failure in the place of their reply. */
  failed: Set<number> | null = null;
  /** Null: it listens to no channel. */
  subscriber: Subscriber | null = null;
  /** Null: it keeps no copies of values. */
  tracking: TrackedClient | null = null;
  /** `MONITOR`: it is shown what others run. */
  isMonitor = false;
  /** Since when more waits for it than a listener may leave unread for long; monotonic ms. */
  slowSinceMs: number = Infinity;
  /** In RESP2 a client cannot tell messages from replies: who listens does little else. */
  onlyListens = false;
  name = "";
  libraryName = "";
  libraryVersion = "";
  /** Monotonic ms. */
  createdMs = 0;
  lastInteractionMs = 0;
  /** What came from the client and went to it, for CLIENT LIST. */
  inputBytes = 0;
  outputBytes = 0;
  /** `CLIENT REPLY OFF`; set by `SessionOutput.setReplies`. */
  repliesOff = false;
  noEvict = false;
  noTouch = false;
  freshness: Freshness = LATEST;
  /** Between MULTI and EXEC. */
  transaction: OpenTransaction | null = null;
  /** What waits for the outcome of an EXEC that runs: messages to publish. */
  afterCommit: (() => void)[] | null = null;
  watched: WatchedKeys | null = null;
  /**
   * What tells its writes with tokens from others; null: what they do. A request over HTTP does
   * something else when its condition does not hold any more.
   */
  request: Uint8Array | null = null;
  /** Its next command belongs to this span. */
  traceParent: TraceParent | null = null;
  /** This connection asked for the topology: it gets redirects (`--redirect auto`). */
  asksTopology = false;
  /** It asked how the cluster is, as some cluster clients do with each connection. */
  asksClusterState = false;
  /** `READONLY`: it wants to read here, whoever leads. */
  readsHere = false;
  readonly redirectedReads: RedirectedReads = new RedirectedReads();
  readonly written: WrittenSlots;
  /** It came in by the port whose clients follow redirects (`--cluster-port`). */
  onClusterPort = false;
  /** It came in by `--port`, which workers share: not by HTTP, nor from this process. */
  onMainPort = false;

  /** @param isDivided There are several shards. */
  constructor(user: User, isDivided: boolean) {
    this.user = user;
    this.written = new WrittenSlots(isDivided);
  }

  /** It is sent what it did not ask for: messages, or what others run. */
  get isListener(): boolean {
    return this.subscriber !== null || this.isMonitor;
  }

  /** Takes a user's rights; not authenticated, it has none but to log in. */
  become(user: User, authenticated: boolean): void {
    this.user = user;
    this.authenticated = authenticated;
    const isPlain = !this.onlyListens && this.tracking === null;
    this.isUnlimited = authenticated && user.isUnlimited && isPlain;
  }

  /** It has begun or ceased to listen or to track, or speaks another protocol. */
  limit(protocol: number): void {
    this.onlyListens = this.subscriber !== null && protocol === 2;
    this.become(this.user, this.authenticated);
  }
}
