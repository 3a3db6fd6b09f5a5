// Reads and writes kvorum.json, which stores the node's identity: cluster ID, node ID, hash seed
// and initial voters. The file also records the storage engine, which only `kvorum convert`
// changes.
import { crc32OfText } from "../../base/checksum.ts";
import { codecOf, type Compression } from "../../base/compression.ts";
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Random } from "../../platform/random.ts";
import type { Engine } from "../node-environment.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

/** The name of the file in the data directory. */
export const IDENTITY_FILE = "kvorum.json";
/** An empty file that exists from a conversion to the memory engine until the node has started. */
export const CONVERTED_FILE = "converted";
/** The format for the memory engine, which every release can read. */
const FORMAT = 1;
/**
 * The format that includes the engine, so that releases without the disk engine reject the
 * directory.
 */
const FORMAT_WITH_ENGINE = 2;
/**
 * The format once compression has been enabled, so that releases that would mistake compressed
 * values for corruption reject the directory.
 */
const FORMAT_COMPRESSED = 3;
/** The ID of the node that creates a cluster. Other nodes get consecutive IDs as they join. */
const FIRST_NODE_ID = 1;

/** The identity of a node, which never changes. */
export interface Identity {
  readonly clusterId: string;
  readonly nodeId: number;
  /** The seed of the hash function for keys. It is the same on all nodes of the cluster. */
  readonly hashSeed: readonly [number, number];
  /**
   * The voters with which the cluster started, which are the configuration before the first log
   * entry.
   */
  readonly firstVoters: readonly number[];
}

interface IdentityFile {
  readonly format: number;
  readonly checksum: number;
  readonly identity: Identity;
  /** Absent for the memory engine. */
  readonly engine?: Engine;
}

/** The contents of the identity file. */
export interface StoredIdentity {
  readonly identity: Identity;
  readonly engine: Engine;
  /** Whether the node has ever run with compression. */
  readonly hasCompressed: boolean;
}

/** Like {@link loadStoredIdentity}, but returns only the identity. */
export async function loadIdentity(disk: Disk, directory: string): Promise<Identity | null> {
  return (await loadStoredIdentity(disk, directory))?.identity ?? null;
}

/**
 * Reads the identity file of a data directory.
 *
 * @returns Null if no node has been initialized in the directory.
 * @throws DbError `IDENTITY_CORRUPT` if the file is corrupt, has a later format, or is missing
 *   although the directory has data.
 */
export async function loadStoredIdentity(
  disk: Disk,
  directory: string,
): Promise<StoredIdentity | null> {
  const bytes = await readWholeFile(disk, directory, IDENTITY_FILE);
  if (bytes === null) {
    await rejectExistingData(disk, directory);
    return null;
  }
  const text = Buffer.from(bytes).toString("utf8");
  const path = `${directory}/${IDENTITY_FILE}`;
  try {
    const { format, checksum, identity, engine } = JSON.parse(text) as IdentityFile;
    const hasCompressed = format === FORMAT_COMPRESSED;
    const isKnown = format === formatOf(engine ?? "memory", hasCompressed);
    if (isKnown && checksum === checksumOf(identity, engine)) {
      return { identity, engine: engine ?? "memory", hasCompressed };
    }
  } catch (error) {
    throw corrupt(path, error);
  }
  throw corrupt(path, undefined);
}

/**
 * Chooses the storage engine for a data directory.
 *
 * @param found The engine of the existing data, or null for a new directory.
 * @param asked The configured engine. Null selects `found`, or the memory engine for a new node.
 * @throws DbError `OTHER_ENGINE` if the existing data belongs to another engine.
 */
export function chooseEngine(
  directory: string,
  found: Engine | null,
  asked: Engine | null,
): Engine {
  const chosen = asked ?? found ?? "memory";
  if (found === null || found === chosen) return chosen;
  throw new DbError(
    "OTHER_ENGINE",
    `${directory} contains data for the ${found} engine. Start the node without selecting the ` +
      `${chosen} engine, or convert the data first: kvorum convert ${directory} ` +
      `--engine ${chosen}`,
    { directory, found, asked: chosen },
  );
}

/**
 * Validates the compression setting, and returns whether compression is enabled.
 *
 * @throws DbError `BAD_OPTION` if it is enabled for the memory engine, or `NO_CODEC`.
 */
export function checkCompression(directory: string, engine: Engine, asked: Compression): boolean {
  if (asked === "no") return false;
  if (engine === "memory") {
    const text =
      "compression requires the disk engine. Select the disk engine for a new data directory, " +
      `or convert the data first: kvorum convert ${directory} --engine disk`;
    throw new DbError("BAD_OPTION", text, { directory });
  }
  codecOf(asked);
  return true;
}

function formatOf(engine: Engine, hasCompressed: boolean): number {
  if (engine === "memory") return FORMAT;
  return hasCompressed ? FORMAT_COMPRESSED : FORMAT_WITH_ENGINE;
}

/** Writes the identity file atomically and durably. */
export async function saveIdentity(
  disk: Disk,
  directory: string,
  identity: Identity,
  engine: Engine = "memory",
  hasCompressed = false,
): Promise<void> {
  const format = formatOf(engine, hasCompressed);
  const file: IdentityFile =
    engine === "memory"
      ? { format, checksum: checksumOf(identity), identity }
      : { format, checksum: checksumOf(identity, engine), identity, engine };
  const bytes = Buffer.from(JSON.stringify(file, null, 2) + "\n");
  invariant(
    (file.format === FORMAT) === (file.engine === undefined),
    "a file that specifies an engine has a format that older releases reject",
  );
  await replaceFile(disk, directory, IDENTITY_FILE, bytes);
  failpoints.reached?.("identity.saved");
}

/** Creates the identity of a node that starts a new cluster as its only member. */
export function newIdentity(random: Random, clusterId: string = newClusterId(random)): Identity {
  return {
    clusterId,
    nodeId: FIRST_NODE_ID,
    hashSeed: [random.uint32(), random.uint32()],
    firstVoters: [FIRST_NODE_ID],
  };
}

/** Generates a random cluster ID of 32 hexadecimal digits. */
export function newClusterId(random: Random): string {
  const bytes = new Uint8Array(16);
  // oxlint-disable-next-line unicorn/no-array-fill-with-reference-type -- not an array's `fill`
  random.fill(bytes);
  return Buffer.from(bytes).toString("hex");
}

function checksumOf(identity: Identity, engine?: Engine): number {
  const { clusterId, nodeId, hashSeed, firstVoters } = identity;
  const fields: unknown[] = [clusterId, nodeId, hashSeed, firstVoters];
  if (engine !== undefined) fields.push(engine);
  return crc32OfText(JSON.stringify(fields));
}

function corrupt(path: string, cause: unknown): DbError {
  return new DbError(
    "IDENTITY_CORRUPT",
    `${path} is corrupt or was written by a newer release. Restore it from a copy of the data ` +
      "directory, or use a different --data directory",
    { file: path },
    cause,
  );
}

/**
 * Throws if the directory has a WAL. The identity file is written before the WAL, so a WAL without
 * it means that the file was lost.
 */
async function rejectExistingData(disk: Disk, directory: string): Promise<void> {
  const names = await disk.list(directory);
  if (!names.includes("log") || (await disk.list(`${directory}/log`)).length === 0) return;
  const file = `${directory}/${IDENTITY_FILE}`;
  throw new DbError(
    "IDENTITY_CORRUPT",
    `${file} is missing, but the directory contains data. Restore the file from a copy of the ` +
      "data directory, or use a different --data directory",
    { file },
  );
}
