// The form of INFO and CLUSTER INFO, which is Redis's: for those who ask a server over the wire.

/** The lines `name:value` of such a text. */
export function infoFieldsIn(text: string): Map<string, string> {
  const fields = new Map<string, string>();
  for (const line of text.split("\r\n")) {
    const colon = line.indexOf(":");
    if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1));
  }
  return fields;
}
