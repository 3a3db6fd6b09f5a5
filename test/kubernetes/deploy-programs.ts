// Runs Helm, kubectl and Docker Compose. They use only the configuration in the test's directory,
// so they cannot reach a cluster or a Docker daemon of the developer.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseYaml } from "@redocly/openapi-core";
import { deployTool } from "../support/deploy-tools.ts";
import { type Lab, repository } from "../support/lab.ts";
import type { KubeObject, Labels } from "./objects.ts";

export const CHART: string = join(repository, "deploy", "helm", "kvorum");
export const NAMESPACE = "shop";

export interface ComposeService {
  readonly entrypoint: readonly string[] | null;
  readonly environment?: Readonly<Record<string, string | null>>;
  readonly ports?: readonly { readonly host_ip: string; readonly target: number }[];
  readonly volumes: readonly Readonly<Record<"type" | "source" | "target", string>>[];
}

/** The variables that could direct a program to something that the test has not set up. */
export const WITHOUT_HOST_SETTINGS: NodeJS.ProcessEnv = Object.fromEntries(
  Object.keys(process.env)
    .filter((name) => /^(AWS|BACKUP|COMPOSE|DOCKER|ETCD|HELM|KUBERNETES|RCLONE)_/.test(name))
    .map((name) => [name, undefined]),
);

export class DeployPrograms {
  /** The path of the kubeconfig, which is empty until a control plane writes it. */
  readonly kubeconfig: string;
  readonly #lab: Lab;
  readonly #home: string;
  #files = 0;

  constructor(lab: Lab) {
    this.#lab = lab;
    this.#home = lab.freshDirectory("home");
    this.kubeconfig = this.file("");
  }

  /** Writes text, or any other value as JSON, to a new file and returns its path. */
  file(content: unknown): string {
    const path = join(this.#home, `file-${this.#files++}.yaml`);
    const text = typeof content === "string" ? content : JSON.stringify(content);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  helm(...args: string[]): Promise<string> {
    return this.#run("helm", [...args, "--namespace", NAMESPACE]);
  }

  kubectl(...args: string[]): Promise<string> {
    return this.#run("kubectl", args);
  }

  /** Returns the objects of a release, without a cluster. */
  async render(release: string, values: object, chart: string = CHART): Promise<KubeObject[]> {
    const text = await this.helm("template", release, chart, "--values", this.file(values));
    const documents = text.split(/^---$/m).map((part) => parseYaml(`${part}\n`) ?? null);
    return documents.filter((document) => document !== null) as KubeObject[];
  }

  /** Returns the services of deploy/compose.yaml as Compose resolves them. */
  async composeServices(
    variables: Labels,
    ...profiles: string[]
  ): Promise<Record<string, ComposeService>> {
    const file = ["--file", join(repository, "deploy", "compose.yaml")];
    const flags = [...file, "--env-file", this.file(""), ...profiles.map((p) => `--profile=${p}`)];
    const text = await this.#run(
      "docker-compose",
      [...flags, "config", "--format=json"],
      variables,
    );
    return (JSON.parse(text) as { services: Record<string, ComposeService> }).services;
  }

  /** Returns the standard output. @throws Error with all output if the program fails. */
  async #run(
    name: Parameters<typeof deployTool>[0],
    args: readonly string[],
    variables: Labels = {},
  ): Promise<string> {
    const program = this.#lab.start(deployTool(name)!, args, {
      ...WITHOUT_HOST_SETTINGS,
      HOME: this.#home,
      KUBECONFIG: this.kubeconfig,
      DOCKER_HOST: `unix://${this.#home}/docker.sock`,
      ...variables,
    });
    const { code } = await program.waitForExit(300_000);
    if (code !== 0) throw new Error(`${name} ${args[0]} failed: ${program.output}`);
    return program.stdout;
  }
}
