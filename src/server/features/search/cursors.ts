// The open cursors of `FT.AGGREGATE` on this node. A cursor holds the finished rows of its query,
// so it pins nothing on the shards, and later writes do not affect it.
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import type { Timer } from "../../../platform/clock.ts";
import type { Row } from "../../../search/aggregate/values.ts";
import { SearchError } from "../../../search/documents.ts";
import { QueryMemory } from "../../../search/query-memory.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { SessionUser } from "../../core/users.ts";

/** The result of a query, which is read in pages. */
export interface Cursor {
  readonly indexId: number;
  readonly user: Pick<SessionUser, "name" | "incarnation">;
  readonly rows: readonly Row[];
  readonly bytes: number;
  readonly idleMs: number;
  /** The size of a page. */
  count: number;
  /** The number of rows that have been read. */
  position: number;
}

export class Cursors implements FeaturePart {
  readonly #server: RespServer;
  readonly #open = new Map<
    number,
    { readonly cursor: Cursor; readonly memory: QueryMemory; timer: Timer }
  >();
  #bytes = 0;

  constructor(server: RespServer) {
    this.#server = server;
  }

  /**
   * Returns the new ID. It is random, so that it is unknown on other nodes and after a restart.
   *
   * @param query The memory of the query, of which only the cursor's rows remain in use.
   */
  open(cursor: Cursor, query: QueryMemory): number {
    if (this.#open.size >= limits.searchCursorsMax) {
      throw new SearchError(`ERR this node already has ${limits.searchCursorsMax} open cursors`);
    }
    const { budget } = query;
    if (this.#bytes + cursor.bytes > budget.limitBytes / 2) {
      const most = limitText(Math.floor(budget.limitBytes / 2));
      throw new SearchError(`ERR the cursors of this node would need more than ${most} of memory`);
    }
    const memory = new QueryMemory(budget);
    query.free();
    memory.allocate(cursor.bytes);
    const { random } = this.#server;
    let id = 0;
    while (id === 0 || this.#open.has(id))
      id = (random.uint32() >>> 12) * 2 ** 32 + random.uint32();
    this.#open.set(id, { cursor, memory, timer: this.#expireLater(id, cursor) });
    this.#bytes += cursor.bytes;
    return id;
  }

  /** Returns a cursor of this user and index, and restarts its idle time. */
  use(id: number, user: SessionUser, indexId: number): Cursor | null {
    const entry = this.#open.get(id);
    if (entry === undefined) return null;
    const { cursor } = entry;
    const isOwn = cursor.user.name === user.name && cursor.user.incarnation === user.incarnation;
    if (!isOwn || cursor.indexId !== indexId) return null;
    entry.timer.cancel();
    entry.timer = this.#expireLater(id, cursor);
    return cursor;
  }

  /** Does nothing if the cursor is not open. */
  close(id: number): void {
    const entry = this.#open.get(id);
    if (entry === undefined) return;
    entry.timer.cancel();
    entry.memory.free();
    this.#bytes -= entry.cursor.bytes;
    this.#open.delete(id);
  }

  /** Returns `cursor_stats` of `FT.INFO`. go-redis reads these four figures by position. */
  statsOf(indexId: number): Record<string, number> {
    const all = [...this.#open.values()];
    return {
      global_idle: all.length,
      global_total: all.length,
      index_capacity: limits.searchCursorsMax,
      index_total: all.filter(({ cursor }) => cursor.indexId === indexId).length,
    };
  }

  onServerClosed(): void {
    for (const id of this.#open.keys()) this.close(id);
  }

  #expireLater(id: number, { idleMs }: Cursor): Timer {
    return this.#server.scheduler.after(idleMs, () => this.close(id));
  }
}
