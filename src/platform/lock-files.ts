// The names of the files that `Disk.lock` may create in a directory. They contain no data.

/** The socket on which the holder listens. */
export const LOCK_SOCKET = "LOCK";
/** The file that is locked with `flock` where a socket is not enough. */
export const HOLDER_FILE = "HOLDER";
/** The number of random bytes that follow `LOCK.` in the name of a claim, in hexadecimal. */
export const CLAIM_ID_BYTES = 8;

const CLAIM = new RegExp(`^${LOCK_SOCKET}\\.[0-9a-f]{${2 * CLAIM_ID_BYTES}}$`);

/** Whether a name is that of a claim: the socket of a process that is trying to take the lock. */
export function isLockClaim(name: string): boolean {
  return CLAIM.test(name);
}

/** Whether a file belongs to the lock of its directory. */
export function isLockFile(name: string): boolean {
  return name === LOCK_SOCKET || name === HOLDER_FILE || isLockClaim(name);
}
