// Computes the intersection, union and difference of sets, and copies the result to a list.
import { invariant } from "../../base/invariant.ts";
import type { SetValue } from "../../storage/values.ts";
import { MemberIndex, type MemberList } from "./member-list.ts";
import type { SetSources } from "./set-sources.ts";

/**
 * Finds the members that are in all sources.
 *
 * @param list Receives the members, or null to only count them.
 * @param limit The number of members after which to stop.
 * @returns The number of members found, which is at most `limit`.
 * @remarks O(N x M) for M sources, of which the smallest has N members.
 */
export function intersect(sources: SetSources, list: MemberList | null, limit: number): number {
  const order = sources.bySize();
  const base = sources.openBase(order[0]!);
  let found = 0;
  for (let more = base.first(); more && found < limit; more = base.next()) {
    if (!isInAll(base, sources, order)) continue;
    if (list !== null) appendMember(list, base);
    found++;
  }
  return found;
}

/**
 * Appends the members that are in any source to `list`.
 *
 * @param seed A secret random seed for the list's hash index.
 * @remarks O(N) for N members in all sources.
 */
export function unite(sources: SetSources, list: MemberList, seed: number): void {
  const { sizeSum } = sources;
  const index = new MemberIndex(list, sizeSum, seed);
  for (let sourceIndex = 0; sourceIndex < sources.count; sourceIndex++) {
    const set = sources.openBase(sourceIndex);
    const isAlone = set.count === sizeSum;
    for (let more = set.first(); more; more = set.next()) {
      if (isAlone || index.findOrAdd(set.hash, set.bytes, set.memberOffset, set.memberLength) < 0)
        appendMember(list, set);
    }
  }
}

/**
 * Appends the members of the first source that are in none of the others to `list`.
 *
 * @remarks The lesser of O(N) for N members in all sources, and O(N x M) for M sources of which the
 *   first has N members.
 */
export function subtract(sources: SetSources, list: MemberList): void {
  const others = sources.count - 1;
  let othersSize = 0;
  for (let sourceIndex = 1; sourceIndex <= others; sourceIndex++)
    othersSize += sources.sizeOf(sourceIndex);
  const base = sources.openBase(0);
  if (othersSize < base.count * others) {
    appendAllBut(base, list, indexesOfOthers(base, sources, othersSize));
    return;
  }
  for (let more = base.first(); more; more = base.next()) {
    if (!isInOther(base, sources)) appendMember(list, base);
  }
}

/** Returns the indexes in `base` of the other sources' members, ascending and with duplicates. */
function indexesOfOthers(base: SetValue, sources: SetSources, othersSize: number): Uint32Array {
  const indexes = new Uint32Array(othersSize);
  let found = 0;
  for (let sourceIndex = 1; sourceIndex < sources.count; sourceIndex++) {
    const other = sources.open(sourceIndex);
    for (let more = other.first(); more; more = other.next()) {
      if (base.hasMemberOf(other)) indexes[found++] = base.index;
    }
  }
  return indexes.subarray(0, found).sort();
}

function appendAllBut(base: SetValue, list: MemberList, excluded: Uint32Array): void {
  let next = 0;
  let index = 0;
  for (let more = base.first(); more; more = base.next(), index++) {
    invariant(
      next === excluded.length || excluded[next]! >= index,
      "the excluded indexes are ascending",
    );
    if (excluded[next] !== index) appendMember(list, base);
    else while (excluded[next] === index) next++;
  }
}

function isInAll(base: SetValue, sources: SetSources, order: readonly number[]): boolean {
  for (let at = 1; at < order.length; at++) {
    if (!sources.open(order[at]!).hasMemberOf(base)) return false;
  }
  return true;
}

function isInOther(base: SetValue, sources: SetSources): boolean {
  for (let sourceIndex = 1; sourceIndex < sources.count; sourceIndex++) {
    if (sources.open(sourceIndex).hasMemberOf(base)) return true;
  }
  return false;
}

function appendMember(list: MemberList, set: SetValue): void {
  set.reportCopy();
  list.append(set.bytes, set.view, set.memberOffset, set.memberLength);
}
