// Libraries of functions on their way to Kvorum.
import { itemsOf, textOf } from "../../resp/reply-reader.ts";
import { fieldsOf } from "../replies.ts";
import { isRefusal, patiently } from "./context.ts";
import { bytesOf, type Link } from "./link.ts";
import type { Report } from "./report.ts";

/** The code of each library by its name; none where there are no functions. */
export async function librariesOf(link: Link): Promise<Map<string, Buffer>> {
  const reply = await link.askIfThere("FUNCTION", "LIST", "WITHCODE");
  const libraries = reply === null ? [] : itemsOf(reply).map(fieldsOf);
  return new Map(
    libraries.map((each) => [textOf(each.get("library_name")), bytesOf(each.get("library_code"))]),
  );
}

/** Loads one. @param replaces Whether it takes the place of another one of its name. */
export async function loadLibrary(
  link: Link,
  report: Report,
  code: Buffer,
  replaces: boolean,
): Promise<void> {
  const name = /^#!.*\sname=(\w+)/.exec(code.toString("latin1", 0, 1024))?.[1] ?? "without a name";
  try {
    const present = (await patiently(report, () => librariesOf(link))).get(name);
    if (!replaces && present?.equals(code) === false) {
      report.leave(`library ${name}: Kvorum has another one of that name, which stays`);
      return;
    }
    await patiently(report, () => link.ask("FUNCTION", "LOAD", "REPLACE", code));
    report.counts.libraries++;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    report.missingLibraries.add(name);
    report.miss(`library ${name}: ${error.message}`);
  }
}
