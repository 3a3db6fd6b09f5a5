// Carries the requests of `LocalChangeSource` between nodes: it sends requests for a shard's
// changes or keys to other nodes, and serves their requests.
import { limits } from "../../base/limits/limits.ts";
import { sleep } from "../../platform/clock.ts";
import { FeedRequestType } from "../../transport/generated/messages.ts";
import type { FeedReply, FeedRequest } from "../../transport/peer-message.ts";
import type { ChangeHolds } from "./change-holds.ts";
import type { Stretch } from "./change-files.ts";
import type { SelectedChanges } from "./selected-changes.ts";
import type {
  ChangesQuery,
  CopiedKeys,
  KeysQuery,
  LocalChangeSource,
} from "./local-change-source.ts";
import type { PartQuery, ValueParts } from "./value-parts.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { HybridClock } from "../../replica/hybrid-clock.ts";
import type { PeerTransport } from "../../transport/peer-transport.ts";

/** The delay before a reply is sent again if the connection is full or not established yet. */
const SEND_RETRY_MS = 10;
const NOTHING = new Uint8Array(0);
const EMPTY_REPLY = { isKnown: false, untilMs: 0, untilCount: 0, cursor: 0, ranges: [] };

type FeedRequestFields = Omit<FeedRequest, "kind" | "request">;

interface RemoteChangeSourcesDeps {
  readonly environment: NodeEnvironment;
  readonly hlc: HybridClock;
  readonly transport: PeerTransport;
  readonly source: LocalChangeSource;
  readonly parts: ValueParts;
  readonly holds: ChangeHolds;
  readonly counterBase: number;
}

/** The request methods return null if the other node cannot serve them or does not reply. */
export class RemoteChangeSources {
  readonly #deps: RemoteChangeSourcesDeps;
  readonly #pending = new Map<number, { to: number; end: (reply: FeedReply | null) => void }>();
  #lastRequest: number;

  constructor(deps: RemoteChangeSourcesDeps) {
    this.#deps = deps;
    this.#lastRequest = deps.counterBase;
  }

  async stretches(to: number, shard: number): Promise<Stretch[] | null> {
    const after = { timeMs: 0, count: 0 };
    const fields = requestOf({ shard, after, filter: { database: null, prefix: NOTHING } });
    const numbers = (await this.#request(to, { ...fields, type: FeedRequestType.ranges }))?.ranges;
    if (numbers === undefined) return null;
    const positionAt = (at: number) => ({ timeMs: numbers[at]!, count: numbers[at + 1]! });
    return Array.from({ length: numbers.length / 4 }, (_, at) => {
      return { after: positionAt(at * 4), until: positionAt(at * 4 + 2) };
    });
  }

  async changes(to: number, query: ChangesQuery): Promise<SelectedChanges | null> {
    const { waitMs, until, bytesMax } = query;
    const waiting = { waitMs, untilMs: until?.timeMs ?? 0, untilCount: until?.count ?? 0 };
    return foundIn(await this.#request(to, { ...requestOf(query), ...waiting, bytesMax }));
  }

  async keys(to: number, query: KeysQuery): Promise<CopiedKeys | null> {
    const fields = { ...requestOf(query), type: FeedRequestType.keys, cursor: query.cursor };
    return foundIn(await this.#request(to, fields));
  }

  async part(to: number, query: PartQuery): Promise<Uint8Array | null> {
    const { shard, database, key: prefix, transfer, part, index } = query;
    const after = { timeMs: 0, count: 0 };
    const fields = requestOf({ shard, after, filter: { database, prefix } });
    // A timeout repeats the whole transfer, so allow for a node that is busy.
    const wanted = { part: { transfer, part, index }, waitMs: limits.feedReplicaStalenessMsMax };
    return foundIn(await this.#request(to, { ...fields, ...wanted }))?.data ?? null;
  }

  /** Tells a node which changes this node's consumers hold. Null means none. */
  hold(to: number, timeMs: number | null): void {
    const after = { timeMs: 0, count: 0 };
    const fields = requestOf({ shard: 0, after, filter: { database: null, prefix: NOTHING } });
    const hold = { timeMs: timeMs ?? 0 };
    this.#deps.transport.send(to, { kind: "feedRequest", request: 0, ...fields, hold });
  }

  #request(to: number, fields: FeedRequestFields): Promise<FeedReply | null> {
    const request = ++this.#lastRequest;
    const isSent = this.#deps.transport.send(to, { kind: "feedRequest", request, ...fields });
    if (!isSent) return Promise.resolve(null);
    return new Promise((resolve) => {
      const end = (reply: FeedReply | null): void => {
        this.#pending.delete(request);
        timer.cancel();
        resolve(reply);
      };
      const timeoutMs = fields.waitMs + limits.feedReplicaStalenessMsMax;
      const timer = this.#deps.environment.scheduler.after(timeoutMs, () => end(null));
      this.#pending.set(request, { to, end });
    });
  }

  onReply(from: number, reply: FeedReply): void {
    this.#deps.hlc.observe(reply.hlcMs);
    const open = this.#pending.get(reply.request);
    if (open?.to === from) open.end({ ...reply, data: Buffer.from(reply.data ?? NOTHING) });
  }

  onPeerDown(id: number): void {
    for (const { to, end } of this.#pending.values()) if (to === id) end(null);
  }

  onRequest(from: number, request: FeedRequest): void {
    if (request.hold !== undefined)
      return this.#deps.holds.onAnnounced(from, request.hold.timeMs || null);
    const own = { ...request, prefix: Buffer.from(request.prefix ?? NOTHING) };
    this.#serve(from, own).catch(this.#deps.environment.onFatal);
  }

  async #serve(to: number, fields: FeedRequest & { readonly prefix: Uint8Array }): Promise<void> {
    const { clock, scheduler } = this.#deps.environment;
    const result = await this.#buildReply(to, fields);
    const hlcMs = this.#deps.hlc.latestMs;
    const reply: FeedReply = { kind: "feedReply", request: fields.request, hlcMs, ...result };
    const endMs = clock.monotonicMs() + limits.feedReplicaStalenessMsMax;
    while (!this.#deps.transport.send(to, reply) && clock.monotonicMs() < endMs) {
      await sleep(scheduler, SEND_RETRY_MS);
    }
  }

  async #buildReply(
    from: number,
    fields: FeedRequest & { readonly prefix: Uint8Array },
  ): Promise<Omit<FeedReply, "kind" | "request" | "hlcMs">> {
    const { shard, prefix, waitMs, cursor, type, bytesMax } = fields;
    if (fields.part !== undefined) {
      const query = { ...fields.part, shard, database: fields.database, key: prefix };
      const data = await this.#deps.parts.read(from, query);
      return { ...EMPTY_REPLY, isKnown: data !== null, data: data ?? NOTHING };
    }
    if (type === FeedRequestType.ranges) {
      const ranges = this.#deps.source.stretches(shard).flatMap(({ after, until }) => {
        return [after.timeMs, after.count, until.timeMs, until.count];
      });
      return { ...EMPTY_REPLY, data: NOTHING, ranges };
    }
    const after = { timeMs: fields.afterMs, count: fields.afterCount };
    const filter = { database: fields.allDatabases ? null : fields.database, prefix };
    const until =
      fields.untilMs === 0 ? null : { timeMs: fields.untilMs, count: fields.untilCount };
    const found =
      type === FeedRequestType.keys
        ? this.#deps.source.keys({ shard, after, filter, cursor })
        : await this.#deps.source.changes({ shard, after, filter, waitMs, until, bytesMax });
    if (found === null) return { ...EMPTY_REPLY, data: NOTHING };
    const { data, until: end } = found;
    const known = { isKnown: true, untilMs: end.timeMs, untilCount: end.count, data };
    return { ...EMPTY_REPLY, ...known, cursor: (found as Partial<CopiedKeys>).cursor ?? 0 };
  }
}

function requestOf({ shard, after, filter }: Omit<KeysQuery, "cursor">): FeedRequestFields {
  const { database, prefix } = filter;
  const wanted = { database: database ?? 0, allDatabases: database === null, prefix };
  const rest = { type: FeedRequestType.changes, waitMs: 0, untilMs: 0, untilCount: 0, cursor: 0 };
  const position = { afterMs: after.timeMs, afterCount: after.count };
  return { shard, ...position, ...wanted, ...rest, bytesMax: 0, part: undefined, hold: undefined };
}

function foundIn(reply: FeedReply | null): CopiedKeys | null {
  if (reply?.isKnown !== true) return null;
  const { data = NOTHING, untilMs, untilCount, cursor } = reply;
  return { data, until: { timeMs: untilMs, count: untilCount }, cursor };
}
