// Saves an edit of a key, unless another client has changed the key.
import { ApiError, type Bytes, type Commands, type Reply, requestJson } from "./api.ts";

/**
 * Runs commands in a transaction if a key still has the given version. A version of null requires
 * that the key does not exist. Resolves with whether the key exists afterward.
 * @throws ApiError
 */
export async function updateKey(
  db: number,
  key: Bytes,
  version: string | null,
  commands: Commands,
): Promise<boolean> {
  // If the server rejects the first half of a rename, the second must not remove the element.
  const atomic = commands.length > 1;
  const body = { if: [{ key, version }], atomic, commands: [...commands, ["EXISTS", key]] };
  const path = `/v1/transaction?db=${db}`;
  const { results } = await requestJson<{ results: readonly Reply[] }>("POST", path, body);
  const failed = results.find(({ type }) => type === "error")?.value as Record<string, string>;
  if (failed !== undefined) throw new ApiError(failed["code"]!, failed["detail"]!);
  return results.at(-1)!.value === 1;
}
