// Which new member has come for which one that is gone. Pure; when the old one goes is decided by
// the leader (`membership-leader.ts`).
import {
  type AddressBook,
  type Member,
  type MemberAddress,
  samePlace,
} from "./membership-types.ts";

/**
 * Whom a new node comes for: one for one, of its own kind, and of its own zone if there is one.
 *
 * @param isAway Of a member.
 * @returns Undefined: it is one more, or has the address of the one that it replaces.
 */
export function predecessorOf(
  book: AddressBook,
  address: MemberAddress,
  isAway: (id: number) => boolean,
): number | undefined {
  const { members } = book;
  if (members.some((member) => samePlace(member, address))) return undefined;
  const open = members.filter(
    (member) =>
      isAway(member.id) &&
      (member.isReplica ?? false) === (address.isReplica ?? false) &&
      !hasLostPlace(book, member) &&
      members.every(({ succeeds }) => succeeds !== member.id),
  );
  return (open.find(({ zone }) => zone === address.zone) ?? open[0])?.id;
}

/** A newer member is at its address: it has lost its data. */
export function hasLostPlace({ members }: AddressBook, old: Member): boolean {
  return members.some((member) => member.id > old.id && samePlace(member, old));
}

/** The book in which nobody has come for those who are back; null: that is this one. */
export function withoutReturned(
  book: AddressBook,
  isBack: (id: number) => boolean,
): AddressBook | null {
  const isVoid = ({ succeeds }: Member): boolean => succeeds !== undefined && isBack(succeeds);
  if (!book.members.some(isVoid)) return null;
  const members = book.members.map((member) => (isVoid(member) ? oneMore(member) : member));
  return { ...book, version: book.version + 1, members };
}

function oneMore({ succeeds: _succeeds, ...member }: Member): Member {
  return member;
}
