// Converts values to and from the text of an input field without changing the parts that the user
// did not edit. Browsers normalize every line ending to a line feed.
import type { Bytes } from "./api.ts";
import { isBinary, toText, parseEscapes } from "./bytes.ts";

/** The text for an input field, and the function that converts the edited text back. */
export interface EditedText {
  readonly text: string;
  /** An explanation of the escapes or line endings in the text, or null if it needs none. */
  readonly hint: string | null;
  readonly bytesOf: (text: string) => Bytes;
}

export function editedText(value: unknown): EditedText {
  const text = toText(value);
  if (isBinary(value)) {
    const hint = "This value is binary. Each escape such as \\x00 represents one byte.";
    return { text, hint, bytesOf: parseEscapes };
  }
  if (!text.includes("\r")) return { text, hint: null, bytesOf: (next) => next };
  const lines = text.split("\r\n");
  if (lines.every((line) => !/[\r\n]/.test(line))) {
    const hint = "Lines end with a carriage return and a line feed (CRLF).";
    return { text: lines.join("\n"), hint, bytesOf: (next) => next.replaceAll("\n", "\r\n") };
  }
  const hint =
    "This value has mixed line endings. \\r is a carriage return, and \\\\ is a backslash.";
  const escaped = text.replaceAll("\\", "\\\\").replaceAll("\r", "\\r");
  return { text: escaped, hint, bytesOf: parseEscapes };
}

/** Returns the value that a field's text stands for. */
export function valueOf({ text, bytesOf }: EditedText): Bytes {
  return bytesOf(text);
}
