// The digest of a backup file detects corruption, in a temporary backup too.
import { expect, test } from "vitest";
import { MemoryDisk } from "../platform/system/memory-disk.ts";
import { DirectoryStore } from "./directory-store.ts";
import { writeFile } from "./new-node.ts";
import { readStored, StoredWriter } from "./stored-file.ts";

test.each([false, true])("a changed byte is detected (temporary: %s)", async (isTemporary) => {
  const store = Object.assign(new DirectoryStore(new MemoryDisk(), "/b", null), { isTemporary });
  await store.makeDirectory("");
  const writer = await StoredWriter.create(store, "file", null);
  for (const piece of ["first ", "second"]) await writer.write(Buffer.from(piece));
  const stored = await writer.sync();
  await writer.close();
  const read = async (name: string): Promise<string> =>
    Buffer.concat(await Array.fromAsync(readStored(store, { ...stored, name }))).toString();
  expect(await read("file")).toBe("first second");
  await writeFile(store.disk, "/b/changed", [Buffer.from("first secomd")]);
  await expect(read("changed")).rejects.toThrow("its checksum does not match");
});
