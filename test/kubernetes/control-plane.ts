// Runs a real Kubernetes control plane on the loopback interface: etcd, the API server with RBAC,
// the StatefulSet controller and the garbage collector.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { vi } from "vitest";
import { freePort } from "../../bench/servers/ports.ts";
import { deployTool } from "../support/deploy-tools.ts";
import type { Lab } from "../support/lab.ts";
import { type DeployPrograms, WITHOUT_HOST_SETTINGS } from "./deploy-programs.ts";

export class ControlPlane {
  readonly port: number;
  /** The certificates with which clients verify the API server. */
  readonly authority: string;
  readonly #token: string;
  readonly #agent = new Agent({ keepAlive: true });

  private constructor(port: number, authority: string, token: string) {
    this.port = port;
    this.authority = authority;
    this.#token = token;
  }

  /** Starts the programs, and writes the kubeconfig of `programs`. The lab stops them. */
  static async start(lab: Lab, programs: DeployPrograms): Promise<ControlPlane> {
    const port = await freePort([0, 1, 2]);
    const [etcd, peer] = [1, 2].map((offset) => `http://127.0.0.1:${port + offset}`);
    const server = `https://127.0.0.1:${port}`;
    const directory = lab.freshDirectory("control-plane");
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const key = programs.file(privateKey.export({ type: "sec1", format: "pem" }));
    const start = (name: Parameters<typeof deployTool>[0], ...args: string[]) =>
      lab.start(deployTool(name)!, args, WITHOUT_HOST_SETTINGS);
    start(
      "etcd",
      `--data-dir=${directory}/etcd`,
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
    );
    await start(
      "kube-apiserver",
      `--etcd-servers=${etcd}`,
      "--bind-address=127.0.0.1",
      "--advertise-address=127.0.0.1",
      `--secure-port=${port}`,
      `--cert-dir=${directory}`,
      "--authorization-mode=RBAC",
      `--token-auth-file=${programs.file(`${token},tester,1,system:masters\n`)}`,
      "--endpoint-reconciler-type=none",
      `--service-account-key-file=${key}`,
      `--service-account-signing-key-file=${key}`,
      `--service-account-issuer=${server}`,
      "--service-cluster-ip-range=10.0.0.0/24",
    ).waitFor(/Serving securely/);
    const authority = join(directory, "apiserver.crt");
    const kubeconfig = {
      apiVersion: "v1",
      kind: "Config",
      "current-context": "test",
      clusters: [{ name: "test", cluster: { server, "certificate-authority": authority } }],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    };
    writeFileSync(programs.kubeconfig, JSON.stringify(kubeconfig));
    const plane = new ControlPlane(port, readFileSync(authority, "utf8"), token);
    await vi.waitFor(() => plane.#send("GET", "/readyz"), { timeout: 120_000, interval: 250 });
    start(
      "kube-controller-manager",
      `--kubeconfig=${programs.kubeconfig}`,
      "--controllers=statefulset,garbagecollector",
      "--secure-port=0",
      "--leader-elect=false",
    );
    return plane;
  }

  /** Sends a request as an administrator. @throws Error if it is rejected. */
  async call<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse(await this.#send(method, path, body)) as T;
  }

  /** Creates a namespace that rejects pods which violate the strictest Pod Security Standard. */
  async createNamespace(name: string): Promise<void> {
    const labels = {
      "pod-security.kubernetes.io/enforce": "restricted",
      "pod-security.kubernetes.io/warn": "restricted",
    };
    await this.call("POST", "/api/v1/namespaces", { metadata: { name, labels } });
  }

  async #send(method: string, path: string, body?: object): Promise<string> {
    const content = JSON.stringify(body) ?? "";
    const headers = {
      authorization: `Bearer ${this.#token}`,
      "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      "content-length": Buffer.byteLength(content),
    };
    const target = { host: "127.0.0.1", port: this.port, ca: this.authority, agent: this.#agent };
    const sent = request({ ...target, method, path, headers }).end(content);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const reply = await text(response);
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${reply}`);
    return reply;
  }
}
