// Recreates the search indexes of a running server in Kvorum, which builds them from the keys.
import { isDeepStrictEqual } from "node:util";
import { itemsOf } from "../resp/reply-reader.ts";
import { quoted } from "../terminal/reply-format.ts";
import { type ImportPlan, isDatabaseSelected, isRejection, withRetries } from "./context.ts";
import { definitionWords } from "./index-definition.ts";
import { bytesOf, ServerLink, ServerRejection } from "./server-link.ts";

/** A server without search has no indexes. */
async function indexNames(link: ServerLink): Promise<Buffer[]> {
  try {
    return itemsOf(await link.call("FT._LIST")).map(bytesOf);
  } catch (error) {
    const lacksSearch =
      error instanceof ServerRejection && error.lacksCommand && error.replyCode !== "NOPERM";
    if (lacksSearch) return [];
    throw error;
  }
}

/** Returns why Kvorum does not have the same index afterward, or null if it does. */
async function copyIndex(
  plan: ImportPlan,
  source: ServerLink,
  target: ServerLink,
  name: Buffer,
): Promise<string | null> {
  const words = definitionWords(await source.call("FT.INFO", name));
  if ((await indexNames(target)).some((each) => each.equals(name))) {
    const present = definitionWords(await target.call("FT.INFO", name));
    return isDeepStrictEqual(present, words) ? null : "Kvorum has a different one with this name";
  }
  if (plan.onlyCompares) return `only ${plan.sourceName} has it`;
  await target.send(["FT.CREATE", name, ...words.map((word) => Buffer.from(word, "latin1"))]);
  process.stdout.write(`created search index ${quoted(name)}\n`);
  return null;
}

/**
 * Creates the indexes that Kvorum lacks, or only compares them. It never replaces one. An index
 * that is left behind does not stop the import, because no key is lost.
 */
export async function copyIndexes(plan: ImportPlan): Promise<void> {
  if (!isDatabaseSelected(plan, 0)) return;
  const source = new ServerLink(plan.sourceName, plan.source, 0);
  const target = new ServerLink("Kvorum", plan.target, 0);
  const retry = { signal: plan.signal, onWait: () => {} };
  try {
    const names = await withRetries(retry, () => indexNames(source)).catch((error: unknown) => {
      if (!isRejection(error)) throw error;
      process.stdout.write(`Search indexes were not checked: ${error.message}\n`);
      return [];
    });
    for (const name of names.toSorted((left, right) => left.compare(right))) {
      const reason = await withRetries(retry, () => copyIndex(plan, source, target, name)).catch(
        (error: unknown) => {
          if (!isRejection(error)) throw error;
          return error.message;
        },
      );
      if (reason === null) continue;
      plan.omissions.hasOthers = true;
      process.stdout.write(`left behind: search index ${quoted(name)}: ${reason}\n`);
    }
  } finally {
    source.close();
    target.close();
  }
}
