// Starts the services of a Compose file as containers. Docker Compose itself parses the file.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { deployTool } from "../support/deploy-tools.ts";
import type { Lab } from "../support/lab.ts";
import { Container, type Image, type Mount, Network } from "./container.ts";

const HEALTHY_MS_MAX = 90_000;

/** A service, as `docker compose config` prints it. */
export interface Service {
  readonly image: string;
  readonly command?: string[] | null;
  readonly entrypoint?: string[] | null;
  readonly environment?: Record<string, string>;
  readonly healthcheck?: { readonly test: string[] };
  readonly read_only?: boolean;
  readonly user?: string;
  readonly secrets?: { source: string }[];
  readonly volumes?: { type: string; source: string; target: string; read_only?: boolean }[];
}

export class ComposeProject {
  readonly network: Network;
  readonly #lab: Lab;
  readonly #stages: ReadonlyMap<string, Image>;
  readonly #volumes = new Map<string, string>();
  readonly #model: { services: Record<string, Service>; secrets: Record<string, { file: string }> };

  constructor(lab: Lab, stages: ReadonlyMap<string, Image>, file: string, env: NodeJS.ProcessEnv) {
    this.#lab = lab;
    this.#stages = stages;
    this.network = new Network(lab);
    const args = ["--file", file, "config", "--format=json"];
    const text = execFileSync(deployTool("docker-compose")!, args, { env, encoding: "utf8" });
    // The output is a Compose file again, so its dollar signs are still escaped.
    this.#model = JSON.parse(text.replaceAll("$$", "$"));
  }

  /** Creates a new container for a service. Volumes outlive their containers. */
  async start(name: string, overrides: Partial<Service> = {}): Promise<Container> {
    const service = { ...this.#model.services[name]!, ...overrides };
    const base = this.#stages.get(service.image === "kvorum:redis" ? "redis" : "default")!;
    const [kind, ...check] = service.healthcheck?.test ?? ["CMD", ...base.healthCheck];
    const image = {
      ...base,
      env: { ...base.env, ...service.environment },
      user: service.user ?? base.user,
      entrypoint: service.entrypoint ?? base.entrypoint,
      command: service.command ?? (service.entrypoint ? [] : base.command),
      healthCheck: kind === "CMD-SHELL" ? ["/bin/sh", "-c", ...check] : check,
    };
    const networkPid = await this.network.host(name);
    const mounts = this.#mountsOf(service, base);
    const isReadOnly = service.read_only === true;
    return new Container(this.#lab, image, { networkPid, mounts, isReadOnly });
  }

  /** Starts a service, and waits until its health check passes. */
  async up(name: string, overrides: Partial<Service> = {}): Promise<Container> {
    const container = await this.start(name, overrides);
    const deadline = Date.now() + HEALTHY_MS_MAX;
    let check;
    do {
      await sleep(1_000);
      if (container.program.exitStatus !== null) break;
      check = container.exec(...container.image.healthCheck);
      if (check.status === 0) return container;
    } while (Date.now() < deadline);
    const output = `${check?.stdout}${check?.stderr}\n${container.program.output}`;
    throw new Error(`${name} is not healthy: ${output}`);
  }

  #mountsOf({ volumes = [], secrets = [] }: Service, image: Image): Mount[] {
    const mounts: Mount[] = [{ source: this.network.hostsFile, target: "/etc/hosts", mode: "ro" }];
    for (const { source } of secrets) {
      const { file } = this.#model.secrets[source]!;
      mounts.push({ source: file, target: `/run/secrets/${source}`, mode: "ro" });
    }
    for (const { type, source, target, read_only } of volumes) {
      // An engine creates a missing host directory as root.
      if (type === "bind" && !existsSync(source)) execFileSync("mkdir", [source]);
      const path = type === "bind" ? source : this.#volume(source, target, image);
      mounts.push({ source: path, target, mode: read_only === true ? "ro" : "rw" });
    }
    if (mounts.some(({ target }) => target === "/data")) return mounts;
    const source = this.#volume(`anonymous-${this.#volumes.size}`, "/data", image);
    return [{ source, target: "/data", mode: "rw" }, ...mounts];
  }

  /** A new volume gets the owner and the mode that its mount point has in the image. */
  #volume(name: string, target: string, { layers }: Image): string {
    if (!this.#volumes.has(name)) {
      const path = this.#lab.freshDirectory(name);
      const original = layers.map((layer) => join(layer, target)).find(existsSync);
      if (original !== undefined) execFileSync("cp", ["-aT", original, path]);
      this.#volumes.set(name, path);
    }
    return this.#volumes.get(name)!;
  }
}
