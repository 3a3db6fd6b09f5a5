// The interface to which commands write their replies, without creating intermediate objects. Its
// implementations produce RESP2, RESP3 or JavaScript values.

/** The recipient of replies, which may limit their size. */
export interface ReplyRecipient {
  /** The size up to which a reply is worth building. The default is `limits.replyBytesMax`. */
  readonly replyBytesMax?: number | undefined;
  /** Called while a reply grows so long that building it blocks the event loop. */
  onLongReply?(): void;
}

/** Writes one reply at a time. For an aggregate, write its count first, and then each element. */
export interface ReplyWriter extends ReplyRecipient {
  /** The RESP version that the client uses: 2 or 3. */
  readonly protocol: number;
  /** Writes `+OK`. */
  ok(): void;
  /** Writes a simple string. `text` must not contain CR or LF. */
  simple(text: string): void;
  /** Writes an error. `text` starts with its code (`ERR ...`). CR and LF are replaced by spaces. */
  error(text: string): void;
  /** Writes an integer. `value` must be a safe integer. */
  integer(value: number): void;
  /** Writes an integer from its decimal digits, for 64-bit values beyond 2^53. */
  integerText(digits: string): void;
  /** Writes a RESP3 big number. Without this method, it is written as a string. */
  bigNumber?(digits: string): void;
  /** Writes a bulk string, copied from `bytes[offset, offset + length)`. */
  bulk(bytes: Uint8Array, view: DataView, offset: number, length: number): void;
  /** Writes a bulk string, encoded as UTF-8. */
  bulkText(text: string): void;
  /** Writes null: `$-1` in RESP2, `_` in RESP3. */
  nil(): void;
  /** Writes a null array: `*-1` in RESP2, `_` in RESP3. */
  nilArray(): void;
  array(count: number): void;
  /** Starts a map of `count` pairs. In RESP2, it is an array of twice as many elements. */
  map(count: number): void;
  /** Starts a set. In RESP2, it is an array. */
  set(count: number): void;
  /** Writes a double, or a bulk string in RESP2. `text` is the number as Redis formats it. */
  double(text: string): void;
  /** Like `double`, for an integer from 0 to 999,999,999, without creating a string. */
  wholeDouble(value: number): void;
  /** Writes a boolean: `#t` or `#f` in RESP3, `:1` or `:0` in RESP2. */
  boolean(value: boolean): void;
  /**
   * Writes a verbatim string with a three-letter format (`txt`, `mkd`), or a bulk string in RESP2.
   */
  verbatim(format: string, text: string): void;
  /** Starts a RESP3 push message (`>N`). In RESP2, it is an array. */
  push(count: number): void;
  /** Writes a reply, or a part of one, that is already encoded in the client's protocol. */
  raw(bytes: Uint8Array): void;
  /** Discards the current command's unfinished reply. A `RespWriter` has `truncate` instead. */
  discard?(): void;
}

/** Discards everything that is written. Followers use it for the commands that they apply. */
export class NullReplyWriter implements ReplyWriter {
  protocol = 2;
  /** Always 0. It mirrors the `length` of a writer that buffers its output. */
  length = 0;
  readonly replyBytesMax = 0;
  truncate(_length: number): void {}
  ok(): void {}
  simple(_text: string): void {}
  error(_text: string): void {}
  integer(_value: number): void {}
  integerText(_digits: string): void {}
  bulk(_bytes: Uint8Array, _view: DataView, _offset: number, _length: number): void {}
  bulkText(_text: string): void {}
  nil(): void {}
  nilArray(): void {}
  array(_count: number): void {}
  map(_count: number): void {}
  set(_count: number): void {}
  double(_text: string): void {}
  wholeDouble(_value: number): void {}
  boolean(_value: boolean): void {}
  verbatim(_format: string, _text: string): void {}
  push(_count: number): void {}
  raw(_bytes: Uint8Array): void {}
}
