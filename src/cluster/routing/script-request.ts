// Runs scripts in the one shard that owns their declared keys. If the first script uses undeclared
// keys of other shards, it has no effect and reports them, so that the caller can run it as a
// cross-shard transaction.
import { REPLY_NOT_STORED } from "../../commands/internal/once.ts";
import { REPLY_DISCARDED } from "../../replica/apply/session-table.ts";
import { encodeOperation, OperationBuffer } from "../../commands/internal/operation.ts";
import { isLostItem, unmarkPipeline } from "../../commands/internal/pipeline-reply.ts";
import { scriptPipelineCommand } from "../../commands/internal/script.ts";
import { readUndeclared } from "../../commands/internal/txn-format.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { UndeclaredKeys } from "../../storage/txn-key-names.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import { argsOfParts } from "../../resp/args-builder.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { RespWriter } from "../../resp/writer.ts";
import { itemsOf, stringAt } from "../../resp/reply-parts.ts";
import type { ShardEndpoint } from "./shard-endpoint.ts";
import type { QueuedOperation } from "./queued-operation.ts";
import type { Failure } from "../../replica/outcome.ts";

const STAR = 0x2a;

/** The outcome of scripts that were sent together. */
export interface ScriptsOutcome {
  /** The number of scripts that were answered, counted from the first. */
  readonly answered: number;
  /**
   * The keys in other shards that the first script used without declaring them, or null. If set,
   * `answered` is 0.
   */
  readonly undeclared: UndeclaredKeys | null;
}

/**
 * Sends scripts of one connection as one operation, and answers those that ran. The shard may run
 * only the first few, for example if it reaches its time or size limit. The caller resends the
 * rest.
 */
export function runScripts(
  shard: ShardEndpoint,
  scripts: readonly QueuedOperation[],
): Promise<ScriptsOutcome> {
  const first = scripts[0]!;
  const { isWrite, sequence } = first;
  first.sentAs = formsPipeline(scripts) ? "pipeline" : "script";
  return new Promise((resolve) => {
    const request = new ScriptRequest(scripts, resolve);
    shard.submitEncoded(isWrite, encodeScripts(scripts), request, sequence);
  });
}

/** A script that has led a pipeline stays one, because its stored reply has that form. */
function formsPipeline(scripts: readonly QueuedOperation[]): boolean {
  return scripts.length > 1 || scripts[0]!.sentAs === "pipeline";
}

/** Encodes scripts as one operation. */
function encodeScripts(scripts: readonly QueuedOperation[]): Uint8Array {
  if (!formsPipeline(scripts)) return scripts[0]!.bytes;
  const buffer = new OperationBuffer(1024);
  const args = argsOfParts(scripts.map(({ bytes }) => bytes));
  encodeOperation(buffer, scriptPipelineCommand.id, 0, 0, args);
  return buffer.share();
}

/** The replies of the scripts that ran. One that was too long to store for a retry is null. */
type ScriptReplies = readonly (Uint8Array | null)[];

/** A reply target that inspects the reply for undeclared keys before passing it to the session. */
export class ScriptRequest implements ReplyTarget {
  readonly handlesUndeclared = true;
  /** The sequence number of the last script. */
  readonly last: number;
  readonly #scripts: readonly QueuedOperation[];
  readonly #target: ReplyTarget;
  readonly #onEnd: (outcome: ScriptsOutcome) => void;
  readonly #writer = new RespWriter(1024);

  constructor(scripts: readonly QueuedOperation[], onEnd: (outcome: ScriptsOutcome) => void) {
    this.#scripts = scripts;
    this.last = scripts.at(-1)!.sequence;
    this.#target = scripts[0]!.target;
    this.#onEnd = onEnd;
  }

  /** Whether this request is a pipeline, whose reply lists those of its scripts. */
  get #isPipeline(): boolean {
    return formsPipeline(this.#scripts);
  }

  get protocol(): number {
    return this.#target.protocol;
  }

  get sessionId(): number {
    return this.#target.sessionId;
  }

  get noLoop(): boolean {
    return this.#target.noLoop === true;
  }

  get acknowledged(): number {
    return this.#target.acknowledged;
  }

  get failures(): number | undefined {
    return this.#target.failures;
  }

  isAbandoned(sequence: number, waitedMs: number): boolean {
    return this.#target.isAbandoned?.(sequence, waitedMs) === true;
  }

  onTimed(command: DataCommand, usec: number, args: Args, sampledRuns: number): void {
    this.#target.onTimed?.(command, usec, args, sampledRuns);
  }

  openReply(_sequence: number): ReplyWriter {
    this.#writer.reset(this.protocol);
    return this.#writer;
  }

  closeReply(sequence: number, isRead?: boolean): void {
    this.rawReply(sequence, this.#writer.take(), isRead);
  }

  rawReply(first: number, bytes: Uint8Array, isRead?: boolean): void {
    // Without the stored reply, it is unknown how many of the scripts have run.
    if (this.#isPipeline && Buffer.compare(bytes, REPLY_NOT_STORED) === 0) {
      this.failReply(first, REPLY_DISCARDED);
      return;
    }
    const replies = this.#repliesIn(unmarkPipeline(bytes));
    const undeclared = replies[0] === null ? null : readUndeclared(replies[0]!);
    const answered = undeclared === null ? replies.length : 0;
    for (let at = 0; at < answered; at++) {
      const [{ target, sequence }, reply] = [this.#scripts[at]!, replies[at]!];
      if (reply === null) target.failReply(sequence, REPLY_DISCARDED);
      else target.rawReply(sequence, reply, isRead);
    }
    this.#onEnd({ answered, undeclared });
  }

  failReply(_sequence: number, failure: Failure): void {
    for (const { target, sequence } of this.#scripts) target.failReply(sequence, failure);
    this.#onEnd({ answered: this.#scripts.length, undeclared: null });
  }

  /**
   * Ends the request without replies, so that its scripts are queued again. Called if their keys
   * are no longer in one shard.
   */
  split(): void {
    this.#onEnd({ answered: 0, undeclared: null });
  }

  #repliesIn(bytes: Uint8Array): ScriptReplies {
    if (!this.#isPipeline) return [bytes];
    if (bytes[0] === STAR)
      return itemsOf(bytes).map((item) => (isLostItem(item) ? null : stringAt(item, 0).content));
    // A single error in place of the array applies to all scripts.
    return this.#scripts.map(() => bytes);
  }
}
