// Decides which process may publish its socket as a directory's `LOCK`. The election is Lamport's
// one-bit mutual exclusion, with a listening socket as the bit, so that a crash clears it.
import { isLockClaim, LOCK_SOCKET } from "../lock-files.ts";

/** A socket file is `dead` if no process listens on it. */
export type SocketState = "live" | "dead" | "missing";

/** The operations of an election on the socket files of one directory. */
export interface ElectionDirectory {
  list(): Promise<string[]>;
  probe(name: string): Promise<SocketState>;
  /** Creates a socket file and listens on it. Between these two steps, the file appears dead. */
  listen(name: string): Promise<void>;
  /** Gives a file another name. Returns false if it is missing, or if that name exists. */
  link(from: string, to: string): Promise<boolean>;
  /** Atomically replaces `to`. Returns false if `from` is missing. */
  rename(from: string, to: string): Promise<boolean>;
  /** Removes a file if it exists. */
  remove(name: string): Promise<void>;
  /** Waits briefly for other processes. Returns false if they have taken too long. */
  wait(): Promise<boolean>;
}

/**
 * Tries to become the process that listens on `LOCK`. The winner must later remove that file before
 * it stops listening.
 *
 * A process listens on its claim before it looks for other claims, so of two candidates at least
 * one sees the other. Only a candidate that has seen none may probe and replace `LOCK`. It does so
 * with the file of its claim, which proves that the claim was visible all the time.
 *
 * @param claim A name that no other attempt ever uses.
 * @returns False if another process holds the lock or is about to take it.
 */
export async function runElection(directory: ElectionDirectory, claim: string): Promise<boolean> {
  if ((await directory.probe(LOCK_SOCKET)) === "live") return false;
  await directory.listen(claim);
  try {
    const abandoned = await waitUntilAlone(directory, claim);
    if (abandoned === null || !(await publish(directory, claim))) return false;
    for (const name of abandoned) await directory.remove(name);
    return true;
  } finally {
    await directory.remove(claim);
  }
}

/**
 * Yields to a lower claim, and waits for higher ones to yield or win, so that one candidate always
 * remains. Returns the dead claims, or null to yield.
 */
async function waitUntilAlone(
  directory: ElectionDirectory,
  claim: string,
): Promise<string[] | null> {
  do {
    const others = (await directory.list()).filter((name) => isLockClaim(name) && name !== claim);
    let isAlone = true;
    for (const name of others) {
      if ((await directory.probe(name)) !== "live") continue;
      if (name < claim) return null;
      isAlone = false;
    }
    if (isAlone) return others;
  } while (await directory.wait());
  return null;
}

async function publish(directory: ElectionDirectory, claim: string): Promise<boolean> {
  const state = await directory.probe(LOCK_SOCKET);
  if (state === "dead") return directory.rename(claim, LOCK_SOCKET);
  // Releases up to 0.4.0 bind `LOCK` without a claim. A link fails if one of them has just done so.
  // COMPAT(data 0.4.0): it may still be running on a directory that is being upgraded.
  return state === "missing" && directory.link(claim, LOCK_SOCKET);
}
