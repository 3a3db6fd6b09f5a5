// The size limits of Pub/Sub messages, which apply to both clients and scripts.
import { limits } from "../../base/limits/limits.ts";

/** Returns the error for a channel name that exceeds the limit. */
export function nameTooLong(): string {
  return `ERR channel names are limited to ${limits.channelNameBytesMax} bytes`;
}

/** Returns the error if a message is too large to be published, and otherwise null. */
export function messageErrorOf(channel: Uint8Array, data: Uint8Array): string | null {
  if (channel.length > limits.channelNameBytesMax) return nameTooLong();
  const bytesMax = limits.channelMessageBytesMax;
  if (data.length <= bytesMax) return null;
  return `ERR the message is ${data.length} bytes, which exceeds the limit of ${bytesMax} bytes`;
}
