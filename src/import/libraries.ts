// Function libraries: reading them from a server, loading them into Kvorum, and comparing them.
import { itemsOf, textOf } from "../resp/reply-reader.ts";
import { fieldsOf } from "../client/replies.ts";
import { isRejection, withRetries, type TargetPlan } from "./context.ts";
import { bytesOf, ServerLink, type LinkAddress } from "./server-link.ts";
import type { ImportReport } from "./import-report.ts";

/** The code of each library by its name. */
export type LibrarySources = ReadonlyMap<string, Buffer>;

/**
 * Lists the libraries. Returns null if the server lacks FUNCTION LIST or denies it to this user.
 */
export async function librariesIfListed(link: ServerLink): Promise<LibrarySources | null> {
  const reply = await link.callIfAvailable("FUNCTION", "LIST", "WITHCODE");
  if (reply === null) return null;
  return new Map(
    itemsOf(reply)
      .map(fieldsOf)
      .map((each) => [textOf(each.get("library_name")), bytesOf(each.get("library_code"))]),
  );
}

/** Like {@link librariesIfListed}, over a temporary connection that waits for the server. */
export function librariesAt(
  name: string,
  address: LinkAddress,
  report: ImportReport,
): Promise<LibrarySources | null> {
  const link = new ServerLink(name, address, 0);
  return withRetries(report, () => librariesIfListed(link)).finally(() => link.close());
}

/** Reports each of the wanted libraries that Kvorum does not have with the same code. */
export async function requireLibraries(
  wanted: LibrarySources,
  target: LinkAddress,
  report: ImportReport,
): Promise<void> {
  if (wanted.size === 0) return;
  const present = await librariesAt("Kvorum", target, report);
  for (const [name, code] of wanted) {
    const found = present?.get(name);
    if (found?.equals(code) === true) continue;
    let reason =
      found === undefined ? "it is missing in Kvorum" : "its code is different in Kvorum";
    if (present === null)
      reason = "it cannot be checked, because the Kvorum user is not allowed to run FUNCTION LIST";
    report.notCopied(`library ${name}: ${reason}`, `library ${name}`);
  }
}

/** Loads one library. @param existing What to do with a different library of the same name. */
export async function loadLibrary(
  link: ServerLink,
  report: ImportReport,
  code: Buffer,
  existing: TargetPlan["existing"],
): Promise<void> {
  const name = /^#!.*\sname=(\w+)/.exec(code.toString("latin1", 0, 1024))?.[1] ?? "without a name";
  try {
    const present = (await withRetries(report, () => librariesIfListed(link)))?.get(name);
    if (existing !== "replace" && present?.equals(code) === false) {
      const conflict = `library ${name}: Kvorum has a different library with this name`;
      if (existing === "keep") report.leftBehind(`${conflict}, which was kept`);
      else report.notCopied(`${conflict}; use --replace to overwrite it, or --keep to keep it`);
      return;
    }
    await withRetries(report, () => link.call("FUNCTION", "LOAD", "REPLACE", code));
    report.counts.libraries++;
  } catch (error) {
    if (!isRejection(error)) throw error;
    report.missingLibraries.add(name);
    report.notCopied(`library ${name}: ${error.message}`);
  }
}
