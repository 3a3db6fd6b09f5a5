// Parses RESP2 and RESP3 replies into plain records that preserve every protocol-level difference.

/** The type of a reply, as given by its first byte. */
export type ReplyKind =
  | "simple"
  | "error"
  | "integer"
  | "bulk"
  | "array"
  | "null"
  | "boolean"
  | "double"
  | "bignum"
  | "bulkerror"
  | "verbatim"
  | "map"
  | "set"
  | "push";

/**
 * A parsed reply. `text` has one character per byte (latin1). For a null, it is the type byte that
 * was sent: `$`, `*` or `_`. For a map, `items` alternates between keys and values.
 */
export interface Reply {
  readonly kind: ReplyKind;
  readonly text: string;
  readonly items: readonly Reply[];
}

const NO_ITEMS: readonly Reply[] = [];
const CR = 0x0d;
const LF = 0x0a;

const LINES: Readonly<Record<string, ReplyKind>> = {
  "+": "simple",
  "-": "error",
  ":": "integer",
  "#": "boolean",
  ",": "double",
  "(": "bignum",
};
const BULKS: Readonly<Record<string, ReplyKind>> = { $: "bulk", "=": "verbatim", "!": "bulkerror" };
const AGGREGATES: Readonly<Record<string, ReplyKind>> = {
  "*": "array",
  "%": "map",
  "~": "set",
  ">": "push",
};

/** An aggregate of which only the first items have arrived. */
interface OpenAggregate extends Reply {
  readonly items: Reply[];
  readonly count: number;
}

/** Reads consecutive replies. A reply that arrives in parts is parsed only once. */
export class ReplyReader {
  #bytes: Buffer;
  readonly #open: OpenAggregate[] = [];
  /** The position after the last complete element. */
  at: number;

  constructor(bytes: Buffer, at = 0) {
    this.#bytes = bytes;
    this.at = at;
  }

  /**
   * Returns the next reply, or null if it is incomplete.
   *
   * @throws Error if the bytes are not valid RESP.
   */
  next(): Reply | null {
    for (;;) {
      const parent = this.#open.at(-1);
      const start = this.at;
      const isFull = parent !== undefined && parent.items.length === parent.count;
      const element = isFull ? this.#close() : this.#read();
      if (element === null) {
        this.at = start;
        return null;
      }
      if (element === "opened") continue;
      if (this.#open.length === 0) return element;
      this.#open.at(-1)!.items.push(element);
    }
  }

  /** The number of bytes that have arrived but do not yet make a complete element. */
  get unreadBytes(): number {
    return this.#bytes.length - this.at;
  }

  /** Appends bytes to those that have not been read. */
  append(chunks: readonly Buffer[]): void {
    this.#bytes = Buffer.concat([this.#bytes.subarray(this.at), ...chunks]);
    this.at = 0;
  }

  #close(): Reply {
    const { kind, text, items } = this.#open.pop()!;
    return { kind, text, items };
  }

  #read(): Reply | "opened" | null {
    const end = this.#bytes.indexOf(CR, this.at);
    if (end === -1 || end + 1 >= this.#bytes.length) return null;
    const line = this.#bytes.toString("latin1", this.at, end);
    if (this.#bytes[end + 1] !== LF) throw notResp(line);
    this.at = end + 2;
    const type = line.slice(0, 1);
    const rest = line.slice(1);
    if (type === "_" && rest === "") return { kind: "null", text: "_", items: NO_ITEMS };
    const lineKind = LINES[type];
    if (lineKind !== undefined) return { kind: lineKind, text: rest, items: NO_ITEMS };
    if (rest === "-1" && (type === "$" || type === "*")) {
      return { kind: "null", text: type, items: NO_ITEMS };
    }
    if (!/^\d+$/.test(rest)) throw notResp(line);
    const bulkKind = BULKS[type];
    if (bulkKind !== undefined) return this.#bulk(bulkKind, Number(rest));
    const kind = AGGREGATES[type];
    if (kind === undefined) throw notResp(line);
    this.#open.push({ kind, text: "", items: [], count: Number(rest) * (kind === "map" ? 2 : 1) });
    return "opened";
  }

  #bulk(kind: ReplyKind, length: number): Reply | null {
    const end = this.at + length;
    if (end + 2 > this.#bytes.length) return null;
    if (this.#bytes[end] !== CR || this.#bytes[end + 1] !== LF)
      throw notResp("no CRLF behind data");
    const text = this.#bytes.toString("latin1", this.at, end);
    this.at = end + 2;
    return { kind, text, items: NO_ITEMS };
  }
}

/** A RESP2 reply as a JavaScript value. */
export type PlainReply = string | number | null | Error | PlainReply[];

export function plain({ kind, text, items }: Reply): PlainReply {
  if (kind === "array") return items.map(plain);
  if (kind === "error") return new Error(text);
  if (kind === "integer") return Number(text);
  return kind === "null" ? null : text;
}

/** Formats a reply's type and value: `+OK`, `-ERR no`, `:5`, `"bytes"`, `nil$`, `*[:1 :2]`. */
export function show(reply: Reply): string {
  switch (reply.kind) {
    case "simple":
      return `+${reply.text}`;
    case "error":
      return `-${reply.text}`;
    case "integer":
      return `:${reply.text}`;
    case "bulk":
      return JSON.stringify(reply.text);
    case "null":
      return `nil${reply.text}`;
    case "array":
      return showItems("*", reply);
    case "map":
      return showItems("%", reply);
    case "set":
      return showItems("~", reply);
    case "push":
      return showItems(">", reply);
    case "boolean":
    case "double":
    case "bignum":
    case "bulkerror":
    case "verbatim":
      return `${reply.kind}(${reply.text})`;
  }
}

function showItems(type: string, { items }: Reply): string {
  return `${type}[${items.map(show).join(" ")}]`;
}

function notResp(line: string): Error {
  return new Error(`not a RESP reply: ${JSON.stringify(line.slice(0, 80))}`);
}
