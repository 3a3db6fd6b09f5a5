// Tests free space measurement on fake file systems, and the detection of shared ones.
import { expect, test } from "vitest";
import { freeBytesOf, sharedKind } from "./file-systems.ts";

/** Like Docker Desktop's virtiofs: 10 GiB free, with a preferred block size of 1 MiB. */
const VIRTIOFS = { type: 0x65735546, bavail: 2_621_440, bsize: 1024 ** 2, frsize: 4096 };
const TEN_GIB = 10 * 1024 ** 3;

test("counts free space in the file system's own unit", async () => {
  expect(await freeBytesOf("/data", async () => VIRTIOFS)).toBe(TEN_GIB);
});

test("reports the free space of a real directory", async () => {
  expect(await freeBytesOf("/")).toBeGreaterThan(0);
});

test.runIf(process.platform === "linux")(
  "recognizes file systems that other hosts may share",
  () => {
    expect(sharedKind({ type: 0x6969 })).toBe("NFS");
    expect(sharedKind({ type: 0xff534d42 })).toBe("SMB");
    expect(sharedKind({ type: 0xff534d42 | 0 })).toBe("SMB");
    expect(sharedKind({ type: 0xef53 })).toBeNull();
  },
);
