// Saves an edit of a key, unless another client has changed what the edit is based on.
import { ApiError, type Bytes, type Commands, requestJson } from "./api.ts";

/** A change to an existing key. */
export interface Edit {
  /** The commands that read what the change depends on. */
  readonly reads: Commands;
  /**
   * Returns the writes, given the replies of `reads`.
   * @throws Error if the replies rule out the change.
   */
  readonly writes: (replies: readonly unknown[]) => Commands;
}

interface TransactionOptions {
  readonly if?: readonly { readonly key: Bytes; readonly version: string | null }[];
  readonly atomic?: boolean;
  readonly preview?: boolean;
}

/** Whether a request failed with this error code. */
export function hasCode(error: unknown, code: string): boolean {
  return error instanceof ApiError && error.code === code;
}

/**
 * Runs a transaction, and resolves with its replies.
 * @throws ApiError if a command fails.
 */
export async function transact(
  db: number,
  commands: Commands,
  options: TransactionOptions = {},
): Promise<readonly unknown[]> {
  const { results } = await requestJson<{ results: readonly { type: string; value: unknown }[] }>(
    "POST",
    `/v1/transaction?db=${db}`,
    { ...options, commands },
  );
  const failed = results.find(({ type }) => type === "error")?.value as Record<string, string>;
  if (failed !== undefined) throw new ApiError(failed["code"]!, failed["detail"]!);
  return results.map(({ value }) => value);
}

/**
 * Applies an edit atomically with its reads, if the key still exists and has this type. Resolves
 * with whether the key exists afterward.
 * @throws Error
 */
export async function updateKey(
  db: number,
  key: Bytes,
  type: string,
  edit: Edit,
): Promise<boolean> {
  const reads = [["TYPE", key], ...edit.reads];
  const writesFor = ([current, ...replies]: readonly unknown[]): Commands => {
    if (current === "none") throw new Error("Nothing was saved because this key no longer exists.");
    if (current !== type) throw changed();
    return [...edit.writes(replies), ["EXISTS", key]];
  };
  const ifUnchanged = async (): Promise<readonly unknown[]> => {
    const [record, ...replies] = await transact(db, [["KV.RECORD", key], ...reads]);
    const writes = writesFor(replies);
    const [, , version] = record as [string, number, string];
    // If the server rejects the first half of a rename, the second must not remove the element.
    return transact(db, writes, { if: [{ key, version }], atomic: writes.length > 2 });
  };
  // The version of a busy key is never current. This compares only the replies, but costs a Raft
  // log entry for each.
  const ifSameReplies = async (): Promise<readonly unknown[]> => {
    const seen = await Promise.all(reads.map((read) => transact(db, [read], { preview: true })));
    const checks = reads.flatMap((read, at) => [read, ["KV.EXPECT", seen[at]![1] as string]]);
    return transact(db, [...checks, ...writesFor(seen.map(([reply]) => reply))], { atomic: true });
  };
  try {
    const replies = await ifUnchanged().catch((error: unknown) => {
      if (hasCode(error, "CHANGED")) return ifSameReplies();
      throw error;
    });
    return replies.at(-1) === 1;
  } catch (error) {
    throw hasCode(error, "CONFLICT") || hasCode(error, "WRONGTYPE") ? changed() : error;
  }
}

/** Returns the error for an edit that is based on outdated data. */
export function changed(what = "this key"): Error {
  return new Error(`Nothing was saved because another client changed ${what}.`);
}
