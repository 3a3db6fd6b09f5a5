// The nodes of the B+ trees of large collections: their layout, allocation, copy-on-write and
// release.
import { Wakeup } from "../../base/wakeups.ts";
import { strict } from "../../base/invariant.ts";
import { viewOf } from "../../base/bytes.ts";
import type { Arena } from "../records/arena.ts";
import { OWN_BUFFER_CLASS, PAGE_BYTES, pageClassOf, Pages } from "../records/pages.ts";
import type { EntryCursor } from "./entry-cursor.ts";
import { HANDLE_BYTES, HANDLE_CLASS, PageFlag, PageHandles } from "./page-handles.ts";
import type { Tree } from "./tree.ts";

/**
 * The size of a node's header, which has its used bytes, entry count, size class and generation.
 */
export const NODE_HEADER_BYTES = 16;
/**
 * The 32-bit words per child in an inner node. They contain the first eight bytes of the child's
 * first key, its reference and its entry count.
 */
export const CHILD_WORDS = 4;
export const CHILD_BYTES: number = CHILD_WORDS * 4;
/** Divides by `CHILD_BYTES` with a shift, which takes a twentieth of the time of a division. */
export const CHILD_SHIFT: number = Math.log2(CHILD_BYTES);
/** The word offsets within a child's slot in an inner node. */
export const CHILD_WORD1 = 1;
export const CHILD_REF = 2;
export const CHILD_COUNT = 3;

const WORD_USED = 0;
const WORD_COUNT = 1;
const GENERATION_AT = 8;
const COUNT_MASK = 0xff_ffff;
const CLASS_SHIFT = 24;
const HEIGHT_MAX = 12;
const HANDLE_PAGE_CLASS = pageClassOf(HANDLE_BYTES);
/** The generation of a leaf that only its handle refers to, so that no pin retains it. */
const UNSHARED = Number.MAX_SAFE_INTEGER;

/** Byte ranges of one buffer, such as the arguments of a command. */
export interface NameList {
  readonly count: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  offset(index: number): number;
  length(index: number): number;
}

/** Provides the contents of pages, which may be only on disk. */
export interface PageSource {
  /** If `leaf` is a handle, points the cursor of `tree` at its page and returns true. */
  enter(leaf: number, tree: Tree): boolean;
  /** Points `entries` at the contents of a page of `tree`. */
  open(handle: number, entries: EntryCursor, tree: Tree): void;
  /** Loads the pages after (1) or before (-1) the cursor. Returns null if they are in memory. */
  readAhead(tree: Tree, step: 1 | -1): Promise<void> | null;
  /** See `ExpiringCollection.expectNames`. The keys of `tree` start with the hashes of names. */
  expectNames(tree: Tree, names: NameList, from: number, step: number): void;
  /** Called when a write has replaced the page at the cursor of `tree` with an ordinary leaf. */
  onChanged(tree: Tree): void;
  /** Called when a page has left its tree. */
  onRemoved(handle: number): void;
}

/** Observes the leaves that a dry run uses. It may throw to interrupt the command. */
export interface LeafObserver {
  /** Called when an iteration has moved to another leaf. */
  onStep(tree: Tree): void;
  /** Called before the first change of the current leaf, if it is a page or must be copied. */
  beforeChange(tree: Tree): void;
  /** See `Keyspace.reportCopy`. */
  onCopy(bytes: number, isReference?: boolean): void;
}

/**
 * A pin, which keeps a past state readable for a snapshot or a long read, and retains its nodes.
 */
export interface NodeHolder {
  /** Nodes created in this generation or earlier may belong to the pinned state. */
  readonly generation: number;
  readonly nodes: HeldNodes;
  /**
   * The greatest version index in the pinned state, if the holder reloads offloaded values. It then
   * needs no tree that is offloaded with such a version, and none that is loaded with a later one.
   */
  readonly reloadsUpTo?: number | undefined;
}

/** The nodes that have left their trees and are retained for a pinned state, as parallel arrays. */
export class HeldNodes {
  readonly refs: number[] = [];
  /** The generation in which each node left its tree. */
  readonly ends: number[] = [];
}

/** A tree that belongs to no key anymore and is being freed incrementally. */
interface DetachedTree {
  /** The generation in which the tree was detached from its key. */
  readonly end: number;
  /** The version index of its record if the tree was only offloaded, and otherwise infinity. */
  readonly version: number;
  /** The nodes still to be freed, and their heights above the leaves. */
  readonly refs: number[];
  readonly heights: number[];
}

/**
 * Allocates and frees tree nodes.
 *
 * Each node stores the generation in which it was created. Pinning a state or starting tentative
 * writes ends the current generation. Older nodes are then copied instead of changed, along the
 * path from the root, and the originals are retained until they are no longer needed.
 */
export class TreeNodes {
  readonly pages: Pages;
  /** Nodes of this generation or earlier are copied before a change. 0 if no node is copied. */
  frozenGeneration = 0;
  generation = 1;
  /** The size of the nodes that have left their trees and are retained for pinned states. */
  heldBytes = 0;
  readonly handles: PageHandles;
  /** The handles that have left their trees, and are freed when their read or write ends. */
  readonly releasedDuringIo: Set<number> = new Set();
  /** Null with the memory engine. */
  source: PageSource | null = null;
  observer: LeafObserver | null = null;
  /** The size from which a tree has leaves of `largeLeafBytes`, which are suitable as pages. */
  largeTreeBytes: number = Infinity;
  largeLeafBytes = 0;
  /** Whether any tree has ever reached `largeTreeBytes`. */
  hasLargeTree = false;
  /** Increases when the roots in records may have changed without a write. */
  layoutChanges = 0;
  readonly #arena: Arena;
  readonly #holders: NodeHolder[] = [];
  readonly #detached: DetachedTree[] = [];
  /**
   * The generation before the tentative writes began, or -1 if none are in progress, and the nodes
   * that those writes have created and released.
   */
  #tentativeGeneration = -1;
  #tentativeCreated = new Set<number>();
  readonly #tentativeReleased: number[] = [];

  constructor(arena: Arena) {
    this.#arena = arena;
    this.pages = new Pages(arena);
    this.handles = new PageHandles(arena);
  }

  /** The maximum number of nodes on a path from the root to a leaf. */
  static readonly heightMax: number = HEIGHT_MAX;

  /** Allocates an empty node with at least `capacityBytes` of space after its header. */
  allocate(capacityBytes: number): number {
    const ref = this.#allocate(capacityBytes, this.generation);
    if (this.#tentativeGeneration !== -1) this.#tentativeCreated.add(ref);
    return ref;
  }

  #allocate(capacityBytes: number, generation: number): number {
    const pageClass = pageClassOf(capacityBytes + NODE_HEADER_BYTES);
    const ref =
      pageClass === OWN_BUFFER_CLASS
        ? this.pages.allocateOwn(capacityBytes + NODE_HEADER_BYTES)
        : this.pages.allocate(pageClass);
    const number = ref >>> 16;
    const base = (ref & 0xffff) << 2;
    this.#arena.words[number]![base + WORD_USED] = 0;
    this.#arena.words[number]![base + WORD_COUNT] = pageClass << CLASS_SHIFT;
    this.#setGeneration(ref, generation);
    return ref;
  }

  /** Allocates a leaf with a copy of `count` encoded entries. */
  allocateLeaf(entries: Uint8Array, count: number, spareBytes = 0): number {
    return this.#fill(this.allocate(entries.length + spareBytes), entries, count);
  }

  #fill(leaf: number, entries: Uint8Array, count: number): number {
    this.#arena.bytes[leaf >>> 16]!.set(entries, this.bodyAt(leaf));
    this.setUsedBytes(leaf, entries.length);
    this.setCount(leaf, count);
    return leaf;
  }

  /** Returns the used bytes of a node that is not a handle. */
  bodyOf(ref: number): Buffer {
    const from = this.bodyAt(ref);
    return this.#arena.bytes[ref >>> 16]!.subarray(from, from + this.usedBytes(ref));
  }

  /** Returns whether a child of a tree's lowest inner node is a handle, and not a leaf. */
  isHandle(ref: number): boolean {
    return this.#classOf(ref) === HANDLE_CLASS;
  }

  /** Allocates a handle for a page with these first bytes. The caller must set its location. */
  allocateHandle(start: Uint8Array, usedBytes: number, count: number): number {
    const handle = this.allocate(HANDLE_BYTES - NODE_HEADER_BYTES);
    this.handles.initialize(handle, start, viewOf(start), 0, usedBytes);
    return this.#asHandle(handle, usedBytes, count);
  }

  /**
   * Turns a leaf into a page that has yet to be written, and returns its handle. The caller must
   * put the handle in the leaf's place. It may do so in a parent that pins share, because the
   * contents stay the same.
   */
  makePage(leaf: number): number {
    const { bytes, views } = this.#arena;
    const used = this.usedBytes(leaf);
    const handle = this.#allocate(HANDLE_BYTES - NODE_HEADER_BYTES, this.#generationOf(leaf));
    this.handles.initialize(
      handle,
      bytes[leaf >>> 16]!,
      views[leaf >>> 16]!,
      this.bodyAt(leaf),
      used,
    );
    this.handles.setLeaf(handle, leaf);
    // An old copy of the parent, which a pin retains, may still refer to the leaf itself.
    if (this.isWritable(leaf)) this.#setGeneration(leaf, UNSHARED);
    return this.#asHandle(handle, used, this.count(leaf));
  }

  #asHandle(ref: number, usedBytes: number, count: number): number {
    this.setUsedBytes(ref, usedBytes);
    this.#arena.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_COUNT] =
      (HANDLE_CLASS << CLASS_SHIFT) | count;
    return ref;
  }

  /** Puts the contents of a page into memory, and returns their leaf. A rollback keeps it. */
  cachePage(handle: number, entries: Uint8Array): number {
    strict.invariant?.(this.handles.leafOf(handle) === 0, "a page is in memory at most once");
    const leaf = this.#fill(this.#allocate(entries.length, UNSHARED), entries, this.count(handle));
    this.handles.setLeaf(handle, leaf);
    return leaf;
  }

  /**
   * Drops a page from memory, unless it is not on disk or is being read or written. Returns the
   * size that it had. No cursor may be on the page.
   */
  dropPage(handle: number): number {
    const { handles } = this;
    return handles.fileOf(handle) === 0 || handles.isBusy(handle) ? 0 : this.#dropLeafOf(handle);
  }

  #dropLeafOf(handle: number): number {
    const leaf = this.handles.leafOf(handle);
    if (leaf === 0) return 0;
    const bytes = this.pageBytes(leaf);
    this.handles.setLeaf(handle, 0);
    this.#freeOrRetain(leaf, this.generation);
    return bytes;
  }

  /** Keeps a handle, and the file of its page, until {@link endIo} is called. */
  beginIo(handle: number): void {
    this.handles.countUser(handle, 1);
  }

  endIo(handle: number): void {
    strict.invariant?.(this.handles.isBusy(handle), "the I/O of a page ends only once");
    this.handles.countUser(handle, -1);
    if (this.handles.has(handle, PageFlag.released)) this.#free(handle);
  }

  /** Returns the number of bytes in use after the header. */
  usedBytes(ref: number): number {
    return this.#arena.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_USED]!;
  }

  setUsedBytes(ref: number, bytes: number): void {
    this.#arena.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_USED] = bytes;
  }

  /** Returns the number of entries in a leaf. */
  count(ref: number): number {
    return this.#arena.words[ref >>> 16]![((ref & 0xffff) << 2) + WORD_COUNT]! & COUNT_MASK;
  }

  setCount(ref: number, count: number): void {
    const words = this.#arena.words[ref >>> 16]!;
    const at = ((ref & 0xffff) << 2) + WORD_COUNT;
    words[at] = (words[at]! & ~COUNT_MASK) | count;
  }

  /**
   * Adds an entry of `size` bytes to the counters of a leaf, unless that would exceed the limits or
   * the leaf's page. Returns whether it did.
   */
  addEntry(ref: number, size: number, bytesMax: number, countMax: number): boolean {
    const words = this.#arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const used = words[base + WORD_USED]! + size;
    const count = words[base + WORD_COUNT]!;
    if (used > bytesMax || (count & COUNT_MASK) >= countMax) return false;
    const pageClass = count >>> CLASS_SHIFT;
    if (pageClass === OWN_BUFFER_CLASS || pageClass === HANDLE_CLASS) return false;
    if (used > PAGE_BYTES[pageClass]! - NODE_HEADER_BYTES) return false;
    strict.invariant?.(
      this.isWritable(ref) || this.generation <= this.frozenGeneration,
      "pinned nodes never change, except while they are created as shared",
    );
    words[base + WORD_USED] = used;
    words[base + WORD_COUNT] = count + 1;
    return true;
  }

  /** Returns the size of a node's page, including the header. */
  pageBytes(ref: number): number {
    const pageClass = this.#classOf(ref);
    if (pageClass === HANDLE_CLASS) return HANDLE_BYTES;
    return pageClass === OWN_BUFFER_CLASS ? this.pages.ownBytes(ref) : PAGE_BYTES[pageClass]!;
  }

  /** Returns the number of bytes that fit after the header. */
  capacityBytes(ref: number): number {
    return this.pageBytes(ref) - NODE_HEADER_BYTES;
  }

  /** Returns the offset of a node's body in the memory that contains the node. */
  bodyAt(ref: number): number {
    return ((ref & 0xffff) << 4) + NODE_HEADER_BYTES;
  }

  /** Returns whether no pin or rollback needs a node as it is. */
  isWritable(ref: number): boolean {
    return this.frozenGeneration === 0 || this.#generationOf(ref) > this.frozenGeneration;
  }

  /** Returns a copy of a node with at least `capacityBytes` of space. The original is unchanged. */
  copy(ref: number, capacityBytes: number): number {
    const made = this.allocate(capacityBytes);
    const used = this.usedBytes(ref);
    const source = this.#arena.bytes[ref >>> 16]!;
    const from = this.bodyAt(ref);
    source.copy(this.#arena.bytes[made >>> 16]!, this.bodyAt(made), from, from + used);
    this.setUsedBytes(made, used);
    this.setCount(made, this.count(ref));
    return made;
  }

  /** Releases a node that has left its tree. It is freed once no pin or rollback needs it. */
  release(ref: number): void {
    if (this.#tentativeGeneration === -1) this.#freeOrRetain(ref, this.generation);
    else if (this.#tentativeCreated.delete(ref)) this.#free(ref);
    else this.#tentativeReleased.push(ref);
  }

  /** Schedules a detached tree to be freed incrementally. Not allowed during tentative writes. */
  freeLater(root: number, height: number, version: number = Infinity): void {
    strict.invariant?.(this.#tentativeGeneration === -1, "tentative writes free no tree");
    this.#detached.push({ end: this.generation, version, refs: [root], heights: [height] });
    this.#arena.segments.wakeups.raise(Wakeup.garbage);
  }

  /** Whether any trees are waiting for `freeSome`. */
  get hasTreesToFree(): boolean {
    return this.#detached.length > 0;
  }

  /** Releases up to `limit` nodes of detached trees, and returns their number. */
  freeSome(limit: number): number {
    let done = 0;
    while (done < limit) {
      const tree = this.#detached.at(-1);
      if (tree === undefined) break;
      const ref = tree.refs.pop();
      if (ref === undefined) {
        this.#detached.pop();
        continue;
      }
      const height = tree.heights.pop()!;
      if (height > 0) this.#pushChildren(tree, ref, height - 1);
      this.#freeOrRetain(ref, tree.end, tree.version);
      done++;
    }
    return done;
  }

  /** Starts to retain the current nodes for a pinned state. */
  hold(holder: NodeHolder): void {
    this.#holders.push(holder);
    this.generation++;
    this.#updateFrozenGeneration();
  }

  /** Lists the nodes that are retained for pinned states. */
  listHeld(): number[] {
    return this.#holders.flatMap(({ nodes }) => nodes.refs);
  }

  /** Ends `hold`, and frees the nodes that only this holder needed. */
  drop(holder: NodeHolder): void {
    const at = this.#holders.indexOf(holder);
    if (at === -1) return;
    this.#holders.splice(at, 1);
    this.#updateFrozenGeneration();
    const { refs, ends } = holder.nodes;
    for (let index = 0; index < refs.length; index++) {
      this.heldBytes -= this.capacityBytes(refs[index]!);
      this.#freeOrRetain(refs[index]!, ends[index]!);
    }
    refs.length = 0;
    ends.length = 0;
  }

  /**
   * Runs `allocate` so that the nodes it creates belong to the pinned states, and are copied before
   * they are changed. This is for reloading data that existed before.
   *
   * @param version The version index of the data, which excludes the states from before it.
   */
  createAsShared<T>(allocate: () => T, version = 0): T {
    const [generation, tentativeGeneration] = [this.generation, this.#tentativeGeneration];
    this.generation = 0;
    for (const holder of this.#holders) {
      if (version <= (holder.reloadsUpTo ?? Infinity)) break;
      this.generation = holder.generation + 1;
    }
    this.#tentativeGeneration = -1;
    const { observer } = this;
    this.observer = null;
    const made = allocate();
    this.observer = observer;
    this.generation = generation;
    this.#tentativeGeneration = tentativeGeneration;
    return made;
  }

  beginTentative(): void {
    this.#tentativeGeneration = this.generation++;
    this.#updateFrozenGeneration();
  }

  /** Starts nested tentative writes. Returns the function that frees their nodes and ends them. */
  beginNested(): () => void {
    const [generation, created] = [this.#tentativeGeneration, this.#tentativeCreated];
    const released = this.#tentativeReleased.length;
    this.#tentativeCreated = new Set();
    this.beginTentative();
    return () => {
      this.#discardTentative(generation, released);
      this.#tentativeCreated = created;
    };
  }

  /** Releases the nodes that the tentative writes removed from their trees. */
  commitTentative(): void {
    this.#tentativeGeneration = -1;
    this.#updateFrozenGeneration();
    for (const ref of this.#tentativeReleased) this.#freeOrRetain(ref, this.generation);
    this.#tentativeReleased.length = 0;
    if (this.#tentativeCreated.size > 0) this.#tentativeCreated.clear();
  }

  /** Frees the nodes that the tentative writes created. */
  rollbackTentative(): void {
    this.#discardTentative(-1, 0);
  }

  #discardTentative(outerGeneration: number, outerReleased: number): void {
    this.#tentativeGeneration = outerGeneration;
    this.#updateFrozenGeneration();
    this.layoutChanges++;
    for (const ref of this.#tentativeCreated) this.#free(ref);
    this.#tentativeReleased.length = outerReleased;
    if (this.#tentativeCreated.size > 0) this.#tentativeCreated.clear();
  }

  #updateFrozenGeneration(): void {
    let frozenGeneration = Math.max(0, this.#tentativeGeneration);
    for (const holder of this.#holders)
      frozenGeneration = Math.max(frozenGeneration, holder.generation);
    this.frozenGeneration = frozenGeneration;
  }

  /** Frees a node that left its tree in generation `end`, or retains it for a pin that needs it. */
  #freeOrRetain(ref: number, end: number, version: number = Infinity): void {
    if (this.source !== null && this.isHandle(ref)) {
      this.source.onRemoved(ref);
      // The scan for data to offload does not reach the handles that only pins retain.
      this.dropPage(ref);
    }
    if (this.#holders.length > 0) {
      const made = this.#generationOf(ref);
      for (const holder of this.#holders) {
        if (made > holder.generation || holder.generation >= end) continue;
        if (version <= (holder.reloadsUpTo ?? -1)) continue;
        this.heldBytes += this.capacityBytes(ref);
        holder.nodes.refs.push(ref);
        holder.nodes.ends.push(end);
        return;
      }
    }
    this.#free(ref);
  }

  #free(ref: number): void {
    const { handles } = this;
    const pageClass = this.#classOf(ref);
    if (pageClass !== HANDLE_CLASS) this.pages.free(ref, pageClass);
    else if (handles.isBusy(ref)) {
      handles.setFlag(ref, PageFlag.released, true);
      this.releasedDuringIo.add(ref);
    } else {
      this.releasedDuringIo.delete(ref);
      this.#dropLeafOf(ref);
      handles.clearStored(ref);
      handles.count--;
      this.pages.free(ref, HANDLE_PAGE_CLASS);
    }
  }

  #pushChildren(tree: DetachedTree, ref: number, height: number): void {
    const words = this.#arena.words[ref >>> 16]!;
    const from = this.bodyAt(ref) >>> 2;
    const end = from + (this.usedBytes(ref) >>> 2);
    for (let at = from; at < end; at += CHILD_WORDS) {
      tree.refs.push(words[at + CHILD_REF]! >>> 0);
      tree.heights.push(height);
    }
  }

  #classOf(ref: number): number {
    const words = this.#arena.words[ref >>> 16]!;
    return words[((ref & 0xffff) << 2) + WORD_COUNT]! >>> CLASS_SHIFT;
  }

  #setGeneration(ref: number, generation: number): void {
    const view = this.#arena.views[ref >>> 16]!;
    view.setFloat64(((ref & 0xffff) << 4) + GENERATION_AT, generation, true);
  }

  #generationOf(ref: number): number {
    const view = this.#arena.views[ref >>> 16]!;
    return view.getFloat64(((ref & 0xffff) << 4) + GENERATION_AT, true);
  }
}
