// Tests the extraction of elements from XML replies.
import { expect, test } from "vitest";
import { elementsOf, escapeXml, textOf } from "./xml.ts";

test("finds only complete elements with exactly that name", () => {
  const xml = '<KeyCount>2</KeyCount><Key /><Key a="b">x</Key><Key>y\nz</Key><Key>cut';
  expect(elementsOf(xml, "Key")).toEqual(["x", "y\nz"]);
  expect(textOf(xml, "Size")).toBe("");
});

test("decodes each entity once", () => {
  expect(textOf("<A>&quot;&#34;&#xE9;&amp;lt;&#x110000;</A>", "A")).toBe('""é&lt;&#x110000;');
  expect(textOf(`<A>${escapeXml("</A>&amp;")}</A>`, "A")).toBe("</A>&amp;");
});
