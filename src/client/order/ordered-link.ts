// The link that the library's calls use. It keeps the order of the calls on each key, and adds the
// calls that need a dedicated connection.
import type { ReplyOrError } from "../../resp/values.ts";
import { BlockingCalls, type BlockingRequest } from "../blocking-command.ts";
import { accessOf, accessOfAll, type CommandAccess, isSlow } from "../command-keys.ts";
import { LinkDecorator } from "../link-decorator.ts";
import { type Command, type DatabaseLink, RetryPolicy } from "../link.ts";
import { AtomicBatches } from "../transactions/atomic-batches.ts";
import { type AtomicCall, AtomicLane, type AtomicOptions } from "./atomic-lane.ts";
import { CallOrder, type OrderedCall } from "./call-order.ts";
import { type PipelinedCall, PipelineLane } from "./pipeline-lane.ts";

/** What the links of one database share. */
interface SharedState {
  readonly order: CallOrder;
  readonly blocking: BlockingCalls;
  /** The lanes for `once` undefined, false and true. */
  readonly atomicLanes: readonly AtomicLane[];
}

/** The form that a command has if it runs alone. */
export interface Alternative {
  /** See `PipelinedCall`. */
  readonly mayMiss: boolean;
  run(link: DatabaseLink, retry: RetryPolicy): Promise<ReplyOrError>;
}

const NO_COMMANDS: readonly Command[] = [];
const done = (): Promise<void> => Promise.resolve();

export class OrderedLink extends LinkDecorator {
  override readonly latest: OrderedLink | undefined;
  readonly #state: SharedState;
  /** Null if calls start immediately. */
  readonly #order: CallOrder | null;
  /** The lanes for text and for bytes, first without and then with idempotency tokens. */
  readonly #lanes: readonly PipelineLane[];
  #unordered: OrderedLink | null = null;
  #closing: Promise<void> | null = null;

  constructor(link: DatabaseLink, state: SharedState = stateFor(link), isOrdered = true) {
    super(link);
    this.latest = link.latest && new OrderedLink(link.latest, state, isOrdered);
    this.#state = state;
    this.#order = isOrdered ? state.order : null;
    this.#lanes = [false, true, false, true].map((asBytes) => new PipelineLane(link, asBytes));
  }

  /** A link for the steps of a call that has its turn, and for work in the background. */
  get unordered(): OrderedLink {
    return (this.#unordered ??= new OrderedLink(this.inner, this.#state, false));
  }

  /** Whether a read of this key can run now. */
  isFree(key: string): boolean {
    return this.#state.order.isFree(key);
  }

  override call(
    command: Command,
    retry: RetryPolicy,
    asBytes: boolean,
    alternative?: Alternative,
  ): Promise<ReplyOrError> {
    const { inner } = this;
    const access = accessOf(command);
    // A read that ends at once needs no place in the order.
    if (!access.isWrite && inner.readNow && this.#order?.delays(access) !== true) {
      const reply = inner.readNow(command, asBytes);
      if (reply !== null) return reply;
    }
    const call: PipelinedCall = {
      access,
      lane: this.#laneFor(retry, asBytes),
      commands: [command],
      isBatch: false,
      retry,
      mayMiss: alternative?.mayMiss === true,
      run: (policy = retry) =>
        alternative ? alternative.run(inner, policy) : inner.call(command, policy, asBytes),
    };
    const hasSteps = alternative !== undefined || (access.keys === "all" && isSlow(command));
    return this.#run(call, hasSteps) as Promise<ReplyOrError>;
  }

  override callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry: RetryPolicy = RetryPolicy.ifNotRun,
  ): Promise<ReplyOrError[]> {
    const call: PipelinedCall = {
      access: accessOfAll(commands),
      lane: retry === RetryPolicy.token ? null : this.#laneFor(retry, asBytes),
      commands,
      isBatch: true,
      retry,
      mayMiss: false,
      run: () => this.inner.callAll(commands, asBytes, retry),
    };
    return this.#run(call, true) as Promise<ReplyOrError[]>;
  }

  /** Runs commands as a transaction. The result is null only if the call was withdrawn. */
  atomic(
    commands: readonly Command[],
    options: AtomicOptions = {},
  ): Promise<readonly ReplyOrError[] | null> {
    const lane =
      this.#state.atomicLanes[options.once === undefined ? 0 : 1 + Number(options.once)]!;
    const call: AtomicCall = {
      access: accessOfAll(commands),
      lane,
      commands,
      options,
      run: () => lane.start(call),
    };
    return this.#run(call, true);
  }

  /** Runs a call that has several steps. Later calls on its keys wait for all of them. */
  inTurn<T>(access: CommandAccess, run: (link: OrderedLink) => Promise<T>): Promise<T> {
    const call = { access, lane: null, commands: NO_COMMANDS, run: () => run(this.unordered) };
    return this.#run(call, true);
  }

  /** Resolves when the earlier calls on these keys have ended. Later calls do not wait for more. */
  after(access: CommandAccess): Promise<void> {
    return this.#order?.delays(access) === true ? this.inTurn(access, done) : done();
  }

  /** Runs a blocking command after the earlier calls on its keys. It delays no later call. */
  block(request: BlockingRequest): Promise<ReplyOrError> {
    const turn = this.after(accessOf(request.commandFor(0)));
    return this.#state.blocking.run(this.inner, request, turn);
  }

  override close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  #close(): Promise<void> {
    const { blocking, order } = this.#state;
    const busy = [...blocking.close(), order.whenSent()].filter((each) => each !== null);
    if (busy.length === 0) return this.inner.close();
    return Promise.allSettled(busy).then(() => this.inner.close());
  }

  #laneFor(retry: RetryPolicy, asBytes: boolean): PipelineLane {
    return this.#lanes[(retry === RetryPolicy.token ? 2 : 0) + Number(asBytes)]!;
  }

  #run<T>(call: OrderedCall<T>, hasSteps: boolean): Promise<T> {
    try {
      return this.#order === null ? call.run() : this.#order.run(call, hasSteps);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}

function stateFor(link: DatabaseLink): SharedState {
  const batches = new AtomicBatches(link);
  return {
    order: new CallOrder(link.clock, link.retryMs),
    blocking: new BlockingCalls(),
    atomicLanes: [0, 1, 2].map(() => new AtomicLane(link, batches)),
  };
}
