// Quotes an argument of a printed command, if necessary, so that a shell parses it as one word.

export function shellQuote(word: string): string {
  return /^[\w./@+:,-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
}
