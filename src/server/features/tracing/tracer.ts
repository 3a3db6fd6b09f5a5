// Creates OpenTelemetry spans for a random sample of requests and for those that follow KV.TRACE. A
// request is timed from the start of its input batch (the input of one session that runs without
// yielding) until its reply has been sent.
import { limits } from "../../../base/limits/limits.ts";
import { INTERNAL_SPAN, SERVER_SPAN, type TraceSpan } from "../../../telemetry/span-exporter.ts";
import type { SpanExporter, SpanAttributes } from "../../../telemetry/span-exporter.ts";
import type { TraceParent } from "../../../telemetry/trace-parent.ts";
import type { Random } from "../../../platform/random.ts";
import {
  type BatchObserver,
  STAGES,
  type StageView,
} from "../../../replica/operations/stage-histograms.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { Args } from "../../../resp/args.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { Session } from "../../core/session.ts";
import type { Tracing } from "../../core/services.ts";

/** One traced request. */
class TracedRequest implements BatchObserver {
  readonly session: Session;
  readonly parent: TraceParent | null;
  readonly sequence: number;
  readonly startedMs: number;
  /** The session's previous `lastEntry`, which is restored if no command runs. */
  readonly entryBefore: CommandEntry | null;
  name = "";
  leader = 0;
  /** The IDs of the shards that the request involves. */
  shards: readonly number[] = [];
  stages: StageView | null = null;
  /** The reply writer's error count before the request ran. */
  readonly errorsBefore: number;
  /** The error code of the reply, or empty if the request succeeded. */
  error = "";

  constructor(session: Session, parent: TraceParent | null) {
    this.session = session;
    this.parent = parent;
    this.sequence = session.order.issued;
    this.startedMs = session.server.clock.monotonicMs();
    this.entryBefore = session.lastEntry;
    this.errorsBefore = session.server.writer.errors;
  }

  onForwarded(leader: number): void {
    this.leader = leader;
  }

  onApplied(stages: StageView): void {
    this.stages = stages;
  }
}

/** Samples requests and tracks them until their replies have been sent. */
export class Tracer implements FeaturePart, Tracing {
  /** Null while tracing is disabled. */
  exporter: SpanExporter | null = null;
  /** The parent span of each session's next command. */
  readonly parents: WeakMap<Session, TraceParent> = new WeakMap();
  readonly #server: RespServer;
  #random: Random;
  #sampleRatio = 0;
  /** The number of input batches until the next sampled one. */
  #untilSample = Infinity;
  /** The request whose command is running. */
  #running: TracedRequest | null = null;
  /** The requests that wait for their replies, oldest first. */
  readonly #open = new Set<TracedRequest>();

  constructor(server: RespServer) {
    this.#server = server;
    this.#random = server.random;
  }

  start(exporter: SpanExporter, random: Random, sampleRatio: number): void {
    this.exporter = exporter;
    this.#random = random;
    this.#sampleRatio = sampleRatio;
    this.#untilSample = this.#nextSampleGap();
    this.#server.replies.onSent = () => this.#onSent();
    this.#server.parts.setEnabled(this, true);
  }

  /** Returns whether the first command of this input batch is traced. */
  beforeInputBatch(session: Session): boolean {
    const parent = this.parents.get(session) ?? null;
    if (parent === null && --this.#untilSample > 0) return false;
    this.#untilSample = this.#nextSampleGap();
    this.#running = new TracedRequest(session, parent);
    session.lastEntry = null;
    return true;
  }

  admit(session: Session, { data }: CommandEntry, args: Args): boolean {
    if (this.#running?.session === session && data !== null) {
      this.#running.shards = this.#server.backend.shardsOf(data, args);
    }
    return true;
  }

  /** Starts tracking the reply of the traced command, which has run or been submitted. */
  afterInputBatch(session: Session): void {
    const request = this.#running;
    if (request === null) return;
    this.#running = null;
    const { state, lastEntry } = session;
    session.lastEntry ??= request.entryBefore;
    // The command was KV.TRACE.
    if ((this.parents.get(session) ?? null) !== request.parent) return;
    // Input that is incomplete, has to wait or is queued in a transaction is not a request yet.
    if (session.order.issued === request.sequence || state.transaction !== null) {
      if (request.parent === null) this.#untilSample = 1;
      return;
    }
    this.parents.delete(session);
    request.name = lastEntry?.name.toUpperCase().replace("|", " ") ?? "refused";
    if (session.openOperations > 0) {
      const shard = this.#server.backend.observeNewest(request, session, request.sequence);
      // The shard of a transaction is known only once it has been submitted to a log.
      if (shard !== 0) request.shards = [shard];
    }
    this.#open.add(request);
    this.#watchReply(request);
    if (this.#open.size > limits.tracedRequestsMax) this.#dropOldest();
  }

  /**
   * Drops the oldest request. Clients can block for hours, as in BLPOP, and must not prevent others
   * from being traced.
   */
  #dropOldest(): void {
    const [oldest] = this.#open;
    this.#open.delete(oldest!);
    this.exporter!.dropped++;
  }

  #watchReply(request: TracedRequest): void {
    const { session, sequence, errorsBefore } = request;
    const { writer } = this.#server;
    if (session.acknowledged <= sequence) {
      session.order.watch(sequence, (code) => {
        request.error = code;
      });
    } else if (writer.errors !== errorsBefore) request.error = writer.errorCode;
  }

  /** Finishes the requests whose replies have been sent. */
  #onSent(): void {
    for (const request of this.#open) {
      const { session, sequence } = request;
      if (session.acknowledged <= sequence && !session.closed) continue;
      this.#open.delete(request);
      if (session.acknowledged <= sequence) continue;
      const { clock, scheduler } = this.#server;
      const endMs = clock.monotonicMs();
      // Defer this, because the request's Raft log entry reports its stages only once it is fully
      // applied, which may be later in this event loop iteration.
      scheduler.soon(() => this.exporter!.add(this.#spansOf(request, endMs)));
    }
  }

  #spansOf(request: TracedRequest, endMs: number): TraceSpan[] {
    const { parent, name, stages, startedMs } = request;
    const { clock } = this.#server;
    const unixMs = clock.wallMs() - clock.monotonicMs();
    const traceId = parent?.traceId ?? this.#newId(4);
    const spanId = this.#newId(2);
    const root: TraceSpan = {
      traceId,
      spanId,
      parentSpanId: parent?.spanId ?? "",
      name,
      kind: SERVER_SPAN,
      startMs: unixMs + startedMs,
      endMs: unixMs + endMs,
      attributes: this.#attributesOf(request),
      error: request.error,
    };
    if (stages === null) return [root];
    const parts = timesOf(stages).map(([start, end], stage) => ({
      traceId,
      spanId: this.#newId(2),
      parentSpanId: spanId,
      name: STAGES[stage]!,
      kind: INTERNAL_SPAN,
      // Other requests may have started the Raft log entry before this one arrived.
      startMs: unixMs + Math.max(start, startedMs),
      endMs: unixMs + Math.max(end, startedMs),
      attributes: {},
    }));
    return [root, ...parts];
  }

  #attributesOf({ name, leader, stages, shards, error }: TracedRequest): SpanAttributes {
    return {
      "db.system.name": "kvorum",
      "db.operation.name": name,
      "kvorum.shard": shards[0] ?? SYSTEM_SHARD,
      ...(shards.length > 1 ? { "kvorum.shards": shards.join(" ") } : {}),
      ...(error === "" ? {} : { "error.type": error, "db.response.status_code": error }),
      ...(leader === 0 ? {} : { "kvorum.forwarded_to": leader }),
      ...(stages === null ? {} : { "kvorum.index": stages.index, "kvorum.term": stages.term }),
    };
  }

  #newId(words: number): string {
    const parts = Array.from({ length: words }, () => this.#random.uint32());
    // An ID of all zeros is invalid.
    parts[0] ||= 1;
    return parts.map((part) => part.toString(16).padStart(8, "0")).join("");
  }

  /**
   * Returns the number of input batches until the next sample. The distribution is geometric, so
   * every batch has the same probability.
   */
  #nextSampleGap(): number {
    if (this.#sampleRatio === 0) return Infinity;
    const chance = (this.#random.uint32() + 1) / 2 ** 32;
    return Math.max(1, Math.ceil(Math.log(chance) / Math.log(1 - this.#sampleRatio)));
  }
}

/** Returns the start and end of each stage except `total`, in monotonic milliseconds. */
function timesOf({ sinceMs, stageMs }: StageView): (readonly [number, number])[] {
  const [queue = 0, sync = 0, replicate = 0, apply = 0] = stageMs;
  const proposedMs = sinceMs + queue;
  const committedMs = proposedMs + replicate;
  return [
    [sinceMs, proposedMs],
    [proposedMs, proposedMs + sync],
    [proposedMs, committedMs],
    [committedMs, committedMs + apply],
  ];
}
