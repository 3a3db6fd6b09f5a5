// The definitions and aliases of all search indexes, which are stored in the system data. See
// docs/internals/search.md.
import { isSearchLoaded, loadSearch } from "../../../cluster/search/loaded-engine.ts";
import { DbError } from "../../../base/errors.ts";
import type { NodeSearch } from "../../../cluster/search/node-search.ts";
import type { IndexDefinition } from "../../../search/definition.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { SearchService, Submitter } from "../../core/services.ts";
import type { Session } from "../../core/session.ts";
import type { OpenTransaction } from "../../core/transaction-state.ts";
import { flushSubmitter } from "./flushes.ts";
import { TokenLookups } from "./token-lookups.ts";

const PREFIX = "search:";
/** A counter that each change compares and increments, so that changes are serializable. */
const VERSION = "search-version";
const ATTEMPTS_MAX = 64;
/** An index collects tokens only while flushes fail or are aborted. */
const FLUSH_TOKENS_MAX = 64;

/** An index as it is stored. Its strings have one character per byte. */
export interface NamedIndex {
  readonly name: string;
  /** The version that created the index. A later index with the same name has a higher one. */
  readonly id: number;
  readonly definition: IndexDefinition;
  readonly aliases: readonly string[];
  /** The idempotency tokens, in Base64, of the latest flushes that began after its creation. */
  readonly flushTokens?: readonly string[];
}

/** The effect of one atomic change. */
export interface CatalogChange {
  readonly put?: readonly NamedIndex[];
  readonly remove?: readonly NamedIndex[];
}

export class IndexCatalog implements FeaturePart, SearchService {
  /** Sorted by name. */
  all: readonly NamedIndex[] = [];
  /** The indexes of this node's replicas. Null in a server without a cluster node. */
  local: NodeSearch | null = null;
  readonly #server: RespServer;
  #tokens: TokenLookups | null = null;
  /** Settles when the most recently queued change has finished. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** Looks up an index by its name or an alias. */
  find(name: string): NamedIndex | undefined {
    return this.all.find((index) => index.name === name || index.aliases.includes(name));
  }

  /**
   * Makes a change, and resolves when it holds on every node.
   *
   * @param compute Derives the change from the current indexes, or throws. It receives the ID for a
   *   new index, and is called again if another node has made a change first.
   * @throws DbError with the error reply.
   */
  async change(compute: (id: number) => CatalogChange): Promise<void> {
    const done = this.#last.then(() => this.#store(compute));
    // Only the caller handles a failure. The next change runs either way.
    this.#last = Promise.allSettled([done]);
    await done;
    await this.#server.access?.announce("scripts");
  }

  async #store(compute: (id: number) => CatalogChange): Promise<void> {
    const { systemData } = this.#server;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const version = systemData.get(VERSION);
      const next = Number(version) + 1;
      const { put = [], remove = [] } = compute(next);
      const values = Object.fromEntries([
        ...remove.map(({ name }) => [PREFIX + name, ""] as const),
        ...put.map((index) => [PREFIX + index.name, JSON.stringify(index)] as const),
      ]);
      if (await systemData.compareAndSet(VERSION, version, `${next}`, values)) return;
    }
    throw new DbError("REFUSED", "TRYAGAIN search indexes are being changed concurrently");
  }

  submitterOf(session: Session, flush: CommandEntry | OpenTransaction): Submitter | null {
    if (this.all.length === 0) return null;
    const known = new Set(this.all.map(({ id }) => id));
    // A delayed attempt must not mark an index that was created after another one has finished.
    const earlier = (): NamedIndex[] => this.all.filter(({ id }) => known.has(id));
    return flushSubmitter(session, flush, {
      tokens: (this.#tokens ??= new TokenLookups(this.#server)),
      mark: (token) => this.change(() => ({ put: earlier().map((one) => withToken(one, token)) })),
      run: async (token) => {
        const isFlushed = ({ id, flushTokens }: NamedIndex): boolean =>
          token === null ? known.has(id) : flushTokens?.includes(token) === true;
        await this.change(() => ({ remove: this.all.filter(isFlushed) }));
      },
    });
  }

  onSystemData(changed: ReadonlySet<string>): void {
    if (![...changed].some((name) => name.startsWith(PREFIX))) return;
    // An unchanged index keeps its object, by which other code may cache what it derives.
    const known = new Map(this.all.map((index) => [PREFIX + index.name, index]));
    this.all = this.#server.systemData
      .entries(PREFIX)
      .map(([name, text]) =>
        changed.has(name) ? (JSON.parse(text) as NamedIndex) : known.get(name)!,
      );
    this.#updateLocal();
  }

  attach(local: NodeSearch): void {
    this.local = local;
    this.#updateLocal();
  }

  #updateLocal(): void {
    if (this.all.length === 0 || isSearchLoaded())
      return this.local?.setDefinitions(this.all.map(({ definition }) => definition));
    const onFailed = (error: unknown): void =>
      this.#server.report("error", "internal error in search", { error: String(error) });
    loadSearch().then(() => this.#updateLocal(), onFailed);
  }
}

function withToken(index: NamedIndex, token: string): NamedIndex {
  const others = index.flushTokens?.filter((each) => each !== token) ?? [];
  return { ...index, flushTokens: [...others, token].slice(-FLUSH_TOKENS_MAX) };
}
