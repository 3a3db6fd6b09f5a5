// The sorted set data type. Entries are ordered by (score, member). A large set also has a member
// tree, which is ordered by (hash, member) and stores the scores.
import { compareBytes, equalBytes, viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import { EntryCursor, type EntryFormat } from "./entry-cursor.ts";
import { NAME_HASH_BYTES } from "./hashed-collection.ts";
import type { CollectionKind } from "./collection.ts";
import { readRoot, writeRoot } from "./tree-roots.ts";
import { SearchKey } from "./search-key.ts";
import { ExpiringCollection } from "./expiring-collection.ts";
import { TreeEditor } from "./tree-editor.ts";
import { byHash, NameOrder } from "./name-order.ts";
import { HashOrder } from "./hash-order.ts";
import { removeWhere, SWEPT_FRACTION_MIN } from "./remove-range.ts";
import { highWordOf, lowWordOf, scoreAt } from "./score-words.ts";

export const SORTED_SET_KIND: CollectionKind = {
  type: RecordType.zset,
  format: { hasKeys: true, hasValues: false },
  isInsertionOrdered: false,
  allowsEmpty: false,
};

/** The entry format of the member tree. */
export const MEMBER_FORMAT: EntryFormat = { hasKeys: true, hasValues: true };
const SCORE_BYTES = 8;
/** The size of a batch for bulk-loading the member tree, and the longest member in such a batch. */
const BULK_BYTES = 64 * 1024;
const BULK_MEMBER_BYTES_MAX = 512;
/** One call of `scan` ends after this many expired members, because each one costs a lookup. */
const SKIPPED_MAX = 1024;
/** The sizes of a range whose members are removed in hash order. Each member takes four bytes. */
const RANGE_MEMBERS_MIN = 64;
const RANGE_MEMBERS_MAX = 2 ** 22;

const byScore = new NameOrder();

/** Sorts the names of `byHash` by their scores. */
function sortByScore(scores: Float64Array): void {
  [byScore.names, byScore.from, byScore.step] = [byHash.names, byHash.from, byHash.step];
  byScore.sort((place) => highWordOf(scores[place]! + 0), scores);
}

/**
 * An open sorted set. The cursor moves in (score, member) order, and the entries in that order also
 * store the expiration times. Expired members are always hidden.
 */
export class SortedSetCollection extends ExpiringCollection {
  readonly #members: TreeEditor;
  readonly #byScore = new SearchKey(SCORE_BYTES);
  readonly #found = new SearchKey(SCORE_BYTES);
  readonly #byHash = new SearchKey(NAME_HASH_BYTES);
  /** Whether the current element is in the member tree, and the score cursor is not positioned. */
  #isInMemberTree = false;
  /** Whether the member of the last `find` exists but has expired. */
  #isFoundExpired = false;

  constructor(store: RecordStore) {
    super(store, SORTED_SET_KIND, SCORE_BYTES);
    this.#members = new TreeEditor(store.arena, store.nodes, new EntryCursor(MEMBER_FORMAT));
    this.#members.positionOf = this.collection.tree.positionOf;
  }

  protected override get nameTree(): TreeEditor {
    return this.#members;
  }

  override detach(): void {
    super.detach();
    this.#members.isDetached = true;
  }

  override open(
    database: number,
    keyBytes: Uint8Array,
    keyView: DataView,
    keyOffset: number,
    keyLength: number,
    ref: Ref,
  ): void {
    this.resetCache();
    this.collection.open(database, keyBytes, keyView, keyOffset, keyLength, ref);
    this.hideExpired();
  }

  override get bytes(): Uint8Array {
    return this.#isInMemberTree ? this.#members.entries.bytes : this.entries.bytes;
  }

  override get view(): DataView {
    return this.#isInMemberTree ? this.#members.entries.view : this.entries.view;
  }

  get memberOffset(): number {
    return this.#isInMemberTree
      ? this.#members.entries.keyAt + NAME_HASH_BYTES
      : this.entries.keyAt + SCORE_BYTES;
  }

  get memberLength(): number {
    return this.#isInMemberTree
      ? this.#members.entries.keyLength - NAME_HASH_BYTES
      : this.entries.keyLength - SCORE_BYTES;
  }

  get score(): number {
    if (this.#isInMemberTree)
      return this.#members.entries.view.getFloat64(this.#members.entries.valueAt);
    return scoreAt(this.entries.view, this.entries.keyAt);
  }

  override get isAtEnd(): boolean {
    return !this.#isInMemberTree && super.isAtEnd;
  }

  override get index(): number {
    this.#switchToScoreTree();
    return super.index;
  }

  override get expireAt(): number {
    if (!this.isExpiryEnabled) return NO_EXPIRY;
    this.#seekFound();
    return super.expireAt;
  }

  override get isExpired(): boolean {
    if (this.hidden === 0) return false;
    this.#seekFound();
    return super.isExpired;
  }

  protected override resetCache(): void {
    super.resetCache();
    this.#isInMemberTree = false;
  }

  override first(): boolean {
    this.#isInMemberTree = false;
    return super.first();
  }

  override seekIndex(index: number): boolean {
    this.#isInMemberTree = false;
    return super.seekIndex(index);
  }

  override last(): boolean {
    this.#isInMemberTree = false;
    return super.last();
  }

  override next(): boolean {
    this.#switchToScoreTree();
    return super.next();
  }

  override previous(): boolean {
    this.#switchToScoreTree();
    return super.previous();
  }

  override find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    const exists = this.#findAny(bytes, view, offset, length);
    this.#isFoundExpired = exists && this.hidden > 0 && this.isExpired;
    return exists && !this.#isFoundExpired;
  }

  #findAny(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    this.#isInMemberTree = false;
    // Prepare the key for `putFound`, which adds the score.
    this.#byScore.set(0, 0, bytes, view, offset, length);
    if (this.count === 0) return false;
    if (this.collection.isTree) {
      this.#byHash.set(this.store.hashOf(view, offset, length), 0, bytes, view, offset, length);
      this.#isInMemberTree = this.#members.seek(this.#byHash);
      return this.#isInMemberTree;
    }
    const { entries } = this;
    const keyLength = SCORE_BYTES + length;
    for (let at = entries.from; at < entries.to; at = entries.next) {
      entries.read(at);
      if (entries.keyLength !== keyLength) continue;
      if (equalBytes(entries.bytes, entries.keyAt + SCORE_BYTES, bytes, offset, length))
        return true;
    }
    entries.at = entries.to;
    return false;
  }

  /**
   * Sets the score of a member and moves to it. Returns true if the member is new. An existing
   * member keeps its expiration time.
   *
   * @param score Must not be NaN. -0 is stored as 0.
   */
  put(score: number, bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    this.find(bytes, view, offset, length);
    return this.putFound(score);
  }

  /**
   * Like `put`, for the member of the preceding `find`, whether or not it was found. The bytes that
   * were passed to `find` must be unchanged.
   */
  putFound(score: number): boolean {
    const { collection } = this;
    // Adding 0 converts -0 to +0.
    const newScore = score + 0;
    if (this.hidden > 0) this.#removeIfExpired();
    const exists = this.#isInMemberTree || (!collection.isTree && !this.entries.isAtEnd);
    if (!exists) {
      this.#add(newScore);
      return true;
    }
    const oldScore = this.score;
    if (oldScore === newScore) return false;
    if (this.#isInMemberTree) {
      this.#isInMemberTree = false;
      this.#members.makePathWritable();
      this.#setScoreOfMember(newScore);
      this.#setSearchScore(oldScore);
      const isInOrder = collection.seek(this.#byScore);
      invariant(isInOrder, "every member of the member tree is also in the score tree");
    }
    this.#setSearchScore(newScore);
    if (this.entries.flag === 0) collection.rekey(this.#byScore);
    else this.#rekeyExpiring();
    return false;
  }

  /** Creates the missing key with the members that `sortNames` has sorted, and their scores. */
  build(scores: Float64Array): void {
    const { entries } = this;
    sortByScore(scores);
    const source = byScore.entriesOf(entries, this.#byScore, undefined, (place) => {
      entries.view.setUint32(entries.keyAt + 4, lowWordOf(scores[place]! + 0));
    });
    const setScore = (place: number): void => this.#setScoreOfMember(scores[place]! + 0);
    const members = byHash.entriesOf(
      this.#members.entries,
      this.#byHash,
      () => SCORE_BYTES,
      setScore,
    );
    this.collection.build(source, () => this.#members.build(members));
    byHash.release();
    byScore.release();
  }

  protected override removeSortedNames(): void {
    // The score of a name that is not a member does not matter.
    const scores = new Float64Array(byHash.count);
    const { entries } = this.#members;
    const findName = byHash.finderOf(entries, this.#byHash);
    removeWhere(this.#members, () => {
      const place = findName();
      if (place >= 0) scores[place] = entries.view.getFloat64(entries.valueAt);
      return place >= 0;
    });
    sortByScore(scores);
    const find = byScore.finderOf(this.entries, this.#byScore, (at) => lowWordOf(scores[at]!));
    this.collection.removeWhere(() => find() >= 0);
    byScore.release();
  }

  override setExpiry(expireAtMs: number): void {
    this.#switchToScoreTree();
    super.setExpiry(expireAtMs);
  }

  override remove(): void {
    this.#switchToScoreTree();
    super.remove();
  }

  /** Removes `count` members from a rank on. This invalidates the cursor. */
  removeRange(from: number, count: number): void {
    const { collection } = this;
    if (count === this.count) this.removeKey();
    else if (!collection.isTree && !this.isExpiryEnabled) collection.removeRange(from, count);
    else if (
      count < RANGE_MEMBERS_MIN ||
      !collection.isTree ||
      this.hidden > 0 ||
      this.hasExpiries
    ) {
      this.seekIndex(from);
      for (let left = count; left > 0; left--) this.remove();
    } else {
      for (let left = count; left > 0; left -= RANGE_MEMBERS_MAX) {
        this.#removeFromMemberTree(from, Math.min(left, RANGE_MEMBERS_MAX));
        collection.removeRange(from, Math.min(left, RANGE_MEMBERS_MAX));
      }
    }
  }

  /** A range is scattered over the member tree. In hash order, each page changes only once. */
  #removeFromMemberTree(from: number, count: number): void {
    const members = this.#members;
    const isSwept = this.store.residency === null && count >= this.count * SWEPT_FRACTION_MIN;
    const hashes = new Uint32Array(isSwept ? 0 : count);
    this.seekIndex(from);
    const [firstScore, firstName] = [this.score, Buffer.from(this.name)];
    if (isSwept) this.seekIndex(from + count - 1);
    for (let at = 0; at < hashes.length; at++) {
      if (at > 0) this.next();
      hashes[at] = this.store.hashOf(this.view, this.memberOffset, this.memberLength);
    }
    const [lastScore, lastName] = [this.score, Buffer.from(this.name)];
    const isInRange = (): boolean =>
      this.#compareMember(firstScore, firstName) >= 0 &&
      this.#compareMember(lastScore, lastName) <= 0;
    if (isSwept) removeWhere(members, isInRange);
    for (const hash of hashes.sort()) {
      this.#byHash.setPrefixOnly(hash, 0);
      members.seek(this.#byHash);
      members.skipLeafEnd();
      // Members outside the range can have the same hash.
      while (!isInRange())
        invariant(members.next(), "every member of the score tree is also in the member tree");
      members.remove();
    }
  }

  /** Compares the current entry of the member tree with an element, in the order of ranks. */
  #compareMember(score: number, name: Uint8Array): number {
    const { bytes, view, keyAt, keyLength, valueAt } = this.#members.entries;
    const own = view.getFloat64(valueAt);
    if (own !== score) return own - score;
    const [at, length] = [keyAt + NAME_HASH_BYTES, keyLength - NAME_HASH_BYTES];
    return compareBytes(bytes, at, length, name, 0, name.length);
  }

  protected override removeExpiredEntry(): void {
    this.#isInMemberTree = false;
    super.removeExpiredEntry();
  }

  protected override removeEntry(): void {
    if (this.collection.isTree) {
      const { bytes, view, memberOffset, memberLength } = this;
      const hash = this.store.hashOf(view, memberOffset, memberLength);
      this.#byHash.set(hash, 0, bytes, view, memberOffset, memberLength);
      this.#members.seek(this.#byHash);
      this.#members.remove();
    }
    super.removeEntry();
  }

  /**
   * Moves to the first element whose score is at least `score`, or greater if `isAbove` is set.
   * Returns false at the end.
   */
  seekScore(score: number, isAbove: boolean): boolean {
    this.#isInMemberTree = false;
    const [high, low] = [highWordOf(score), lowWordOf(score)];
    // The smallest key after all keys with this score starts with the next greater prefix.
    if (!isAbove) this.#byScore.setPrefixOnly(high, low);
    else if (low === 0xffff_ffff) this.#byScore.setPrefixOnly(high + 1, 0);
    else this.#byScore.setPrefixOnly(high, low + 1);
    if (this.count > 0) this.collection.seek(this.#byScore);
    return !this.isAtEnd && this.skipHidden();
  }

  /**
   * Moves to the first element that is not less than (score, bytes), or greater if `isAbove` is
   * set. Returns false at the end. If all scores are equal, this starts a lexicographic range.
   */
  seekMember(
    score: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    isAbove: boolean,
  ): boolean {
    this.#isInMemberTree = false;
    if (this.count === 0) return false;
    this.#byScore.set(0, 0, bytes, view, offset, length);
    this.#setSearchScore(score);
    if (this.collection.seek(this.#byScore) && isAbove) return super.next();
    return !this.isAtEnd && this.skipHidden();
  }

  scan(from: number, visit: () => boolean): number {
    return this.collection.isTree ? this.#scanTree(from, visit) : this.#scanPacked(from, visit);
  }

  override openSecondary(): void {
    readRoot(this.store.arena, this.collection.ref, 1, this.#members);
  }

  override storeSecondary(): void {
    super.storeSecondary();
    writeRoot(this.store.arena, this.collection.ref, 1, this.#members);
  }

  override buildSecondary(): void {
    this.#buildMemberTree();
    super.buildSecondary();
  }

  #buildMemberTree(): void {
    this.#members.begin();
    const { tree } = this.collection;
    if (tree.count === 0) return;
    tree.first();
    do this.#addMember();
    while (tree.next());
  }

  override beginLoad(isAsPut: boolean): void {
    super.beginLoad(isAsPut);
    this.#members.begin();
  }

  override endLoad(ref: Ref): number {
    const { tree } = this.collection;
    if (!HashOrder.supports(tree)) this.#buildMemberTree();
    else if (!this.#buildInHashOrder(new HashOrder(this.store, tree, SCORE_BYTES))) return -1;
    return super.endLoad(ref);
  }

  /** Also rejects a member with two scores, which the member tree contains only once. */
  override isInOrder(from: number): boolean {
    return super.isInOrder(from) && this.#members.count === this.collection.tree.count;
  }

  /** Fills the member tree in hash order, which is much faster than any other order. */
  #buildInHashOrder(order: HashOrder): boolean {
    const members = this.#members;
    const [found, made] = [new EntryCursor(SORTED_SET_KIND.format), new EntryCursor(MEMBER_FORMAT)];
    const bytes = Buffer.allocUnsafeSlow(BULK_BYTES);
    made.setRun(bytes, viewOf(bytes), 0, bytes.length);
    let [at, last] = [0, -1];
    const flushBatch = (): void => {
      const batch = bytes.subarray(0, at);
      // A member that is larger than a leaf ends a run.
      for (let from = 0; (from = members.appendMany(batch, from)) < at; from = made.next) {
        made.read(from);
        members.append(batch, from, made.next - from);
      }
      at = 0;
    };
    for (let index = 0; index < order.count && order.isValid; index++) {
      const hash = order.read(this.store, index, found);
      const { view, keyAt, keyLength } = found;
      const [offset, length] = [keyAt + SCORE_BYTES, keyLength - SCORE_BYTES];
      const score = scoreAt(view, keyAt);
      // Members with equal hashes are ordered by their bytes, so they need a normal insertion.
      const isUniqueHash = hash !== last;
      last = hash;
      if (!isUniqueHash || length > BULK_MEMBER_BYTES_MAX) {
        flushBatch();
        this.#setMember(score, found.bytes, view, offset, length);
        continue;
      }
      if (at + 2 * BULK_MEMBER_BYTES_MAX > bytes.length) flushBatch();
      this.#byHash.set(hash, 0, found.bytes, view, offset, length);
      made.write(at, this.#byHash, 0, SCORE_BYTES);
      made.view.setFloat64(made.valueAt, score);
      at = made.next;
    }
    flushBatch();
    return order.isValid;
  }

  /** Adds the current entry of the score tree to the member tree. */
  #addMember(): void {
    const { bytes, view, keyAt, keyLength } = this.entries;
    const offset = keyAt + SCORE_BYTES;
    const length = keyLength - SCORE_BYTES;
    const score = scoreAt(view, keyAt);
    this.#setMember(score, bytes, view, offset, length);
  }

  #setMember(
    score: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): void {
    const members = this.#members;
    this.#byHash.set(this.store.hashOf(view, offset, length), 0, bytes, view, offset, length);
    if (members.count > 0 && members.seek(this.#byHash)) {
      members.resizeValue(0, SCORE_BYTES);
    } else {
      if (members.count === 0) members.end();
      members.insert(this.#byHash, 0, SCORE_BYTES);
    }
    this.#setScoreOfMember(score);
  }

  /** Adds the member of the preceding `find`, which does not exist. */
  #add(score: number): void {
    const { collection } = this;
    const wasTree = collection.isTree;
    if (wasTree) {
      this.#members.insert(this.#byHash, 0, SCORE_BYTES);
      this.#setScoreOfMember(score);
    }
    this.#setSearchScore(score);
    if (collection.count > 0) collection.seek(this.#byScore);
    collection.insertEntry(this.#byScore, 0, 0);
    // If this insertion created the trees, the member tree has all members except this one.
    if (collection.isTree && !wasTree) {
      const { bytes, view, offset, length } = this.#byScore;
      this.#setMember(score, bytes, view, offset, length);
      collection.storeRoots();
    }
  }

  /** Prepares to put the member of the preceding `find`, by removing it if it has expired. */
  #removeIfExpired(): void {
    this.invalidateIndexes();
    if (!this.#isFoundExpired) return;
    const { bytes, view, offset, length } = this.#byScore;
    this.removeExpiredEntry();
    this.find(bytes, view, offset, length);
  }

  /** Changes the key of the current entry, which has an expiration time, to `#byScore`. */
  #rekeyExpiring(): void {
    const { collection, expireAt } = this;
    // The expiration tree refers to the entry by its key, so remove it from there first.
    super.setExpiry(NO_EXPIRY);
    collection.rekey(this.#byScore);
    super.setExpiry(expireAt);
  }

  /** Writes the score into the current entry of the member tree. */
  #setScoreOfMember(score: number): void {
    const { view, valueAt } = this.#members.entries;
    view.setFloat64(valueAt, score);
  }

  /** Sets the score of the search key `#byScore`. */
  #setSearchScore(score: number): void {
    this.#byScore.setPrefix(highWordOf(score), lowWordOf(score));
  }

  /** If the current element is in the member tree, switches to its entry in the score tree. */
  #switchToScoreTree(): void {
    if (!this.#isInMemberTree) return;
    this.#seekFound();
    this.#isInMemberTree = false;
  }

  /**
   * Positions the score cursor on the current element of the member tree, so that its expiration
   * time can be read. `#isInMemberTree` stays set.
   */
  #seekFound(): void {
    if (!this.#isInMemberTree) return;
    const { bytes, view, memberOffset, memberLength, score } = this;
    this.#found.set(highWordOf(score), lowWordOf(score), bytes, view, memberOffset, memberLength);
    this.collection.seek(this.#found);
  }

  #scanTree(from: number, visit: () => boolean): number {
    const members = this.#members;
    this.#byHash.setPrefixOnly(from, 0);
    members.seek(this.#byHash);
    this.#isInMemberTree = true;
    let continues = true;
    let [last, skipped] = [0, 0];
    for (let more = members.skipLeafEnd(); more; more = members.next()) {
      const hash = members.entries.view.getUint32(members.entries.keyAt);
      if (!continues && hash !== last) return hash;
      last = hash;
      if (this.isExpired ? ++skipped >= SKIPPED_MAX : !visit()) continues = false;
    }
    this.#isInMemberTree = false;
    return 0;
  }

  /** Visits all of a packed set in one call, even if the visitor returns false. */
  #scanPacked(from: number, visit: () => boolean): number {
    for (let more = this.first(); more; more = this.next()) {
      const { entries } = this;
      const offset = entries.keyAt + SCORE_BYTES;
      const length = entries.keyLength - SCORE_BYTES;
      if (from === 0 || this.store.hashOf(entries.view, offset, length) >>> 0 >= from) visit();
    }
    return 0;
  }
}
