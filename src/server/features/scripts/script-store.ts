// Stores script sources by SHA-1. Scripts from SCRIPT LOAD are persisted on all nodes. Scripts from
// EVAL are kept only in this node's LRU cache.
import { DbError } from "../../../base/errors.ts";
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import { BySource } from "../../../lua/by-source.ts";
import { sha1Hex } from "../../../lua/sha1.ts";
import { runChangeSteps } from "../../core/change-steps.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { PreparedScript } from "./prepared-script.ts";
import { ScriptTemplates } from "./script-templates.ts";

/** The prefix of script records in the system data, the map that is replicated to all nodes. */
const PREFIX = "script:";
/** Returns the error for exceeding `loadedScriptsBytesMax`. */
export function tooManyScripts(): string {
  const most = limitText(limits.loadedScriptsBytesMax);
  return `ERR loaded scripts are limited to ${most} in total. Remove them with SCRIPT FLUSH`;
}
/**
 * A counter in the system data. SCRIPT FLUSH increments it, so that every node clears its cache.
 */
const FLUSHES = "scripts-flushed";

export class ScriptStore implements FeaturePart {
  readonly templates: ScriptTemplates = new ScriptTemplates();
  readonly #server: RespServer;
  /** The scripts from EVAL, with the most recently used last. */
  readonly #evalCache = new Map<string, PreparedScript>();
  /**
   * Caches the SHA-1 of each source, because computing it takes longer than running most scripts.
   */
  readonly #digests = new BySource<string>();
  #newest = "";
  readonly #loaded = new Map<string, PreparedScript>();
  #loadedBytes = 0;
  /** The scripts whose SCRIPT LOAD is in flight. They already count toward the size limit. */
  readonly #loading = new Set<{ readonly sha: string; readonly bytes: number }>();
  /** The loaded scripts that this node has announced to the others. */
  readonly #announced = new Set<string>();
  #flushes = "";

  constructor(server: RespServer) {
    this.#server = server;
  }

  get count(): number {
    let count = this.#loaded.size;
    for (const sha of this.#evalCache.keys()) if (!this.#loaded.has(sha)) count++;
    return count;
  }

  get bytes(): number {
    return this.#digests.bytes + this.#loadedBytes;
  }

  /** Returns the script with this SHA-1, or null if there is none or `sha` is null. */
  find(sha: string | null): PreparedScript | null {
    if (sha === null) return null;
    const loaded = this.#loaded.get(sha);
    if (loaded !== undefined) return loaded;
    const seen = this.#evalCache.get(sha);
    if (seen === undefined) return null;
    if (sha === this.#newest) return seen;
    this.#evalCache.delete(sha);
    this.#evalCache.set(sha, seen);
    this.#newest = sha;
    return seen;
  }

  /** Caches a source from EVAL, so that EVALSHA finds it on this node. */
  cache(source: Uint8Array): void {
    const digests = this.#digests;
    const known = digests.get(source);
    if (known !== undefined) {
      this.find(known);
      return;
    }
    const sha = sha1Hex(source);
    this.#evalCache.set(sha, new PreparedScript(digests.set(source, sha)));
    this.#newest = sha;
    for (const [oldest, script] of this.#evalCache) {
      const isFew = this.#evalCache.size <= limits.evalScriptsMax;
      if (isFew && digests.bytes <= limits.loadedScriptsBytesMax) break;
      this.#evalCache.delete(oldest);
      digests.delete(script.source);
    }
  }

  /**
   * Whether a source is already stored on all nodes.
   *
   * @throws DbError if it is not, and loading it would exceed the size limit.
   */
  isLoaded(source: Uint8Array): boolean {
    const sha = sha1Hex(source);
    if (this.#loaded.has(sha)) return true;
    const added = new Map([[sha, source.length]]);
    for (const each of this.#loading) {
      if (!this.#loaded.has(each.sha)) added.set(each.sha, each.bytes);
    }
    const bytes = [...added.values()].reduce((sum, each) => sum + each, this.#loadedBytes);
    if (bytes <= limits.loadedScriptsBytesMax) return false;
    throw new DbError("REFUSED", tooManyScripts());
  }

  /** Returns the SHA-1 of a source for which `load` has nothing left to do, or null. */
  announcedDigestOf(source: Uint8Array): string | null {
    const sha = sha1Hex(source);
    return this.#announced.has(sha) ? sha : null;
  }

  /** Stores a source on all nodes. Resolves with its SHA-1 once it is durable. */
  async load(source: Uint8Array): Promise<string> {
    const sha = sha1Hex(source);
    if (!this.isLoaded(source)) await this.#store(sha, source);
    // Another client's SCRIPT LOAD may have stored the script, but not announced it yet.
    if (this.#announced.has(sha)) return sha;
    // A node that misses the script replies NOSCRIPT, which clients handle better than an error
    // here.
    await this.#server.access?.tryAnnounce("scripts");
    if (this.#loaded.has(sha)) this.#announced.add(sha);
    return sha;
  }

  async #store(sha: string, source: Uint8Array): Promise<void> {
    const pending = { sha, bytes: source.length };
    this.#loading.add(pending);
    try {
      await this.#server.systemData.set(PREFIX + sha, Buffer.from(source).toString("latin1"));
    } finally {
      this.#loading.delete(pending);
    }
  }

  /** Removes all scripts from all nodes. */
  async flush(): Promise<void> {
    const { systemData } = this.#server;
    await runChangeSteps([
      () => [...this.#loaded.keys()].map((sha) => systemData.set(PREFIX + sha, null)),
      () => [systemData.update(FLUSHES, (present) => String(Number(present ?? 0) + 1))],
    ]);
    await this.#server.access?.announce("scripts");
  }

  onSystemData(names: ReadonlySet<string>): void {
    const { systemData } = this.#server;
    for (const name of names) {
      if (!name.startsWith(PREFIX)) continue;
      const sha = name.slice(PREFIX.length);
      this.#loadedBytes -= this.#loaded.get(sha)?.source.length ?? 0;
      this.#announced.delete(sha);
      const text = systemData.get(name);
      if (text === null) this.#loaded.delete(sha);
      else this.#loaded.set(sha, new PreparedScript(Buffer.alloc(text.length, text, "latin1")));
      this.#loadedBytes += text?.length ?? 0;
    }
    const flushes = systemData.get(FLUSHES) ?? "";
    if (flushes === this.#flushes) return;
    this.#flushes = flushes;
    this.#evalCache.clear();
    this.#digests.clear();
    this.templates.clear();
  }
}
