// Splits a command line into words, with the quoting and escaping rules of redis-cli. The CLI and
// the dashboard share it, so it needs nothing of Node.js.

const ESCAPED: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" };
const SPACE = " \t\n\v\f\r";
/** The other white space does not end an unquoted argument in redis-cli either. */
const SEPARATOR = " \t\n\r";

/**
 * Splits a line at ASCII white space, and keeps all other bytes. Double quotes support the escapes
 * `\n \r \t \b \a \xHH`, and `\` before any other byte yields that byte. Single quotes support only
 * `\'`. A closing quote ends the argument.
 *
 * @param text Has one character for each byte, as do the results.
 * @param rejectsReturns Whether to also return null for a carriage return between two arguments.
 * @returns Null if a quote is not closed, or a closing quote is not followed by white space.
 */
export function splitWords(text: string, rejectsReturns = false): string[] | null {
  const args: string[] = [];
  let lastEnd = 0;
  for (let at = 0; at < text.length; at++) {
    if (SPACE.includes(text[at]!)) continue;
    if (rejectsReturns && lastEnd > 0 && text.slice(lastEnd, at).includes("\r")) return null;
    const from = at;
    while (at < text.length && !`${SEPARATOR}"'`.includes(text[at]!)) at++;
    let word = text.slice(from, at);
    const quote = text[at];
    if (quote === '"' || quote === "'") {
      const start = ++at;
      for (; at < text.length && text[at] !== quote; at++) {
        if (text[at] === "\\" && (quote === '"' || text[at + 1] === "'")) at++;
      }
      if (at >= text.length || !SPACE.includes(text[at + 1] ?? " ")) return null;
      word += unescaped(text.slice(start, at), quote);
    }
    args.push(word);
    lastEnd = at;
  }
  return args;
}

function unescaped(text: string, quote: string): string {
  if (quote === "'") return text.replaceAll("\\'", "'");
  return text.replaceAll(/\\(x[\da-fA-F]{2}|.)/gs, (_, code: string) =>
    code.length === 1
      ? (ESCAPED[code] ?? code)
      : String.fromCodePoint(Number.parseInt(code.slice(1), 16)),
  );
}
