// Extracts elements from the XML replies of S3 and STS. In these, an element never contains another
// of the same name, so no general parser is needed.

const ENTITIES: Readonly<Record<string, string>> = {
  amp: "&",
  lt: "<",
  gt: ">",
  quot: '"',
  apos: "'",
};
const CODE_POINT_MAX = 0x10ffff;

/** Returns the raw contents of each complete element with this name. */
export function elementsOf(xml: string, name: string): string[] {
  const found: string[] = [];
  const start = new RegExp(`<${name}(?:\\s[^<>]*)?(?<!/)>`, "g");
  while (start.test(xml)) {
    const end = xml.indexOf(`</${name}>`, start.lastIndex);
    if (end === -1) break;
    found.push(xml.slice(start.lastIndex, end));
    start.lastIndex = end;
  }
  return found;
}

/** Returns the text of the first element with this name, or an empty string if there is none. */
export function textOf(xml: string, name: string): string {
  const [raw = ""] = elementsOf(xml, name);
  return raw.replaceAll(/&(#x[\da-f]+|#\d+|amp|lt|gt|quot|apos);/gi, (whole, entity: string) => {
    if (!entity.startsWith("#")) return ENTITIES[entity] ?? whole;
    const codePoint = Number(`0${entity.slice(1)}`);
    return codePoint > CODE_POINT_MAX ? whole : String.fromCodePoint(codePoint);
  });
}

/** Escapes a text for use as the contents of an element. */
export function escapeXml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
