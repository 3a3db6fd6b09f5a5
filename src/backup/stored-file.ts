// Writes and reads the files of a backup in pieces, with SHA-256 verification and optional
// encryption.
import { createHash } from "node:crypto";
import { pack } from "../base/byte-cursor.ts";
import { viewOf } from "../base/bytes.ts";
import { DbError } from "../base/errors.ts";
import { crc32 } from "../base/checksum.ts";
import { readAhead } from "../platform/read-ahead.ts";
import type { BackupStore, FileReader, FileWriter } from "./backup-store.ts";
import type { StoredFile } from "./recovery-point.ts";

const READ_BYTES = 1024 * 1024;
/** The maximum size of an encrypted piece, so that a corrupt length cannot allocate much memory. */
const PIECE_BYTES_MAX = 1024 * 1024;
const ENCRYPTED_BYTES_MAX = PIECE_BYTES_MAX + 64;
const LENGTH_BYTES = 4;

type EncryptPiece = (piece: Uint8Array) => Uint8Array;

/** Authenticated encryption of backup files: it hides their contents and detects any change. */
export interface BackupCipher {
  /** Identifies the key without revealing it. */
  readonly keyCheck: string;
  /** The number of bytes that encryption adds to each piece. */
  readonly extraBytes: number;
  /** Starts a file. Returns its header, and a function that encrypts the pieces in order. */
  startEncrypting(name: string): { readonly head: Uint8Array; readonly seal: EncryptPiece };
  /**
   * Returns a function that decrypts the pieces in order. That function returns null for an altered
   * piece.
   */
  startDecrypting(name: string, head: Uint8Array): (piece: Uint8Array) => Uint8Array | null;
}

/** The digest of the bytes that have been added so far. */
interface Digest {
  add(bytes: Uint8Array): unknown;
  text(): string;
}

/** A temporary backup uses CRC-32, because SHA-256 would take a fifth of an export's time. */
function digestFor({ isTemporary }: BackupStore): Digest {
  if (isTemporary !== true) {
    const hash = createHash("sha256");
    return { add: (bytes) => hash.update(bytes), text: () => hash.copy().digest("hex") };
  }
  let sum = 0;
  return { add: (bytes) => (sum = crc32(bytes, 0, bytes.length, sum)), text: () => `${sum}` };
}

/** Writes one backup file, and computes its digest. */
export class StoredWriter {
  readonly #name: string;
  readonly #file: FileWriter;
  readonly #digest: Digest;
  #encrypt: EncryptPiece | null = null;
  #bytes = 0;

  private constructor(name: string, file: FileWriter, digest: Digest) {
    this.#digest = digest;
    this.#name = name;
    this.#file = file;
  }

  /** Creates a file, replacing any that an earlier attempt left. See `BackupStore.create`. */
  static async create(
    store: BackupStore,
    name: string,
    expectedBytes: number | null,
  ): Promise<StoredWriter> {
    const file = await store.create(name, expectedBytes);
    const writer = new StoredWriter(name, file, digestFor(store));
    try {
      const encryption = store.cipher?.startEncrypting(name);
      if (encryption !== undefined) await file.append(framed(encryption.head));
      writer.#encrypt = encryption?.seal ?? null;
    } catch (error) {
      await file.close();
      throw error;
    }
    return writer;
  }

  async write(bytes: Uint8Array): Promise<void> {
    const writing = this.#file.append(
      this.#encrypt === null ? bytes : encryptPieces(bytes, this.#encrypt),
    );
    this.#digest.add(bytes);
    this.#bytes += bytes.length;
    await writing;
  }

  /** Syncs the file, and returns its current length and digest. */
  async sync(): Promise<StoredFile> {
    await this.#file.sync();
    return { name: this.#name, bytes: this.#bytes, sha256: this.#digest.text() };
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

/**
 * Yields the contents of a file in pieces. The digest is verified only after the last piece.
 * @param reuse If true, a piece is valid only until the next one is requested.
 * @throws DbError `BACKUP_DAMAGED`, with the file's name.
 */
export async function* readStored(
  store: BackupStore,
  stored: StoredFile,
  reuse = false,
): AsyncGenerator<Uint8Array> {
  const path = `${store.location}/${stored.name}`;
  const file = await store.open(stored.name);
  if (file === null) throw corruptFileError(path, "is missing");
  const digest = digestFor(store);
  let left = stored.bytes;
  try {
    const { cipher } = store;
    const pieces =
      cipher === null
        ? readAhead(file, 0, left, READ_BYTES, reuse)
        : decryptPieces(file, stored, cipher);
    for await (const piece of pieces) {
      digest.add(piece);
      left -= piece.length;
      yield piece;
    }
  } finally {
    await file.close();
  }
  if (left > 0) throw corruptFileError(path, `is truncated: ${left} bytes are missing`);
  if (digest.text() !== stored.sha256)
    throw corruptFileError(path, "is corrupt or has been replaced: its checksum does not match");
}

/**
 * Whether a file exists and is not truncated. Its contents are not verified.
 *
 * @param isExact False saves one read for each piece of an encrypted file, but then misses a
 *   truncation that is shorter than the overhead of the encryption. A remote store is never exact.
 */
export async function isLongEnough(
  store: BackupStore,
  { name, bytes }: StoredFile,
  isExact: boolean,
): Promise<boolean> {
  if (store.cipher === null || !isExact || store.isRemote) {
    return ((await store.sizeOf(name)) ?? -1) >= bytes;
  }
  const file = await store.open(name);
  if (file === null) return false;
  try {
    const size = await file.size();
    const head = new Uint8Array(LENGTH_BYTES);
    let plainBytes = 0;
    for (let at = 0; plainBytes < bytes;) {
      if ((await file.read(head, 0, LENGTH_BYTES, at)) < LENGTH_BYTES) return false;
      const length = viewOf(head).getUint32(0, true);
      if (length === 0 || at + LENGTH_BYTES + length > size) return false;
      if (at > 0) plainBytes += length - store.cipher.extraBytes;
      at += LENGTH_BYTES + length;
    }
    return true;
  } finally {
    await file.close();
  }
}

/** Returns the bytes to store for a small file, encrypted if the backup has a cipher. */
export function encryptWhole({ cipher }: BackupStore, name: string, bytes: Uint8Array): Uint8Array {
  if (cipher === null) return bytes;
  const encryption = cipher.startEncrypting(name);
  return Buffer.concat([framed(encryption.head), encryptPieces(bytes, encryption.seal)]);
}

/**
 * Reads a file written with {@link encryptWhole}. The caller must detect truncation.
 *
 * @throws DbError `BACKUP_DAMAGED` if it is missing.
 */
export async function readSmallFile(store: BackupStore, name: string): Promise<Buffer> {
  const { cipher, location } = store;
  const file = await store.open(name);
  if (file === null) throw corruptFileError(`${location}/${name}`, "is missing");
  try {
    const all: Uint8Array[] = [];
    const pieces =
      cipher === null
        ? readAhead(file, 0, await file.size(), READ_BYTES, false)
        : decryptPieces(file, { name, bytes: Infinity }, cipher);
    for await (const piece of pieces) all.push(piece);
    return Buffer.concat(all);
  } finally {
    await file.close();
  }
}

/** Returns the SHA-256 digest of a text, in hexadecimal. */
export function sha256Of(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** Returns the error for a backup file that is missing or corrupt. */
export function corruptFileError(path: string, what: string): DbError {
  return new DbError("BACKUP_DAMAGED", `${path} ${what}`, { file: path });
}

function encryptPieces(bytes: Uint8Array, encrypt: EncryptPiece): Uint8Array {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += PIECE_BYTES_MAX) {
    pieces.push(framed(encrypt(bytes.subarray(at, at + PIECE_BYTES_MAX))));
  }
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
}

function framed(piece: Uint8Array): Uint8Array {
  return pack((out) => out.sized(piece));
}

/** Decrypts the pieces of a file, until they total `bytes` or the file ends. */
async function* decryptPieces(
  file: FileReader,
  { name, bytes }: Pick<StoredFile, "name" | "bytes">,
  cipher: BackupCipher,
): AsyncGenerator<Uint8Array> {
  let decrypt: ReturnType<BackupCipher["startDecrypting"]> | null = null;
  const head = new Uint8Array(LENGTH_BYTES);
  for (let at = 0, left = bytes; left > 0;) {
    if ((await file.read(head, 0, LENGTH_BYTES, at)) < LENGTH_BYTES) return;
    const length = viewOf(head).getUint32(0, true);
    if (length > ENCRYPTED_BYTES_MAX)
      throw corruptFileError(file.path, `is corrupt at offset ${at}`);
    const piece = Buffer.allocUnsafeSlow(length);
    if ((await file.read(piece, 0, length, at + LENGTH_BYTES)) < length) return;
    if (decrypt === null) decrypt = cipher.startDecrypting(name, piece);
    else {
      const plain = decrypt(piece);
      if (plain === null)
        throw corruptFileError(file.path, `is corrupt at offset ${at}, or has been replaced`);
      left -= plain.length;
      yield plain;
    }
    at += LENGTH_BYTES + length;
  }
}
