// Strings that stay in the input of their reader. A buffer for each element would cost several
// times as much as the command that wrote the reply.

/** A bulk string that keeps the whole input in memory. */
export class SharedBulk {
  readonly kind = "bulk";
  readonly input: Buffer;
  readonly view: DataView;
  readonly start: number;
  readonly length: number;

  constructor(input: Buffer, view: DataView, start: number, length: number) {
    this.input = input;
    this.view = view;
    this.start = start;
    this.length = length;
  }

  get bytes(): Buffer {
    return this.input.subarray(this.start, this.start + this.length);
  }
}

/** A whole reply in the format of an in-process client. See `RespWriter.encoded`. */
export class EncodedReply extends SharedBulk {}
