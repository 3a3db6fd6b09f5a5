// Encodes commands in RESP, as clients send them.

/**
 * Arguments up to this length are joined as a string, which is faster. Longer ones stay buffers.
 */
const SHORT_BYTES = 256;

/** Encodes a command as a RESP array of bulk strings. Strings are encoded as UTF-8. */
export function encodeCommand(args: readonly (string | Uint8Array)[]): Buffer {
  return Buffer.concat(encodeInParts([args]));
}

/** Encodes a pipeline. Long arguments are among the parts, and are not copied. */
export function encodeInParts(commands: readonly (readonly (string | Uint8Array)[])[]): Buffer[] {
  const parts: Buffer[] = [];
  // Collects the output as latin1, up to the next long argument.
  let text = "";
  for (const args of commands) {
    text += `*${args.length}\r\n`;
    for (const arg of args) {
      const length = Buffer.byteLength(arg);
      text += `$${length}\r\n`;
      if (length > SHORT_BYTES) {
        parts.push(Buffer.from(text, "latin1"), asBuffer(arg));
        text = "\r\n";
      } else if (typeof arg === "string" && length === arg.length) text += `${arg}\r\n`;
      else text += `${asBuffer(arg).toString("latin1")}\r\n`;
    }
  }
  return [...parts, Buffer.from(text, "latin1")];
}

function asBuffer(bytes: string | Uint8Array): Buffer {
  if (typeof bytes === "string") return Buffer.from(bytes);
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
