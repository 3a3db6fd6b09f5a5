// A `DatabaseLink` decorator that invalidates the client-side cache after each write, so that the
// application sees its own writes through `db.cached`.
import { LinkDecorator } from "../link-decorator.ts";
import { type Command, type DatabaseLink, type LinkSession, RetryPolicy } from "../link.ts";
import { isBytes, type ReplyOrError } from "../../resp/values.ts";
import { type CachingReader, cacheKeyOf } from "./caching-reader.ts";
import { aNumber, isText } from "../input/checks.ts";
import { encodeWord } from "../input/words.ts";

/** Commands that may change keys that are not among their arguments. */
const ALL_KEYS_COMMANDS = /^(?:FLUSHALL|FLUSHDB|SWAPDB|EVAL|EVALSHA|FCALL)$/i;

export class InvalidatingLink extends LinkDecorator {
  readonly latest: DatabaseLink | undefined;
  readonly #reads: CachingReader;

  constructor(link: DatabaseLink, reads: CachingReader) {
    super(link);
    this.latest = link.latest && new InvalidatingLink(link.latest, reads);
    this.#reads = reads;
  }

  call(command: Command, retry: RetryPolicy, asBytes: boolean): Promise<ReplyOrError> {
    const reply = this.inner.call(command, retry, asBytes);
    return retry === RetryPolicy.idempotent ? reply : this.#invalidateAfter(reply, [command]);
  }

  callAll(
    commands: readonly Command[],
    asBytes: boolean,
    retry?: RetryPolicy,
  ): Promise<ReplyOrError[]> {
    return this.#invalidateAfter(this.inner.callAll(commands, asBytes, retry), commands);
  }

  override async session(mayShare?: boolean): Promise<LinkSession> {
    const session = await this.inner.session(mayShare);
    return {
      ...session,
      callAll: (all, asBytes) => this.#invalidateAfter(session.callAll(all, asBytes), all),
    };
  }

  close(): Promise<void> {
    this.#reads.close();
    return this.inner.close();
  }

  /**
   * Invalidates every argument once the commands have finished, even if they failed. An argument
   * that is not a written key only costs an extra read.
   */
  async #invalidateAfter<T>(reply: Promise<T>, commands: readonly Command[]): Promise<T> {
    try {
      return await reply;
    } finally {
      const affectsAll = commands.some((args) => args.some(affectsAllKeys));
      this.#reads.invalidate(affectsAll ? null : commands.flatMap(cacheKeysIn));
    }
  }
}

function affectsAllKeys(arg: Command[number]): boolean {
  return typeof arg === "string" && ALL_KEYS_COMMANDS.test(arg);
}

function cacheKeysIn(args: Command): string[] {
  // The command may have been rejected because an argument is neither text nor a number nor bytes.
  const words = args.filter(
    (arg) => isText(arg) || isBytes(arg) || typeof arg === "bigint" || aNumber(arg) === null,
  );
  return words.flatMap((word) => cacheKeyOf(encodeWord(word)) ?? []);
}
