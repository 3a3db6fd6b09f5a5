// Stands in for a container runtime and for cluster DNS. A container is a process with its own
// loopback address, a volume is a directory, and the repository takes the place of the image.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { freePort } from "../../bench/servers/ports.ts";
import { type Lab, repository } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { NAMESPACE, WITHOUT_HOST_SETTINGS } from "./deploy-programs.ts";
import type { Container, KubeObject, Labels, PodSpec, Volume } from "./objects.ts";
import { objectOf } from "./objects.ts";

/** The offset of each port from the client port, which is moved to a free one. */
const PORT_OFFSETS: Readonly<Record<string, number>> = {
  6379: 0,
  26379: 1,
  8379: 2_000,
  16379: 10_000,
};
const PROBE_MS_MAX = 5_000;

/** A pod whose volumes and environment are prepared. */
export interface Sandbox {
  readonly name: string;
  readonly ip: string;
  readonly container: Container;
  /** The directory of each mount path. */
  readonly mounts: ReadonlyMap<string, string>;
  /** Runs a command in the container. The default is the container's own command. */
  run(command?: readonly string[]): Program;
  /** Runs the readiness probe once. */
  isReady(): Promise<boolean>;
}

export class PodHost {
  readonly #lab: Lab;
  readonly #port: number;
  readonly #names: string;
  #addresses = 0;

  private constructor(lab: Lab, port: number) {
    this.#lab = lab;
    this.#port = port;
    this.#names = join(lab.freshDirectory("dns"), "names.json");
    this.publish({});
  }

  static async open(lab: Lab): Promise<PodHost> {
    return new PodHost(lab, await freePort(Object.values(PORT_OFFSETS)));
  }

  /** The port on which the pods listen instead of a standard port. */
  portFor(standard: number | string): number {
    return this.#port + PORT_OFFSETS[standard]!;
  }

  /** Replaces all DNS names that the pods can resolve. */
  publish(names: Readonly<Record<string, readonly string[]>>): void {
    writeFileSync(`${this.#names}.tmp`, JSON.stringify(names));
    renameSync(`${this.#names}.tmp`, this.#names);
  }

  /** @param variables Additional variables, such as those that a kubelet sets. */
  prepare(
    name: string,
    spec: PodSpec,
    secrets: readonly KubeObject[],
    variables: Labels = {},
  ): Sandbox {
    const ip = `127.0.78.${++this.#addresses}`;
    const ports = new RegExp(`\\b(${Object.keys(PORT_OFFSETS).join("|")})\\b`, "g");
    const moved = JSON.stringify(spec.containers[0]).replaceAll(ports, (port) => {
      return `${this.portFor(port)}`;
    });
    const container = JSON.parse(moved) as Container;
    const mounts = new Map(
      container.volumeMounts.map((mount) => {
        const volume = spec.volumes?.find((each) => each.name === mount.name);
        return [mount.mountPath, this.#directoryOf(volume, secrets)];
      }),
    );
    const paths = new RegExp(`(?<=^|[=\\s])(${[...mounts.keys()].join("|")})(?=$|[/\\s])`, "g");
    const local = (text: string): string => text.replaceAll(paths, (path) => mounts.get(path)!);
    const fields = { "metadata.name": name, "metadata.namespace": NAMESPACE, "status.podIP": ip };
    const own = Object.entries(variablesOf(container, fields, secrets));
    const shim = join(repository, "test", "kubernetes", "pod-names.mjs");
    const environment = {
      ...WITHOUT_HOST_SETTINGS,
      // The image binds to a wildcard, which in a real pod covers only that pod's address.
      KVORUM_BIND: ip,
      KVORUM_DEBUG_SEGMENT_SIZE: "4mb",
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --import=${shim}`,
      POD_NAMES: this.#names,
      ...variables,
      ...Object.fromEntries(own.map(([variable, value]) => [variable, local(value)])),
    };
    const run = (command = container.command): Program => {
      const inRepository = ["-c", 'cd "$0" && exec "$@"', repository];
      return this.#lab.start("sh", [...inRepository, ...command.map(local)], environment);
    };
    return { name, ip, container, mounts, run, isReady: () => probe(ip, container) };
  }

  /** Returns the values of a TLS Secret with a new, self-signed certificate for these names. */
  certificateFor(...names: string[]): Readonly<Record<"tls.crt" | "tls.key" | "ca.crt", string>> {
    const cwd = this.#lab.freshDirectory("certificate");
    const key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key";
    const alternatives = `subjectAltName=${names.map((name) => `DNS:${name}`).join()}`;
    const args = `req -x509 ${key} -days 30 -subj /CN=kvorum -addext ${alternatives} -out crt`;
    execFileSync("openssl", args.split(" "), { cwd, stdio: "pipe" });
    const read = (file: string): string => readFileSync(join(cwd, file), "utf8");
    return { "tls.crt": read("crt"), "tls.key": read("key"), "ca.crt": read("crt") };
  }

  #directoryOf(volume: Volume | undefined, secrets: readonly KubeObject[]): string {
    if (volume?.persistentVolumeClaim !== undefined) {
      const kept = join(this.#lab.directory, volume.persistentVolumeClaim.claimName);
      mkdirSync(join(kept, "lost+found"), { recursive: true });
      return kept;
    }
    const directory = this.#lab.freshDirectory("volume");
    if (volume?.secret === undefined) return directory;
    const data = objectOf(secrets, "Secret", volume.secret.secretName).data!;
    const items = volume.secret.items ?? Object.keys(data).map((key) => ({ key, path: key }));
    for (const { key, path } of items) writeFileSync(join(directory, path), atob(data[key]!));
    return directory;
  }
}

function variablesOf({ env }: Container, fields: Labels, secrets: readonly KubeObject[]): Labels {
  const variables: Record<string, string> = {};
  for (const { name, value = "", valueFrom } of env ?? []) {
    const reference = valueFrom?.secretKeyRef;
    if (valueFrom?.fieldRef !== undefined) {
      variables[name] = fields[valueFrom.fieldRef.fieldPath] ?? "";
    } else if (reference === undefined) {
      variables[name] = value.replaceAll(/\$\((\w+)\)/g, (all, other) => variables[other] ?? all);
    } else {
      const stored = objectOf(secrets, "Secret", reference.name).data![reference.key];
      if (stored !== undefined) variables[name] = atob(stored);
      else if (reference.optional !== true) throw new Error(`no Secret has a value for ${name}`);
    }
  }
  return variables;
}

/** Like a kubelet, this does not verify the certificate of the pod. */
async function probe(host: string, { readinessProbe, ports }: Container): Promise<boolean> {
  if (readinessProbe === undefined) return true;
  const { path, port: portName, scheme } = readinessProbe.httpGet;
  const port = ports!.find(({ name }) => name === portName)!.containerPort;
  const signal = AbortSignal.timeout(PROBE_MS_MAX);
  const options = { host, port, path, signal, agent: false, rejectUnauthorized: false };
  const sent = (scheme === "HTTPS" ? https : http).get(options);
  // The request fails if the pod is not listening yet, or is no longer listening.
  const [response] = await once(sent, "response").catch(() => [null]);
  return (response as http.IncomingMessage | null)?.resume().statusCode === 200;
}
