// Inspects a file system: how much space is free, and whether other hosts may share it.
import { statfs } from "node:fs/promises";

/** The Linux magic numbers of file systems that several hosts can mount at the same time. */
const SHARED = new Map([
  [0x6969, "NFS"],
  [0xff534d42, "SMB"],
  [0xfe534d42, "SMB"],
  [0x517b, "SMB"],
  [0x00c36400, "CephFS"],
  [0x65735546, "FUSE"],
  [0x01021997, "9P"],
  [0x0bd00bd0, "Lustre"],
  [0x01161970, "GFS2"],
  [0x7461636f, "OCFS2"],
  [0x19830326, "BeeGFS"],
  [0x47504653, "GPFS"],
  [0x20030528, "OrangeFS"],
  [0x5346414f, "AFS"],
]);

/** Returns the name of a file system that other hosts may share, or null for a local one. */
export function sharedKind({ type }: { type: number }): string | null {
  // Some versions of Node.js return the number as a signed integer.
  return process.platform === "linux" ? (SHARED.get(type >>> 0) ?? null) : null;
}

/**
 * Returns the free space of the file system that contains `directory`. The unit of the block counts
 * is `frsize`, because `bsize` is the preferred I/O size, which can be much larger.
 */
export async function freeBytesOf(
  directory: string,
  statsOf: (directory: string) => Promise<{ bavail: number; frsize: number }> = statfs,
): Promise<number> {
  const { bavail, frsize } = await statsOf(directory);
  return bavail * frsize;
}
