// Compares one key between the source and Kvorum. It uses ordinary read commands, because the DUMP
// payloads of equal values differ between servers.
import { textOf } from "../resp/reply-reader.ts";
import { pageSizeFor } from "./copy-key.ts";
import { expiryOf, isSameExpiry } from "./server-link.ts";
import { rejectionText, withRetries, type ImportContext } from "./context.ts";
import { valueTypes } from "./value-types.ts";
import { numberOf } from "../client/replies.ts";

/**
 * Describes how a key differs. Returns null if it is equal, or no longer exists in the source.
 * @param onLeftBehind Receives a description of any state that cannot be copied between these two
 *   servers, and so is not a difference.
 */
export async function differenceOf(
  context: ImportContext,
  key: Buffer,
  bytes: number,
  onLeftBehind: (what: string) => void = () => {},
): Promise<string | null> {
  // A key that cannot be read must neither count as equal nor end the comparison.
  const compare = (): Promise<string | null> =>
    withRetries(context, () => compareOnce(context, key, bytes, onLeftBehind)).catch(
      (error: unknown) => `cannot be compared: ${rejectionText(error)}`,
    );
  // Compare twice, because the key may have been written or have expired between the reads.
  if ((await compare()) === null) return null;
  await context.catchUp?.();
  return compare();
}

async function compareOnce(
  context: ImportContext,
  key: Buffer,
  bytes: number,
  onLeftBehind: (what: string) => void,
): Promise<string | null> {
  const { source, target } = context;
  const [typeReply, otherType, left, right] = await Promise.all([
    source.call("TYPE", key),
    target.call("TYPE", key),
    expiryOf(source, key),
    expiryOf(target, key),
  ]);
  if (left === null) return null;
  if (right === null) return "missing in Kvorum";
  const typeName = textOf(typeReply);
  const type = valueTypes.get(typeName);
  if (type === undefined) return `type ${typeName}, which Kvorum does not support`;
  if (textOf(otherType) !== typeName) return "the type is different";
  const pageSize = await pageSizeFor(source, key, type, bytes);
  for await (const page of type.pages(source, key, pageSize)) {
    context.signal.throwIfAborted();
    if (!(await type.has(target, key, page))) return `the ${typeName} value is different`;
    context.onPage(key, page);
  }
  if (!type.isIndexed) {
    const counts = await Promise.all(
      [source, target].map((link) => link.call(type.countCommand, key)),
    );
    if (numberOf(counts[0]) !== numberOf(counts[1])) return `the ${typeName} value is different`;
  }
  const { difference = null, leftBehind = [] } =
    (await type.compareRest?.(source, target, key, pageSize)) ?? {};
  if (difference !== null) return difference;
  if (!isSameExpiry(left, right)) return "the expiration time is different";
  for (const what of leftBehind) onLeftBehind(what);
  return null;
}
