// Tests which texts a query finds, and compares the Unicode tables with JavaScript's functions.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { SearchIndex } from "../index/search-index.ts";
import { documentOf, finish, search, utf8 } from "../index/testing/test-index.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { LANGUAGES, STEM_GROWTH_MAX, stemOf } from "./stems.ts";
import { foldCase, foldWord, splitText, WordReader } from "./words.ts";

const define = (options: string) =>
  parseDefinition(`${options} SCHEMA t TEXT`.trim().split(" ").map(utf8));

function finds(options: string, t: string, ...words: string[]): boolean {
  const definition = define(options);
  const index = new SearchIndex(definition);
  finish(index.put("a", 0, Infinity, documentOf(definition, { t })));
  const { shardQuery } = parseSearch(words.map(utf8), definition);
  return search([index.snapshot()], new Map([["a", { t }]]), shardQuery).total === 1;
}

test.each(["É", "İaȺ", "\u212a"])("a long word of %s is folded while it is read", (letters) => {
  const [definition, word] = [define(""), utf8(letters.repeat(50_000))];
  const expected = foldWord(definition, word);
  const reader = new WordReader();
  const read = (): string => Buffer.from(reader.word).toString("latin1", 0, reader.length);
  reader.start(Buffer.from(`${word} ${utf8("E\u0301")}`, "latin1"), "plain");
  while (reader.length === 0) reader.next();
  expect(read().startsWith(expected.slice(0, -8_192))).toBe(true);
  reader.fold(definition);
  expect(read() === expected).toBe(true);
  reader.next();
  reader.fold(definition);
  expect(read()).toBe(utf8("é"));
});

describe.each(["", "PLAINTEXT"])("an index with [%s]", (options) => {
  test.each<[text: string, found: string[], missed: string[]]>([
    ["The “Export” invoice’s total… a\u00a0refund", ["export invoice total refund"], ["s’x"]],
    ["user’s guide", ["user's guide", "user’s guide", '"user’s guide"', "user’s*"], ["use’s*"]],
    ["user's guide", ["user’s guide", "guide — user", "*ser’s’gui*", "%usar’s%"], ["😀"]],
    ["5€ ok👍🏽fine ❤️you", ["5 ok fine you"], []],
    [
      "打开Linux文件夹",
      ["文件", "夹", "linux文件", "*文件*", "文件*", "%文件%"],
      ["件文", "%夹件%"],
    ],
    ["文书和条件", ["文 件", "文、件", "w'文*件'", "w'书?条'"], ["文件", "w'文?件'"]],
    ["デジタルカメラ、ＵＳＢ", ["カメラ", "ﾃﾞｼﾞﾀﾙ", "usb", "テ\u3099シ\u3099"], ["テシ"]],
    ["ภาษาไทยง่าย", ["ไทย"], ["ทไย"]],
    ["Cafe\u0301 Việt 한글", ["CAFÉ", "Vie\u0302\u0323t", "한글".normalize("NFD")], ["한"]],
    ["Über\u00adsetzung ﬁle İzmir", ["übersetzung file izmir"], ["setzung"]],
    ["мой", ["МОЙ"], ["мои"]],
  ])("%s", (text, found, missed) => {
    const all = [...found, ...missed];
    expect(all.filter((query) => finds(options, text, query, "DIALECT", "2"))).toEqual(found);
  });

  test("divides the words of dialect 1 and of parameters", () => {
    expect(finds(options, "user's 文件", "user’s 文件")).toBe(true);
    expect(finds(options, "user's 文件", '"user’s 文件"')).toBe(true);
    const query = (text: string, value: string): boolean =>
      finds(options, "open my 文件 now", text, "PARAMS", "2", "p", value, "DIALECT", "2");
    const phrase = "=>{$slop:0;$inorder:true}";
    expect(query(`(my $p now)${phrase}`, "文件")).toBe(true);
    expect(query(`$p${phrase}`, "my文件…now")).toBe(true);
    expect(query(`$p${phrase}`, "open…文件")).toBe(false);
    expect(query("$p", "open…文件")).toBe(true);
  });

  test("a parameter without words is left out only beside other words", () => {
    const params = ["PARAMS", "6", "a", "guide", "dash", "—", "b", "user’s", "DIALECT", "2"];
    const found = ["(($a $dash $b))", "@t:($dash $b)", "$a|$dash"];
    const missed = ["$dash", "$dash $dash", "$dash -other", "($dash) $a", "@t:$dash $a"];
    const isFound = (query: string) => finds(options, "guide — user’s", query, ...params);
    expect([...found, ...missed].filter(isFound)).toEqual(found);
  });
});

test.each([
  ["Übersetzung", "ubersetzung"],
  ["naive", "naïve"],
  ["Straße Łódź Søren", "strasse lodz soren"],
  ["ёлка Ελλάδα", "елка ελλαδα"],
  ["שָׁלוֹם", "שלום"],
  ["résumés", "resume"],
  ["C:\\Users\\ann\\report.docx", "report.docx"],
  ["version 3.14", "3.14"],
])("only PLAINTEXT finds %s by %s", (text, query) => {
  expect(["", "PLAINTEXT"].map((options) => finds(options, text, query))).toEqual([false, true]);
});

test("stop words are folded like other words", () => {
  expect(finds("PLAINTEXT STOPWORDS 1 FÜR", "eins fur zwei", '"eins zwei"')).toBe(true);
});

test.each([
  ["german", "Häusern", "Haus"],
  ["french", "mangées", "manger"],
  ["spanish", "comían", "comer"],
  ["portuguese", "informações", "informação"],
  ["russian", "красивый", "красивая"],
  ["greek", "ανθρώπους", "άνθρωπος"],
  ["arabic", "الكتاب", "كتاب"],
  ["turkish", "kitaplar", "kitap"],
])("%s finds %s by %s", (language, text, query) => {
  const options = ["", `LANGUAGE ${language}`, `LANGUAGE ${language} PLAINTEXT`];
  expect(options.map((each) => finds(each, text, query))).toEqual([false, true, true]);
});

test("a query cannot choose another language than its index", () => {
  expect(finds("LANGUAGE German", "Haus", "haus", "LANGUAGE", "GERMAN")).toBe(true);
  expect(() => finds("", "Haus", "haus", "LANGUAGE", "german")).toThrow("which is english");
});

test("the languages have the numbers of their package", async () => {
  const { Languages } = await import("multilingual-stemmer");
  const names = LANGUAGES.slice(0, -1).map((_, at) => Languages[at]!.toLowerCase());
  expect([...names, "chinese"]).toEqual(LANGUAGES);
});

test("every stemmer accepts words in any script", () => {
  const random = new SimRandom(1);
  const below = (count: number): number => random.uint32() % count;
  const scripts = [0x61, 0x61, 0xe0, 0x3ac, 0x430, 0x561, 0x5d0, 0x621, 0x915, 0xb95, 0x1_0400];
  for (const language of LANGUAGES) {
    const definition = define(`LANGUAGE ${language}`);
    for (let done = 0; done < 200; done++) {
      const first = scripts[below(scripts.length)]!;
      const codes = Array.from(
        { length: 2 + below(9) },
        () => first + below(first < 128 ? 26 : 56),
      );
      const word = utf8(String.fromCodePoint(...codes));
      expect(stemOf(definition, word).length).toBeLessThanOrEqual(word.length + STEM_GROWTH_MAX);
    }
    expect(stemOf(definition, "abc\xff")).toBe("abc\xff");
  }
});

test("case and equivalent spellings fold as in JavaScript", () => {
  const definition = define("");
  const wrong: string[] = [];
  // These blocks are the same in the Unicode versions of all supported Node.js versions.
  for (const [first, last] of [
    [0xc0, 0x52f],
    [0x900, 0x97f],
    [0x1e00, 0x1fbc],
    [0x3041, 0x30fa],
  ]) {
    for (let code = first!; code <= last!; code++) {
      const text = String.fromCodePoint(code);
      if (foldCase(utf8(text)) !== utf8(text.toLowerCase().replace("ς", "σ"))) wrong.push(text);
      if (!/\p{L}/u.test(text)) continue;
      const forms = ["NFC", "NFD"].map((form) => utf8(`${text}\u0323`.normalize(form)));
      if (foldWord(definition, forms[0]!) !== foldWord(definition, forms[1]!)) wrong.push(text);
    }
  }
  expect(wrong).toEqual([]);
});

test.each(["ff", "c0af", "e08080", "eda080", "f4908080", "e282"])("keeps the bytes %s", (hex) => {
  const bytes = Buffer.from(hex, "hex").toString("latin1");
  expect(foldCase(`A${bytes}`)).toBe(`a${bytes}`);
  expect(foldWord(define(""), `A${bytes}`)).toBe(`a${bytes}`);
});

test("splitText keeps runs of characters together", () => {
  expect(splitText("It’s C:\\é 打开USB文件、好")).toEqual("It s C é 打开 USB 文件 好".split(" "));
});
