#!/usr/bin/env node
// The command that npm installs. On Windows, npm calls the program of the first line, so that line
// cannot name a shell. On Linux, this replaces its process, and so applies the same memory
// settings as the shell line of ./kvorum.
import { fileURLToPath } from "node:url";

const launcher = new URL("kvorum", import.meta.url);
const { argv, env, execArgv, execPath, platform, versions } = process;
const isNodeOnLinux = platform === "linux" && !("bun" in versions || "deno" in versions);
// Node.js marks the low descriptors that it inherits as close-on-exec.
const LOW_DESCRIPTOR = /\/(dev|proc\/\w+)\/fd\/([3-9]|[12]\d)$/;
const needsDescriptors =
  process.send !== undefined ||
  [...argv, ...Object.values(env)].some((word) => LOW_DESCRIPTOR.test(word));
// Arguments that are not valid UTF-8 would lose their original bytes.
const hasBinaryArgument = argv.some((word) => word.includes("\uFFFD"));

const isTuned = isNodeOnLinux && !["export", "restore"].includes(argv[2]);

// The permission model forbids the call.
if (isTuned && !needsDescriptors && !hasBinaryArgument && process.permission === undefined) {
  const args = ["--max-semi-space-size=4", ...execArgv, fileURLToPath(launcher), ...argv.slice(2)];
  process.execve?.(execPath, [execPath, ...args], { MALLOC_MMAP_THRESHOLD_: "65536", ...env });
}
await import(launcher.href);
