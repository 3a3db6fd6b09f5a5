// Reports the FT.* commands of a source's command stream. They are never replayed.
import type { Args } from "../../resp/args.ts";
import type { ImportReport } from "../import-report.ts";

/** Redis replicates most of these in a conditional form, such as `FT._CREATEIFNX`. */
const SEARCH_COMMAND = /^_?ft\._?(\w+?)(?:ifn?x)?$/;
const DEFINITIONS = new Set(["create", "alter", "drop", "dropindex"]);
const AUXILIARY = /^(?:alias|syn|dict|config)/;

/** Newer versions of Redis replicate each deletion, and add `_FORCEKEEPDOCS` to the command. */
function deletesDocuments(verb: string, args: Args): boolean {
  const option = args.count > 2 ? args.text(2).toUpperCase() : "";
  return verb === "drop" ? !option.endsWith("KEEPDOCS") : verb === "dropindex" && option === "DD";
}

/**
 * Reports a search command, and returns false for any other command.
 *
 * @param copiesIndexes Whether the import ends by creating the indexes that the source has then.
 */
export function skipSearchCommand(
  name: string,
  args: Args,
  report: ImportReport,
  copiesIndexes: boolean,
): boolean {
  const verb = SEARCH_COMMAND.exec(name)?.[1];
  if (verb === undefined) return false;
  const [command, kind] = [`FT.${verb.toUpperCase()}`, `ft.${verb}`];
  if (deletesDocuments(verb, args)) {
    const reason = "Kvorum may still have the documents of the index";
    report.notCopied(`the deletions of ${command}: ${reason}`, `${kind} dd`);
  } else if (!DEFINITIONS.has(verb) && !AUXILIARY.test(verb)) {
    report.notCopied(`the data of ${command}: Kvorum does not support this command`, kind);
  } else if (DEFINITIONS.has(verb) && copiesIndexes) {
    report.printOnce("search indexes have changed, and are copied at the cutover", "indexes");
  } else {
    report.leftBehind(`the effect of ${command}: search commands are not replayed`, kind);
  }
  return true;
}
