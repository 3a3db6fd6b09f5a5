// Finds the stems of words. The Snowball stemmers for languages other than English are compiled on
// first use, and synchronously, so that a simulated run does not depend on when that happens.
import { Buffer, isUtf8 } from "node:buffer";
import { stem as englishStem } from "porter2";
import { invariant } from "../../base/invariant.ts";
import type { IndexDefinition } from "../definition.ts";
import { snowballCode } from "./snowball-code.ts";
import { foldWord } from "./words.ts";

/** Redis does not stem shorter words, and no real word is longer. */
const STEMMED_BYTES_MIN = 4;
const STEMMED_BYTES_MAX = 128;
/** A stem is at most this much longer than its word. */
export const STEM_GROWTH_MAX = 32;

/** The position of a language is its number in `multilingual-stemmer`. Chinese has no stems. */
export const LANGUAGES: readonly string[] = (
  "arabic armenian basque catalan czech danish dutch english esperanto estonian finnish french " +
  "german greek hindi hungarian indonesian irish italian lithuanian nepali norwegian persian " +
  "polish portuguese romanian russian serbian sesotho spanish swedish tamil turkish yiddish chinese"
).split(" ");

/** Frequent endings that a stemmer recognizes only with the accents that `PLAINTEXT` removes. */
const ACCENTED_ENDINGS: Readonly<Record<string, readonly string[]>> = {
  french: ["ée", "ées", "èrent", "ière", "ières"],
  portuguese: ["ção", "ções", "ável", "ível", "ência", "ências"],
  spanish: ["ía", "ías", "ían", "íamos", "ábamos"],
};

/** WebAssembly's declarations of a memory of 20 pages, and of a shared one of 20 to 64 pages. */
const MEMORY_SECTION = Uint8Array.of(5, 3, 1, 0, 20);
const SHARED_SECTION = Uint8Array.of(5, 4, 1, 3, 20, 64);

interface Snowball {
  readonly memory: { readonly buffer: SharedArrayBuffer };
  __wbindgen_malloc(bytes: number, alignment: number): number;
  __wbindgen_free(at: number, bytes: number, alignment: number): void;
  stemmer_new(language: number): number;
  /** It frees the word, and the caller frees the stem. */
  stemmer_stem(stemmer: number, at: number, bytes: number): [at: number, bytes: number];
}

/** The parts of the global `WebAssembly` object that this file uses. */
declare const WebAssembly: {
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: Snowball };
};

let snowball: Snowball | undefined;
const stemmers = new Map<string, number>();

/** The package's own loader is asynchronous. Stemming calls none of the module's imports. */
function loadSnowball(): Snowball {
  const unexpected = (): never => {
    throw new Error("the stemmer has failed");
  };
  const imports = { "./index_bg.js": new Proxy({}, { get: () => unexpected }) };
  // The memory grows once. Unless it is shared, that detaches a buffer, which slows the process.
  const code = snowballCode();
  const at = code.indexOf(MEMORY_SECTION);
  invariant(at > 0, "the stemmers have the expected memory");
  const parts = [code.subarray(0, at), SHARED_SECTION, code.subarray(at + MEMORY_SECTION.length)];
  return new WebAssembly.Instance(new WebAssembly.Module(Buffer.concat(parts)), imports).exports;
}

function snowballStem(language: string, word: Buffer): string {
  const code = (snowball ??= loadSnowball());
  if (!stemmers.has(language))
    stemmers.set(language, code.stemmer_new(LANGUAGES.indexOf(language)));
  const wordAt = code.__wbindgen_malloc(word.length, 1);
  new Uint8Array(code.memory.buffer).set(word, wordAt);
  const [at, bytes] = code.stemmer_stem(stemmers.get(language)!, wordAt, word.length);
  const stem = Buffer.from(code.memory.buffer, at, bytes).toString("latin1");
  code.__wbindgen_free(at, bytes, 1);
  return stem;
}

/** Returns the stem of a folded word. */
export function stemOf(definition: IndexDefinition, word: string): string {
  const { language, isPlainText } = definition;
  if (word.length < STEMMED_BYTES_MIN || word.length > STEMMED_BYTES_MAX) return word;
  if (language === undefined) return englishStem(word);
  let bytes = Buffer.from(word, "latin1");
  if (language === "chinese" || !isUtf8(bytes)) return word;
  for (const ending of (isPlainText && ACCENTED_ENDINGS[language]) || []) {
    const accented = Buffer.from(ending);
    if (!word.endsWith(foldWord(definition, accented.toString("latin1")))) continue;
    bytes = Buffer.concat([bytes.subarray(0, -ending.length), accented]);
    break;
  }
  const stem = foldWord(definition, snowballStem(language, bytes));
  return stem === "" || stem.length > word.length + STEM_GROWTH_MAX ? word : stem;
}
