// Checks deploy/Dockerfile without a container runtime. Each stage is an empty directory in which
// the stage's instructions run, with this machine's Node.js in place of the base image. The result
// must serve clients and pass its health check. The build needs the npm registry.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir, userInfo } from "node:os";
import { basename, join, relative } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "./build.mjs";

const STEP_TIMEOUT_MS = 600_000;
/** These instructions only describe the image to a container runtime. */
const METADATA = new Set(["EXPOSE", "LABEL", "USER", "VOLUME"]);

/** A container inherits neither Kvorum's settings nor those of the npm script that runs this. */
const hostEnv = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(KVORUM_|NODE_ENV$|npm_(?!config))/.test(name)),
);

function linesOf(file) {
  const text = readFileSync(join(root, "deploy", file), "utf8").replaceAll("\\\n", " ");
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
}

const ignored = linesOf("Dockerfile.dockerignore");

function isInContext(file) {
  const path = relative(root, file);
  return !ignored.some((pattern) => pattern === path || pattern === `**/${basename(path)}`);
}

/** Maps a path inside a stage to this machine. */
function pathIn(stage, path) {
  return join(stage.directory, path.startsWith("/") ? "" : stage.workdir, path);
}

function optionsOf(stage) {
  return { cwd: pathIn(stage, "."), env: { ...hostEnv, ...stage.env } };
}

function run(stage, command, ...args) {
  const options = { ...optionsOf(stage), encoding: "utf8", timeout: STEP_TIMEOUT_MS };
  return execFileSync(command, args, { ...options, stdio: "pipe" }).trim();
}

function copy(stages, words) {
  const from = /^--from=(.+)/.exec(words[0])?.[1];
  const origin = from === undefined ? root : stages.find(({ name }) => name === from).directory;
  const target = pathIn(stages.at(-1), words.at(-1));
  for (const word of words.slice(from === undefined ? 0 : 1, -1)) {
    const source = join(origin, word);
    const isFileIntoDirectory = statSync(source).isFile() && words.at(-1).endsWith("/");
    cpSync(source, isFileIntoDirectory ? join(target, basename(source)) : target, {
      recursive: true,
      verbatimSymlinks: true,
      filter: (file) => from !== undefined || isInContext(file),
    });
  }
}

/** Runs the instructions in subdirectories of `parent`, and returns the last stage. */
function buildImage(parent) {
  const stages = [];
  const { uid, gid } = userInfo();
  for (const line of linesOf("Dockerfile")) {
    const [instruction, ...words] = line.split(/\s+/);
    const stage = stages.at(-1);
    const local = (word) => (word.startsWith("/") ? pathIn(stage, word) : word);
    if (instruction === "FROM") {
      const directory = mkdtempSync(join(parent, "stage-"));
      stages.push({ name: words[2], directory, workdir: "/", env: {} });
    } else if (instruction === "WORKDIR") {
      stage.workdir = words[0];
      mkdirSync(pathIn(stage, "."), { recursive: true });
    } else if (instruction === "ENV") {
      for (const [name, value] of words.map((word) => word.split("="))) {
        stage.env[name] = local(value);
      }
    } else if (instruction === "RUN") {
      // The current user stands in for the base image's user.
      run(stage, "sh", "-c", words.map(local).join(" ").replace("node:node", `${uid}:${gid}`));
      console.log(`ok  ${line}`);
    } else if (instruction === "COPY") copy(stages, words);
    else if (instruction === "STOPSIGNAL") stage.stopSignal = words[0];
    else if (["CMD", "ENTRYPOINT", "HEALTHCHECK"].includes(instruction)) {
      stage[instruction] = JSON.parse(line.slice(line.indexOf("[")));
    } else assert(METADATA.has(instruction), `This check does not support ${instruction}.`);
  }
  // The image must not depend on anything that only an earlier stage has.
  for (const { directory } of stages.slice(0, -1)) rmSync(directory, { recursive: true });
  return stages.at(-1);
}

/** Returns distinct ports that are free on the loopback interface. */
async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => String(server.address().port));
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

async function checkImage(image) {
  const [port, httpPort, peerPort] = await freePorts(3);
  Object.assign(image.env, {
    KVORUM_BIND: "127.0.0.1",
    KVORUM_PORT: port,
    KVORUM_HTTP_PORT: httpPort,
    KVORUM_PEER_PORT: peerPort,
  });
  const [command, ...args] = [...image.ENTRYPOINT, ...image.CMD];
  const server = spawn(command, args, optionsOf(image));
  const exit = once(server, "exit");
  let output = "";
  for (const stream of [server.stdout, server.stderr]) {
    stream.on("data", (text) => (output += text));
  }
  try {
    const deadline = Date.now() + STEP_TIMEOUT_MS;
    while (!/kvorum \S+ ready/.test(output)) {
      const isRunning = server.exitCode === null && server.signalCode === null;
      assert(isRunning && Date.now() < deadline, `The server did not start:\n${output}`);
      await sleep(50);
    }
    const cli = (...words) => run(image, command, "cli", "-p", port, ...words);
    assert.equal(cli("SET", "greeting", "hello"), "OK");
    assert.equal(cli("EVAL", "return redis.call('GET', KEYS[1])", "1", "greeting"), "hello");
    assert.match(await (await fetch(`http://127.0.0.1:${httpPort}/`)).text(), /assets\//);
    run(image, command, "backup", pathIn(image, "/backup"), "-p", port);
    run(image, ...image.HEALTHCHECK);
    run(image, "node", "--check", "deploy/kubernetes/before-stop.mjs");
    const docs = run(image, command, "--help").split("\n").at(-1).trim();
    assert.match(readFileSync(join(docs, "reference", "errors.md"), "utf8"), /UNCERTAIN/);
    server.kill(image.stopSignal);
    const timeout = sleep(STEP_TIMEOUT_MS, ["timeout"], { ref: false });
    const [code] = await Promise.race([exit, timeout]);
    assert.equal(code, 0, `The server did not shut down cleanly:\n${output}`);
    console.log("ok  commands, a Lua script, the dashboard, a backup, the health check, shutdown");
  } finally {
    server.kill("SIGKILL");
    await exit;
  }
}

const parent = mkdtempSync(join(tmpdir(), "kvorum-dockerfile-"));
try {
  await checkImage(buildImage(parent));
} catch (error) {
  console.error(`The Dockerfile check failed. ${error.message}\n${error.stdout ?? ""}`);
  process.exitCode = 1;
} finally {
  rmSync(parent, { recursive: true, force: true });
}
