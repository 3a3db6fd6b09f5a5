// One client that keeps copies of what it reads: what it wants to hear of, and what it is to be
// told.
import { plantedBugs } from "../../../base/planted-bugs.ts";
import type { Writer } from "../../../commands/command.ts";
import type { Session } from "../../core/session.ts";

/** How a client is told of changes: the options of `CLIENT TRACKING`. */
export interface TrackingOptions {
  /** Of all keys with its prefixes, whether or not it has read them. */
  readonly isBroadcast: boolean;
  /** Only of keys that it reads behind `CLIENT CACHING YES`. */
  readonly optsIn: boolean;
  /** Not of keys that it reads behind `CLIENT CACHING NO`. */
  readonly optsOut: boolean;
  /** Not of what it has changed itself. */
  readonly skipsOwn: boolean;
  /** Number of the client that is told instead; 0: none. */
  readonly redirect: number;
}

/** Keys whose copies are void; null: all copies are. */
export type VoidKeys = readonly string[] | null;

interface Message {
  readonly keys: VoidKeys;
  /** Number of the read, among the operations of the client, behind whose reply it goes out. */
  readonly behind: number;
}

/** So many keys may wait to be told; with more, all copies are void. */
const WAITING_KEYS_MAX = 16_384;
/** `CLIENT CACHING` was not said, or is over. */
const NOT_SAID = -1;
/** It holds for the next command, whichever that is. */
const NEXT = Infinity;

export class TrackedClient {
  readonly session: Session;
  options: TrackingOptions;
  /** It hears of keys that begin so; one character per byte. */
  readonly prefixes: Set<string> = new Set();
  /** The client that was to be told instead has gone. */
  isRedirectBroken = false;
  /** Its newest operation that reads. */
  newestRead = -1;
  /** Number of the operation for which `CLIENT CACHING` holds. */
  #choiceFor = NOT_SAID;
  /** By key, while writes of its own may be on their way. */
  readonly #firstReads = new Map<string, number>();
  #waiting: Message[] = [];
  #waitingKeys = 0;

  constructor(session: Session, options: TrackingOptions) {
    this.session = session;
    this.options = options;
  }

  /** `CLIENT CACHING` was said, and no command has come since. */
  get hasChosen(): boolean {
    return this.#choiceFor === NEXT;
  }

  choose(): void {
    this.#choiceFor = NEXT;
  }

  /** Whether the keys that this operation reads count; it may be asked again for the same one. */
  keeps(operation: number): boolean {
    if (this.hasChosen) this.#choiceFor = operation;
    const isChosen = this.#choiceFor === operation;
    return this.options.optsIn ? isChosen : !(this.options.optsOut && isChosen);
  }

  /** It has no copy of a key, and reads it behind what it has sent before. */
  readsFirst(name: string, operation: number): void {
    const { open } = this.session.order;
    if (open === 0) this.#firstReads.clear();
    else this.#firstReads.set(name, operation);
  }

  /** Whether a write is its own, and it wants to hear of none, or has read the key behind it. */
  skips(name: string, { session, sequence }: Writer): boolean {
    if (session !== this.session.sessionId) return false;
    const readAt = this.#firstReads.get(name) ?? 0;
    return this.options.skipsOwn || (sequence !== null && sequence < readAt);
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** Has it told that copies are void, behind the replies of all that it reads now. */
  tell(keys: VoidKeys): void {
    this.#waitingKeys += keys?.length ?? 0;
    const isAll = keys === null || this.#waitingKeys > WAITING_KEYS_MAX;
    if (isAll) {
      this.#waiting = [];
      this.#waitingKeys = 0;
    }
    const behind = plantedBugs.changeToldEarly ? -1 : this.newestRead;
    this.#waiting.push({ keys: isAll ? null : keys, behind });
  }

  /** Takes what may be told now, in order. */
  take(): readonly VoidKeys[] {
    const { acknowledged } = this.session;
    const held = this.#waiting.findIndex(({ behind }) => behind >= acknowledged);
    const taken = this.#waiting.splice(0, held === -1 ? Infinity : held).map(({ keys }) => keys);
    for (const keys of taken) this.#waitingKeys -= keys?.length ?? 0;
    return taken;
  }
}
