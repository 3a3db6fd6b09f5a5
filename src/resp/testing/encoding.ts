// Encodes RESP independently of the product. Strings have one character per byte (latin1).

export const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

/** Encodes an array of bulk strings, such as a command. */
export function bulkArray(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map(bulk).join("")}`;
}

export function encodeCommand(words: readonly string[]): Buffer {
  return Buffer.from(bulkArray(words), "latin1");
}
