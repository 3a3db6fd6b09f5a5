// Copies one key from a server to Kvorum: with DUMP and RESTORE if the value is small and its
// format is supported, and otherwise in pages.
import { defaultLimits } from "../resp/parser.ts";
import { textOf } from "../resp/reply-reader.ts";
import { StagingKey } from "./staging-key.ts";
import { expiryOf, ServerRejection, type ServerLink } from "./server-link.ts";
import { isRejection, rejectionText, withRetries, type ImportContext } from "./context.ts";
import { hasNewerLock, NEWER_LOCK, tokenOfPayload } from "./held-lock.ts";
import { type ValueElement, STRING_PAGE_BYTES, type ValueType } from "./pages.ts";
import { valueTypes } from "./value-types.ts";
import { numberOf } from "../client/replies.ts";

/** The result of copying a key. `gone` means that the source no longer has it. */
export type CopyOutcome =
  | { readonly kind: "copied" | "kept" | "gone" }
  | { readonly kind: "failed"; readonly reason: string };

/** Large values are copied in pages of about this size, so that neither server stalls. */
const PAGE_BYTES = 2 * 1024 * 1024;
const WHOLE_BYTES_MAX = 8 * 1024 * 1024;
const ELEMENTS_MAX = 10_000;

/**
 * Copies a key. It is safe to repeat, because the key appears in the target atomically.
 *
 * @param bytes The approximate memory usage of the key, or 0 if it is unknown.
 * @param keepsExisting Whether to leave the key unchanged if the target already has it.
 */
export async function copyKey(
  context: ImportContext,
  key: Buffer,
  bytes: number,
  keepsExisting: boolean,
): Promise<CopyOutcome> {
  try {
    return await withRetries(context, async () => {
      if (keepsExisting && numberOf(await context.target.call("EXISTS", key)) === 1)
        return { kind: "kept" };
      // If the source's expiration times are deferred (see `replay/deferred-expiries.ts`), DUMP
      // would copy those of fields and members without converting them.
      const goesInPages = bytes > WHOLE_BYTES_MAX || context.source.hasDeferredExpiries;
      const outcome = goesInPages
        ? null
        : await copyWhole(context, key, keepsExisting, WHOLE_BYTES_MAX);
      return outcome ?? (await copyInPages(context, key, bytes, keepsExisting));
    });
  } catch (error) {
    // A rejection fails only this key. Other errors, such as a lost server, end the import.
    return { kind: "failed", reason: rejectionText(error) };
  }
}

/** Returns the page size for a value: a number of elements, or of bytes for a string. */
export async function pageSizeFor(
  link: ServerLink,
  key: Buffer,
  { countCommand, hiddenCount }: ValueType,
  bytes: number,
): Promise<number> {
  if (countCommand === "STRLEN") return STRING_PAGE_BYTES;
  if (bytes <= PAGE_BYTES) return ELEMENTS_MAX;
  const elements =
    numberOf(await link.call(countCommand, key)) + ((await hiddenCount?.(link, key)) ?? 0);
  return Math.min(ELEMENTS_MAX, Math.max(1, Math.floor((elements * PAGE_BYTES) / bytes)));
}

/** Copies a key with DUMP and RESTORE. Returns null if it must be copied in pages instead. */
async function copyWhole(
  context: ImportContext,
  key: Buffer,
  keepsExisting: boolean,
  bytesMax: number,
): Promise<CopyOutcome | null> {
  const { source, target } = context;
  const [payload, expireAt] = await Promise.all([
    source.callIfAvailable("DUMP", key),
    expiryOf(source, key),
  ]);
  if (payload === null) return null;
  if (payload.kind !== "bulk" || expireAt === null) return { kind: "gone" };
  if (payload.bytes.length > bytesMax) return null;
  if (
    !keepsExisting &&
    expireAt !== 0 &&
    context.isLock?.(key) !== false &&
    (await hasNewerLock(target, key, tokenOfPayload(payload.bytes)))
  ) {
    return { kind: "failed", reason: NEWER_LOCK };
  }
  const options = keepsExisting ? ["ABSTTL"] : ["ABSTTL", "REPLACE"];
  try {
    await target.call("RESTORE", key, String(expireAt), payload.bytes, ...options);
    return { kind: "copied" };
  } catch (error) {
    if (!(error instanceof ServerRejection)) throw error;
    if (error.replyCode === "BUSYKEY") return { kind: "kept" };
    // The payload has the format of a newer release.
    if (error.lacksFormat) return null;
    throw error;
  }
}

async function copyInPages(
  context: ImportContext,
  key: Buffer,
  bytes: number,
  keepsExisting: boolean,
): Promise<CopyOutcome> {
  const { source, target } = context;
  const typeName = textOf(await source.call("TYPE", key));
  if (typeName === "none") return { kind: "gone" };
  const type = valueTypes.get(typeName);
  if (type === undefined)
    return { kind: "failed", reason: `type ${typeName}, which Kvorum does not support` };
  const staging = new StagingKey(target, key);
  await staging.discard();
  try {
    // If DUMP cannot copy such state either, the comparison reports it as left behind.
    const bytesMax = defaultLimits.argumentBytesMax;
    if (bytes <= bytesMax && (await type.hasUnlistedState?.(source, key)) === true) {
      const outcome = await copyWhole(context, key, keepsExisting, bytesMax);
      if (outcome !== null) return outcome;
    }
    const pageSize = await pageSizeFor(source, key, type, bytes);
    const endPage = async (elements: readonly ValueElement[]): Promise<void> => {
      context.signal.throwIfAborted();
      context.onPage(key, { start: 0, end: 0, elements });
      await staging.ensureTtl();
    };
    const copy = { source, target, key, pageSize, staging, endPage };
    if ((await context.copyLocal?.(copy)) !== true) await type.copy(copy);
    const expireAt = await expiryOf(source, key);
    if (expireAt === null) return { kind: "gone" };
    return { kind: (await staging.publish(expireAt, keepsExisting)) ? "copied" : "kept" };
  } catch (error) {
    // The commands that read a stream fail if it has expired or was deleted.
    if (isRejection(error) && (await expiryOf(source, key)) === null) return { kind: "gone" };
    throw error;
  } finally {
    await staging.discard();
  }
}
