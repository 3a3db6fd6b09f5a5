// Builds deploy/Dockerfile without a container engine. Debian from `.ci/install --release` and
// this Node.js stand in for the base image. The build has no network, and uses npm's cache.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync } from "node:fs";
import { statSync, symlinkSync } from "node:fs";
import { basename, join, relative, resolve } from "node:path";
import { type Lab, repository } from "../support/lab.ts";
import { Container, type Image } from "./container.ts";

const DEBIAN = join(repository, ".build", "image-base");
const BASE = "node:26-bookworm-slim";
const STEP_MS_MAX = 600_000;

/** Returns whether this machine can build the image, and prints a message if it cannot. */
export function canBuildImage(): boolean {
  if (process.getuid?.() === 0 && existsSync(DEBIAN)) return true;
  process.stderr.write("\nSKIPPED: the image's tests need root and .ci/install --release\n");
  return false;
}

/** Returns the stages by name. The last stage, which has no name, is `default`. */
export async function buildStages(lab: Lab): Promise<Map<string, Image>> {
  const stages = new Map([[BASE, await baseImage(lab)]]);
  let image = stages.get(BASE)!;
  for (const line of linesOf("Dockerfile")) {
    const [instruction = "", ...words] = line.split(/\s+/);
    const list = (): string[] => JSON.parse(line.slice(line.indexOf("["))) as string[];
    if (instruction === "FROM") {
      image = structuredClone(stages.get(words[0]!)!);
      image.layers.unshift(lab.freshDirectory("layer"));
      stages.set(words[2] ?? "default", image);
    } else if (instruction === "ENV") {
      Object.assign(image.env, Object.fromEntries(words.map((word) => word.split("="))));
    } else if (instruction === "WORKDIR") {
      image.workdir = words[0]!;
      const exists = image.layers.some((layer) => existsSync(join(layer, image.workdir)));
      if (!exists) mkdirSync(join(image.layers[0]!, image.workdir));
    } else if (instruction === "RUN") await run(lab, image, words.join(" "));
    else if (instruction === "COPY") copy(stages, image, words);
    else if (instruction === "USER") image.user = words[0]!;
    else if (instruction === "STOPSIGNAL") image.stopSignal = words[0] as NodeJS.Signals;
    else if (instruction === "ENTRYPOINT") image.entrypoint = list();
    else if (instruction === "CMD") image.command = list();
    else if (instruction === "HEALTHCHECK") image.healthCheck = list();
    else if (!["EXPOSE", "LABEL", "VOLUME"].includes(instruction)) {
      throw new Error(`This build does not support ${instruction}.`);
    }
  }
  return stages;
}

async function baseImage(lab: Lab): Promise<Image> {
  const layer = lab.freshDirectory("node");
  const [bin, npm] = [join(layer, "usr/local/bin"), join(layer, "usr/local/lib/npm")];
  const npmCli = realpathSync(outputOf("sh", "-c", "command -v npm"));
  cpSync(process.execPath, join(bin, "node"));
  cpSync(join(npmCli, "..", ".."), npm, { recursive: true, dereference: true });
  symlinkSync("../lib/npm/bin/npm-cli.js", join(bin, "npm"));
  const image: Image = {
    layers: [layer, DEBIAN],
    env: { PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" },
    workdir: "/",
    user: "0:0",
    entrypoint: [],
    command: [],
    healthCheck: [],
    stopSignal: "SIGTERM",
  };
  await run(lab, image, "useradd --uid 1000 --create-home node");
  return image;
}

async function run(lab: Lab, image: Image, script: string): Promise<void> {
  const [layer, ...layers] = image.layers;
  const [source, registry] = ["cache", "registry"].map((name) => outputOf("npm", "get", name));
  const npm = {
    npm_config_cache: "/mnt",
    npm_config_registry: registry!,
    npm_config_offline: "true",
  };
  const step = { ...image, layers, env: { ...image.env, ...npm }, command: ["sh", "-c", script] };
  const mounts = [{ source: source!, target: "/mnt", mode: "overlay" } as const];
  const { program } = new Container(lab, step, { layer: layer!, mounts });
  const { code } = await program.waitForExit(STEP_MS_MAX);
  if (code !== 0) throw new Error(`RUN ${script} failed:\n${program.output}`);
}

function copy(stages: ReadonlyMap<string, Image>, image: Image, words: readonly string[]): void {
  const from = /^--from=(.+)/.exec(words[0]!)?.[1];
  const origin = from === undefined ? repository : stages.get(from)!.layers[0]!;
  const target = join(image.layers[0]!, resolve(image.workdir, words.at(-1)!));
  const ignored = from === undefined ? linesOf("Dockerfile.dockerignore") : [];
  for (const word of words.slice(from === undefined ? 0 : 1, -1)) {
    const source = join(origin, word);
    cpSync(source, statSync(source).isFile() ? join(target, basename(source)) : target, {
      recursive: true,
      verbatimSymlinks: true,
      filter: (file) =>
        !ignored.includes(relative(origin, file)) && !ignored.includes(`**/${basename(file)}`),
    });
  }
}

function linesOf(file: string): string[] {
  const text = readFileSync(join(repository, "deploy", file), "utf8").replaceAll("\\\n", " ");
  return text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
}

function outputOf(command: string, ...args: string[]): string {
  return execFileSync(command, args, { encoding: "utf8" }).trim();
}
