// Stores function libraries in the system data (a map that is replicated to all nodes), and indexes
// their functions by name.
import { DbError } from "../../../base/errors.ts";
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import { libraryName } from "../../../lua/function-registry.ts";
import type { ScriptFunction, ScriptLibrary } from "../../../lua/script-engine.ts";
import { type ChangeStep, runChangeSteps } from "../../core/change-steps.ts";
import type { FeaturePart } from "../../core/feature.ts";
import type { RespServer } from "../../core/resp-server.ts";
import type { FunctionLibraryService } from "../../core/services.ts";
import { dumpLibraries } from "./library-payload.ts";
import { type CallKind, callKindOf } from "./script-operation.ts";

/** The prefix of library records in the system data. */
const PREFIX = "library:";

/** Returns the error for exceeding `librariesBytesMax`. */
export function tooManyLibraries(): string {
  return (
    `ERR function libraries are limited to ${limitText(limits.librariesBytesMax)} in total. ` +
    "Remove unused libraries with FUNCTION DELETE"
  );
}

/** The ways in which FUNCTION RESTORE treats existing libraries. */
export const RESTORE_POLICIES = ["APPEND", "FLUSH", "REPLACE"] as const;
/** One of `RESTORE_POLICIES`. */
export type RestorePolicy = (typeof RESTORE_POLICIES)[number];

/** The stored JSON form of a library. The source is a latin1 string. */
interface StoredLibrary {
  readonly functions: readonly ScriptFunction[];
  readonly source: string;
}

/** The library of a function, and how its calls are encoded. */
export interface FoundFunction {
  readonly library: ScriptLibrary;
  readonly kind: CallKind;
}

export class LibraryStore implements FeaturePart, FunctionLibraryService {
  version = 0;
  readonly #server: RespServer;
  readonly #libraries = new Map<string, ScriptLibrary>();
  /** Keyed by lowercase name, because function names are case-insensitive. */
  readonly #functions = new Map<string, FoundFunction>();
  #dump: Uint8Array | null = null;
  /** Settles when the most recently queued change has finished. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(server: RespServer) {
    this.#server = server;
  }

  /** All libraries, sorted by name. */
  get all(): readonly ScriptLibrary[] {
    return [...this.#libraries.values()].sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  dump(): Uint8Array {
    return (this.#dump ??= dumpLibraries(this.all.map(({ source }) => source)));
  }

  get functionCount(): number {
    return this.#functions.size;
  }

  find(name: string): FoundFunction | undefined {
    return this.#functions.get(name) ?? this.#functions.get(name.toLowerCase());
  }

  /**
   * Checks the total size limit without compiling anything.
   *
   * @param sources The new sources. Each replaces the library with the same name.
   * @param flushes Whether they replace all existing libraries.
   * @throws DbError with the error reply if the limit would be exceeded.
   */
  requireCapacity(sources: readonly Uint8Array[], flushes = false): void {
    const names = new Set(sources.map(libraryName));
    let bytes = sources.reduce((sum, { length }) => sum + length, 0);
    for (const other of flushes ? [] : this.#libraries.values()) {
      if (!names.has(other.name)) bytes += other.source.length;
    }
    if (bytes <= limits.librariesBytesMax) return;
    throw new DbError("REFUSED", tooManyLibraries());
  }

  /**
   * Stores a library on all nodes.
   *
   * @throws DbError with the error reply if its name or a function name is already in use, or if
   *   the size limit would be exceeded.
   */
  async save(library: ScriptLibrary, replaces: boolean): Promise<void> {
    await this.#serialize(async () => {
      this.requireCapacity([library.source]);
      await this.#put(library, replaces);
    });
  }

  /**
   * Like {@link save}, for several libraries. All are checked for conflicts before the first
   * change.
   */
  async restore(given: readonly ScriptLibrary[], policy: RestorePolicy): Promise<void> {
    const sources = given.map(({ source }) => source);
    await this.#serialize(async () => {
      this.requireCapacity(sources, policy === "FLUSH");
      const steps = given.map((library): ChangeStep => () => [
        this.#put(library, policy === "REPLACE"),
      ]);
      if (policy === "FLUSH") steps.unshift(() => this.#removeAll());
      else this.#checkConflicts(given, policy === "REPLACE");
      await runChangeSteps(steps);
    });
  }

  /** Runs changes one at a time. Otherwise concurrent changes would count the same free space. */
  async #serialize(change: () => Promise<void>): Promise<void> {
    const done = this.#last.then(change);
    // Only the caller handles a failure. The next change runs either way.
    this.#last = Promise.allSettled([done]);
    await done;
    await this.#server.access?.announce("scripts");
  }

  /** @throws DbError with the error reply if a library or function name is already in use. */
  #checkConflicts(given: readonly ScriptLibrary[], replaces: boolean): void {
    const names = new Set(given.map(({ name }) => name));
    const taken = given.find(({ name }) => this.#libraries.has(name));
    if (taken !== undefined && !replaces) {
      throw new DbError("REFUSED", `ERR Library ${taken.name} already exists`);
    }
    for (const { name } of given.flatMap(({ functions }) => functions)) {
      const known = this.find(name);
      if (known !== undefined && !names.has(known.library.name)) {
        throw new DbError("REFUSED", `ERR Function ${name} already exists`);
      }
    }
  }

  async #put(library: ScriptLibrary, replaces: boolean): Promise<void> {
    const { name, functions, source } = library;
    this.#checkConflicts([library], true);
    const stored: StoredLibrary = { functions, source: Buffer.from(source).toString("latin1") };
    await this.#server.systemData.update(PREFIX + name, (present) => {
      if (present !== null && !replaces) {
        throw new DbError("REFUSED", `ERR Library '${name}' already exists`);
      }
      // The system data stores latin1 strings, so convert the UTF-8 bytes.
      return Buffer.from(JSON.stringify(stored)).toString("latin1");
    });
  }

  async remove(name: string): Promise<void> {
    await this.#server.systemData.update(PREFIX + name, (present) => {
      if (present === null) throw new DbError("REFUSED", "ERR Library not found");
      return null;
    });
    await this.#server.access?.announce("scripts");
  }

  async flush(): Promise<void> {
    await this.#serialize(() => runChangeSteps([() => this.#removeAll()]));
  }

  #removeAll(): Promise<void>[] {
    const { systemData } = this.#server;
    return this.all.map(({ name }) => systemData.set(PREFIX + name, null));
  }

  onSystemData(changed: ReadonlySet<string>): void {
    const names = [...changed].filter((name) => name.startsWith(PREFIX));
    if (names.length === 0) return;
    this.version++;
    this.#dump = null;
    // Drop all changed libraries first, because a function may have moved between them.
    for (const name of names) this.#drop(name.slice(PREFIX.length));
    for (const name of names) {
      const text = this.#server.systemData.get(name);
      if (text !== null) this.#add(name.slice(PREFIX.length), text);
    }
  }

  #drop(name: string): void {
    for (const { name: own } of this.#libraries.get(name)?.functions ?? []) {
      this.#functions.delete(own.toLowerCase());
    }
    this.#libraries.delete(name);
  }

  #add(name: string, text: string): void {
    const stored = JSON.parse(Buffer.from(text, "latin1").toString()) as StoredLibrary;
    const { functions } = stored;
    const library = { name, functions, source: Buffer.from(stored.source, "latin1") };
    this.#libraries.set(name, library);
    for (const each of functions) {
      const kind = callKindOf(each.flags, false, "", each.name);
      this.#functions.set(each.name.toLowerCase(), { library, kind });
    }
  }
}
