// Preloaded with `node --import`. Records each file operation of a server in a journal, and kills
// the process at a given step to simulate a power cut. `power-disk.ts` reads the journal.
// In `journal.mjs?data=DIRECTORY&folder=DIRECTORY`, `data` is the directory to watch and
// `directory` is the directory of the journal.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join, relative, resolve } from "node:path";
import { serialize } from "node:v8";

const real = { ...fs };
const realPromises = { ...fs.promises };
const place = new URL(import.meta.url).searchParams;
const data = resolve(place.get("data"));
const directory = place.get("folder");
const journal = real.openSync(join(directory, "journal"), "w");
/** The number of the step at which the power is cut. */
const lastStep = Number(real.readFileSync(join(directory, "last-step"), "latin1"));
let steps = 0;
/** The descriptors of open files in the data directory. Other files are not recorded. */
const files = new Set();

/** Records one step. The process may die here, before the server sees the step complete. */
function note(...step) {
  const bytes = serialize(step);
  const length = Buffer.alloc(4);
  length.writeUInt32LE(bytes.length);
  real.writevSync(journal, [length, bytes]);
  if (++steps === lastStep) process.kill(process.pid, "SIGKILL");
  return steps;
}

/**
 * Returns the path relative to the data directory, or null for outside paths and the lock socket.
 */
function nameOf(path) {
  const name = relative(data, resolve(String(path)));
  return name.startsWith("..") || name.startsWith("LOCK") ? null : name;
}

/** Wraps the callback `done` so that `onSuccess` runs first if the operation succeeded. */
function after(done, onSuccess) {
  return (error, result) => {
    if (error === null) onSuccess(result);
    done(error, result);
  };
}

fs.open = (path, flags, mode, done) => {
  const name = nameOf(path);
  if (name === null) return real.open(path, flags, mode, done);
  const isDurable = (flags & fs.constants.O_DSYNC) !== 0;
  const onOpen = (fd) => {
    files.add(fd);
    note("open", fd, name, isDurable);
  };
  return real.open(path, flags, mode, after(done, onOpen));
};

fs.close = (fd, done) => {
  files.delete(fd);
  return real.close(fd, done);
};

fs.write = (fd, ...rest) => {
  if (!files.has(fd)) return real.write(fd, ...rest);
  const [source, offset, length, position, done] = rest;
  const step = note("write", fd, position, source.subarray(offset, offset + length));
  const onWritten = (bytes) => note("done", step, bytes);
  return real.write(fd, source, offset, length, position, after(done, onWritten));
};

fs.writeSync = (fd, ...rest) => {
  if (!files.has(fd)) return real.writeSync(fd, ...rest);
  const [source, offset, length, position] = rest;
  const step = note("write", fd, position, source.subarray(offset, offset + length));
  const bytes = real.writeSync(fd, ...rest);
  note("done", step, bytes);
  return bytes;
};

fs.fdatasync = (fd, done) => {
  const step = note("sync", fd);
  return real.fdatasync(
    fd,
    after(done, () => note("done", step, 0)),
  );
};

fs.fdatasyncSync = (fd) => {
  const step = note("sync", fd);
  real.fdatasyncSync(fd);
  note("done", step, 0);
};

fs.ftruncate = (fd, length, done) =>
  real.ftruncate(
    fd,
    length,
    after(done, () => note("truncate", fd, length)),
  );

fs.promises.open = async (path, ...rest) => {
  const handle = await realPromises.open(path, ...rest);
  const name = nameOf(path);
  if (name === null) return handle;
  handle.sync = async () => {
    // Sync without yielding, because directory changes during an async sync would not be covered.
    real.fsyncSync(handle.fd);
    note("syncDirectory", name);
  };
  return handle;
};

/** Records the calls of a directory operation whose first `count` arguments are paths. */
function noteNames(call, count) {
  fs.promises[call] = async (...given) => {
    const result = await realPromises[call](...given);
    const names = given.slice(0, count).map(nameOf);
    if (!names.includes(null)) note(call, ...names);
    return result;
  };
}
noteNames("mkdir", 1);
noteNames("unlink", 1);
noteNames("rename", 2);

syncBuiltinESMExports();
