// The base of the links that add behavior to another link. It forwards everything.
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Random } from "../platform/random.ts";
import type { ChannelNames, ReplyOrError } from "../resp/values.ts";
import type { InvalidationHandler, TrackedReads } from "./cache/tracked-reads.ts";
import type {
  Command,
  DatabaseLink,
  LinkSession,
  LinkSubscription,
  RetryPolicy,
  WriteRetries,
} from "./link.ts";
import type { Message } from "./message.ts";

export abstract class LinkDecorator implements DatabaseLink {
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  readonly retryMs: number;
  readonly database: number;
  abstract readonly latest: DatabaseLink | undefined;
  readonly writeRetries: WriteRetries | undefined;
  protected readonly inner: DatabaseLink;

  constructor(inner: DatabaseLink) {
    this.scheduler = inner.scheduler;
    this.clock = inner.clock;
    this.random = inner.random;
    this.retryMs = inner.retryMs;
    this.database = inner.database;
    this.writeRetries = inner.writeRetries;
    this.inner = inner;
  }

  abstract call(command: Command, retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError>;

  abstract callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry?: RetryPolicy,
  ): Promise<ReplyOrError[]>;

  abstract close(): Promise<void>;

  hasOneShard(): boolean {
    return this.inner.hasOneShard();
  }

  session(mayShare?: boolean): Promise<LinkSession> {
    return this.inner.session(mayShare);
  }

  listen(names: ChannelNames, onMessage: (message: Message) => void): Promise<LinkSubscription> {
    return this.inner.listen(names, onMessage);
  }

  track(onInvalidate: InvalidationHandler): TrackedReads {
    return this.inner.track(onInvalidate);
  }

  keepAlive<T>(waiting: Promise<T>): Promise<T> {
    return this.inner.keepAlive(waiting);
  }

  pause(ms: number): Promise<void> {
    return this.inner.pause(ms);
  }
}
