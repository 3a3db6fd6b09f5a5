// Encrypts backup files with AES-256-GCM. Each file has its own key, derived from the user's key
// file. The format is described in docs/internals/backups.md.
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import type { BackupCipher } from "../backup/stored-file.ts";
import { codeOf, DbError } from "../base/errors.ts";

const CIPHER = "aes-256-gcm";
const MAGIC = Buffer.from("KVSEAL\x00\x01", "latin1");
const KEY_BYTES = 32;
const SALT_BYTES = 32;
const TAG_BYTES = 16;
const NONCE_BYTES = 12;
const KEY_TEXT = /^[\da-f]{64}$/i;

/**
 * Writes a random key to a file that only its owner can access.
 *
 * @throws DbError `BACKUP_KEY` if the file already exists.
 */
export function writeNewKey(path: string): void {
  const text = `${randomBytes(KEY_BYTES).toString("hex")}\n`;
  try {
    writeFileSync(path, text, { flag: "wx", mode: 0o600, flush: true });
  } catch (error) {
    if (codeOf(error) !== "EEXIST") throw error;
    throw new DbError(
      "BACKUP_KEY",
      `${path} already exists and was not overwritten, because existing backups may need its key`,
    );
  }
}

/** Returns the cipher for the key in a key file. @throws DbError `BACKUP_KEY`. */
export function readCipher(path: string): BackupCipher {
  let text: string;
  try {
    // An editor may have added a byte order mark or line endings.
    text = readFileSync(path, "utf8").trim();
  } catch (error) {
    throw new DbError("BACKUP_KEY", `cannot read --key-file ${path}`, { file: path }, error);
  }
  if (KEY_TEXT.test(text)) return cipherOf(Buffer.from(text, "hex"));
  const advice = "generate one with kvorum backup --new-key FILE";
  throw new DbError(
    "BACKUP_KEY",
    `${path} does not contain a key of 64 hexadecimal digits: ${advice}`,
  );
}

/**
 * Returns a cipher that derives each file's key from `key`, a random salt and the file name. A
 * renamed file therefore cannot be decrypted.
 */
export function cipherOf(key: Uint8Array): BackupCipher {
  const derived = (salt: Uint8Array, use: string): Buffer =>
    Buffer.from(hkdfSync("sha256", key, salt, use, KEY_BYTES));
  return {
    keyCheck: derived(MAGIC, "key check").toString("hex", 0, 8),
    extraBytes: TAG_BYTES,
    startEncrypting(name) {
      const head = Buffer.concat([MAGIC, randomBytes(SALT_BYTES)]);
      const [fileKey, nextNonce] = [derived(head, name), nonceSequence()];
      const seal = (chunk: Uint8Array): Uint8Array => {
        const cipher = createCipheriv(CIPHER, fileKey, nextNonce());
        return Buffer.concat([cipher.update(chunk), cipher.final(), cipher.getAuthTag()]);
      };
      return { head, seal };
    },
    startDecrypting(name, head) {
      const [fileKey, nextNonce] = [derived(head, name), nonceSequence()];
      return (chunk) =>
        chunk.length < TAG_BYTES ? null : decryptChunk(fileKey, nextNonce(), chunk);
    },
  };
}

/** Generates nonces from the chunk number, so a chunk cannot be decrypted at another position. */
function nonceSequence(): () => Buffer {
  let count = 0;
  return () => {
    const nonce = Buffer.alloc(NONCE_BYTES);
    nonce.writeUIntLE(count++, 0, 6);
    return nonce;
  };
}

function decryptChunk(key: Buffer, nonce: Buffer, chunk: Uint8Array): Uint8Array | null {
  const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAuthTag(chunk.subarray(-TAG_BYTES));
  const plain = decipher.update(chunk.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return plain;
  } catch {
    // `final` throws if the authentication tag does not match.
    return null;
  }
}
