// This node's view of its peers' addresses: the newest replicated member list, plus the addresses
// that peers have announced directly since. The list is cached on disk, so that the node can find
// its peers after a restart.
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import type { Disk } from "../../platform/disk.ts";
import type { PeerAddress } from "../../transport/dialer.ts";
import {
  type ClusterMemberList,
  EMPTY_MEMBER_LIST,
  type Member,
  memberOf,
  samePeerAddress,
  decodeMemberList,
  encodeMemberList,
} from "./member-list.ts";
import { readWholeFile, replaceFile } from "../data-dir/small-file.ts";
import { crc32OfText } from "../../base/checksum.ts";

/** The cache file in the data directory. It is only a hint, and may be out of date or missing. */
export const MEMBER_CACHE_FILE = "addresses.json";
/** Matches the checksum, which precedes the fields of the member list. */
const CHECKSUM = /^\{"checksum":(\d+),/;

/** The newest member list that this node has seen, with overrides for peers that have moved. */
export class MemberListCache {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #onFailure: (error: unknown) => void;
  #list: ClusterMemberList = EMPTY_MEMBER_LIST;
  /**
   * Addresses that peers have announced and that differ from the member list. An override is
   * dropped when a newer list changes that peer's address.
   */
  readonly #overrides = new Map<number, Member>();
  /** The address that each peer had in the member list before its latest move. */
  readonly #former = new Map<number, Member>();
  #saving: Promise<void> = Promise.resolve();

  /** @param onFailure Called if the cache file cannot be decoded or written. */
  constructor(disk: Disk, directory: string, onFailure: (error: unknown) => void) {
    this.#disk = disk;
    this.#directory = directory;
    this.#onFailure = onFailure;
  }

  get list(): ClusterMemberList {
    return this.#list;
  }

  /** Reads the cache file of the previous run. A corrupt file is reported and ignored. */
  async load(): Promise<void> {
    const bytes = await readWholeFile(this.#disk, this.#directory, MEMBER_CACHE_FILE);
    if (bytes === null) return;
    try {
      this.update(decodeCacheFile(bytes), false);
    } catch (error) {
      this.#onFailure(error);
    }
  }

  /** Adopts a member list if it is newer than the current one, and returns whether it was. */
  update(list: ClusterMemberList, shouldSave = true): boolean {
    if (list.version <= this.#list.version) return false;
    for (const member of list.members) {
      const before = memberOf(this.#list, member.id);
      if (before !== undefined && samePeerAddress(before, member)) continue;
      this.#overrides.delete(member.id);
      if (before !== undefined) this.#former.set(member.id, before);
    }
    this.#list = list;
    if (shouldSave) this.#save(list);
    return true;
  }

  /**
   * Records a node's address, and returns whether it has changed.
   *
   * @param isSecondHand Whether another node has reported it. That node may not know of a move, so
   *   its report counts only if the list has not had this address.
   */
  overrideAddress(member: Member, isSecondHand = false): boolean {
    const { id } = member;
    const listed = isSecondHand ? [memberOf(this.#list, id), this.#former.get(id)] : [];
    if ([this.find(id), ...listed].some((known) => known && samePeerAddress(known, member)))
      return false;
    this.#overrides.set(member.id, member);
    return true;
  }

  /** Returns a node's most recent address, or undefined if the node is unknown. */
  find(id: number): Member | undefined {
    return this.#overrides.get(id) ?? memberOf(this.#list, id);
  }

  /** Returns the addresses to connect to, by node ID. */
  peers(): Map<number, PeerAddress> {
    const peers = new Map<number, PeerAddress>();
    for (const { id, host, peerPort } of [...this.#list.members, ...this.#overrides.values()]) {
      // A peer port of 0 marks a node that was restored from a backup and has not announced its
      // address yet.
      if (peerPort !== 0) peers.set(id, { host, port: peerPort });
    }
    return peers;
  }

  /** Resolves when the pending writes of the cache file have finished or failed. */
  saved(): Promise<void> {
    return this.#saving;
  }

  #save(list: ClusterMemberList): void {
    invariant(list === this.#list, "only the newest member list is saved");
    const bytes = encodeCacheFile(list);
    this.#saving = this.#saving
      .then(() => replaceFile(this.#disk, this.#directory, MEMBER_CACHE_FILE, bytes))
      .then(() => failpoints.reached?.("memberList.saved"))
      .catch(this.#onFailure);
  }
}

/** The start of a file from the first release, which has no checksum. COMPAT(data 0.1.0) */
const LEGACY_PREFIX = '{"format":';

/**
 * Encodes the cache file. It has a checksum because a corrupt `version` that is too high would make
 * the node ignore all newer lists.
 */
export function encodeCacheFile(list: ClusterMemberList): Uint8Array {
  const text = encodeMemberList(list);
  return Buffer.from(`{"checksum":${crc32OfText(text)},${text.slice(1)}\n`);
}

/**
 * Decodes the cache file.
 *
 * @throws Error if the file is corrupt or was written by a newer release.
 */
export function decodeCacheFile(bytes: Uint8Array): ClusterMemberList {
  const file = Buffer.from(bytes).toString("utf8").trimEnd();
  const checksum = CHECKSUM.exec(file);
  const text = checksum === null ? file : `{${file.slice(checksum[0].length)}`;
  const isGood =
    checksum === null ? text.startsWith(LEGACY_PREFIX) : Number(checksum[1]) === crc32OfText(text);
  const list = isGood ? decodeMemberList(text) : null;
  if (list === null || (checksum === null && !isWellFormed(list))) {
    throw new Error("the cached member list is corrupt and will be rebuilt");
  }
  return list;
}

function isWellFormed({ version, lastId, members }: ClusterMemberList): boolean {
  const isMember = ({ id, host, peerPort }: Member): boolean =>
    isCount(id) && id <= lastId && typeof host === "string" && isCount(peerPort);
  return isCount(version) && isCount(lastId) && Array.isArray(members) && members.every(isMember);
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
