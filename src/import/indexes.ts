// Recreates the search indexes of a running server in Kvorum, which builds them from the keys.
import { isDeepStrictEqual } from "node:util";
import { itemsOf } from "../resp/reply-reader.ts";
import { quoted } from "../terminal/reply-format.ts";
import { type ImportPlan, isDatabaseSelected, rejectionText, withRetries } from "./context.ts";
import { definitionWords } from "./index-definition.ts";
import { callIfSupported } from "./pages.ts";
import { bytesOf, ServerLink } from "./server-link.ts";

/** A server without search has no indexes. */
async function indexNames(link: ServerLink): Promise<Buffer[]> {
  return itemsOf((await callIfSupported(link, "FT._LIST")) ?? undefined).map(bytesOf);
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
  using source = new ServerLink(plan.sourceName, plan.source, 0);
  using target = new ServerLink("Kvorum", plan.target, 0);
  const names = await withRetries(plan, () => indexNames(source)).catch((error: unknown) => {
    process.stdout.write(`Search indexes were not checked: ${rejectionText(error)}\n`);
    return [];
  });
  for (const name of names.toSorted((left, right) => left.compare(right))) {
    const reason = await withRetries(plan, () => copyIndex(plan, source, target, name)).catch(
      rejectionText,
    );
    if (reason === null) continue;
    plan.omissions.hasOthers = true;
    process.stdout.write(`left behind: search index ${quoted(name)}: ${reason}\n`);
  }
}
