// A gateway's request while it waits for a transaction of its coordinator, or takes part in one.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { slotOfKey } from "../../base/slot.ts";
import { CommandId } from "../../commands/ids.ts";
import type { TxnRequest } from "../../commands/internal/leader-requests.ts";
import {
  encodedOperation,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import { readsAllKeys } from "../../commands/internal/operation-keys.ts";
import {
  markPipeline,
  SHORT_REPLY_BYTES_MAX,
  withoutLongReplies,
} from "../../commands/internal/pipeline-reply.ts";
import { scriptsOfBatch } from "../../commands/internal/repeated-sources.ts";
import { TxnStatus } from "../../commands/internal/txn-format.ts";
import type { OperationResult } from "../../replica/cross-shard/group-run.ts";
import type { TxnOperation } from "../../replica/cross-shard/operation-run.ts";
import { decodeCall } from "../../replica/cross-shard/sharded-data.ts";
import type { Outcome } from "../../replica/outcome.ts";
import { argumentsOf } from "../../resp/args-builder.ts";
import { arrayOfContents } from "../../resp/reply-parts.ts";

const RUN_AGAIN = Uint8Array.of(TxnStatus.finished);
const TOO_LARGE = Uint8Array.of(TxnStatus.tooLarge);

export class GroupMember {
  readonly request: TxnRequest;
  /** The operations of a pipeline, or else the one operation. */
  readonly operations: readonly TxnOperation[];
  /** The declared slots. There is at least one, because the time comes from the locks. */
  readonly slots: ReadonlySet<number>;
  readonly sinceMs: number;
  readonly answer: (outcome: Outcome | Promise<Outcome>) => void;
  /** True after its group has failed for a reason that may not concern this request. */
  runsAlone = false;
  /** Whether it is `DBSIZE`, `KEYS` or `RANDOMKEY`, whose gateway can wait without locks. */
  readonly readsAllKeys: boolean;
  /** Whether it combines operations that its gateway can also run one by one. */
  readonly isBatch: boolean;
  readonly #isScriptPipeline: boolean;

  constructor(request: TxnRequest, sinceMs: number, answer: GroupMember["answer"]) {
    const { operation, protocol, shards } = request;
    const slots = shards.flatMap(({ names }) => names.keys.map((key) => slotOfKey(key)));
    this.request = request;
    this.slots = new Set(slots.length === 0 || request.flags.allSlots ? [0, ...slots] : slots);
    this.sinceMs = sinceMs;
    this.answer = answer;
    const id = operationCommandId(viewOf(operation), 0);
    this.readsAllKeys = readsAllKeys(id);
    this.isBatch = (request.flags.budgetCode ?? 0) > 0;
    this.#isScriptPipeline = id === CommandId.scriptPipeline;
    const batch = this.#isScriptPipeline ? decodeCall(operation, 2).args : null;
    const all = batch === null ? [operation] : argumentsOf(batch, 1);
    const scripts = batch && scriptsOfBatch(batch);
    const [{ writers }, isBatched] = [request, this.isBatch];
    this.operations = all.map((bytes, at) => ({
      bytes,
      script: scripts?.[at],
      protocol,
      writers,
      isBatched,
    }));
  }

  /** Returns one of the operations as its client's node had encoded it. */
  originalOf(index: number): Uint8Array {
    const { bytes, script } = this.operations[index]!;
    if (script === undefined) return bytes;
    return encodedOperation(CommandId.script, operationDatabase(bytes, 0), script);
  }

  /** Returns the reply for the gateway, given the results of at least the first operation. */
  replyOf(results: readonly OperationResult[]): Uint8Array {
    const { reply, isAborted } = results[0]!;
    // Alone, the operation may succeed, because a single shard has wider limits.
    if (reply === null || (isAborted && this.isBatch)) return TOO_LARGE;
    if (!this.#isScriptPipeline) return reply;
    return arrayOfContents(results.map((each) => each.reply!));
  }

  /** Returns what a retry gets. If the request had no effect, it simply runs again. */
  storedReplyOf(reply: Uint8Array, results: readonly OperationResult[]): Uint8Array {
    if (results.every(({ hasEffects, isAborted }) => !hasEffects && !isAborted)) return RUN_AGAIN;
    const fits = reply.length <= Math.max(limits.longRepliesBytesMax, SHORT_REPLY_BYTES_MAX);
    const isPipeline = this.#isScriptPipeline || this.isBatch;
    const marked = isPipeline ? markPipeline(reply) : reply;
    return fits ? marked : withoutLongReplies(marked);
  }
}
