// The Pub/Sub messages that the library delivers to subscribers.
import { textOrBytes } from "../resp/values.ts";

/** A Pub/Sub message. */
export interface Message {
  /** The channel to which the message was published. */
  readonly channel: string;
  /** The pattern that matched the channel, or null if the channel was subscribed by name. */
  readonly pattern: string | null;
  /** The payload as a string. If it is not valid UTF-8, this is a `Buffer` too. */
  readonly text: string;
  /** The payload as bytes. */
  readonly bytes: Buffer;
}

/** A message whose text is decoded only when it is read. */
export class ReceivedMessage implements Message {
  readonly channel: string;
  readonly pattern: string | null;
  readonly bytes: Buffer;

  constructor(channel: string, pattern: string | null, bytes: Buffer) {
    this.channel = channel;
    this.pattern = pattern;
    this.bytes = bytes;
  }

  get text(): string {
    return textOrBytes(this.bytes);
  }
}
