// Stands in for the scheduler and the kubelet of a real control plane. It runs the pods of one
// namespace as processes, reports their readiness, and runs the preStop hook of deleted pods.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Program } from "../support/program.ts";
import type { ControlPlane } from "./control-plane.ts";
import { NAMESPACE } from "./deploy-programs.ts";
import type { KubeObject, PodSpec } from "./objects.ts";
import type { PodHost, Sandbox } from "./pod-host.ts";

const API = `/api/v1/namespaces/${NAMESPACE}`;
const ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";
const SYNC_MS = 250;
const PROBE_MS = 500;

export interface RunningPod {
  readonly sandbox: Sandbox;
  readonly subdomain: string;
  process: Program;
  isReady: boolean;
  isTerminating: boolean;
  /** While this is set, a container that has exited is not restarted. */
  isBroken: boolean;
}

/** The state of the other pods at the time when a container received SIGTERM. */
interface Stop {
  readonly name: string;
  readonly running: number;
  readonly ready: number;
}

/** The items of a list from the API have no kind. */
function withKind({ metadata, spec, data }: KubeObject): KubeObject {
  return { kind: "Secret", metadata, spec, data };
}

export class FakeKubelet {
  readonly pods: Map<string, RunningPod> = new Map();
  readonly stops: Stop[] = [];
  /** Failed hooks, containers that exited unexpectedly, and errors of this class. */
  readonly events: string[] = [];
  readonly #plane: ControlPlane;
  readonly #host: PodHost;
  readonly #tasks: Promise<void>[] = [];
  #isClosed = false;

  constructor(plane: ControlPlane, host: PodHost) {
    this.#plane = plane;
    this.#host = host;
    this.#spawn(this.#watch());
  }

  /** Kills the containers, and stops using the API. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#tasks);
  }

  /** The pods to which a Service routes connections. */
  endpoints(): RunningPod[] {
    return [...this.pods.values()].filter((pod) => pod.isReady && !pod.isTerminating);
  }

  #spawn(task: Promise<void>): void {
    this.#tasks.push(task.catch((error: Error) => void this.events.push(error.stack!)));
  }

  async #watch(): Promise<void> {
    const started = new Map<string, RunningPod>();
    while (!this.#isClosed) {
      for (const object of await this.#list<PodSpec>("pods")) {
        const { uid, deletionTimestamp } = object.metadata;
        const pod = started.get(uid!) ?? (await this.#start(object));
        started.set(uid!, pod);
        pod.isTerminating = deletionTimestamp !== undefined;
      }
      await pause(SYNC_MS);
    }
  }

  async #list<Spec>(resource: string): Promise<KubeObject<Spec>[]> {
    const path = `${API}/${resource}`;
    return (await this.#plane.call<{ items: KubeObject<Spec>[] }>("GET", path)).items;
  }

  async #start({ metadata: { name }, spec }: KubeObject<PodSpec>): Promise<RunningPod> {
    // The API server deletes a pod without a grace period unless it is bound to a host.
    const binding = { metadata: { name }, target: { name: `host-of-${name}` } };
    await this.#plane.call("POST", `${API}/pods/${name}/binding`, binding);
    const secrets = (await this.#list("secrets")).map(withKind);
    const sandbox = this.#host.prepare(name, spec, secrets, {
      KUBERNETES_SERVICE_HOST: "127.0.0.1",
      KUBERNETES_SERVICE_PORT: `${this.#plane.port}`,
    });
    const path = `${API}/serviceaccounts/${spec.serviceAccountName}/token`;
    const { status } = await this.#plane.call<{ status: { token: string } }>("POST", path, {});
    writeFileSync(join(sandbox.mounts.get(ACCOUNT)!, "token"), status.token);
    writeFileSync(join(sandbox.mounts.get(ACCOUNT)!, "ca.crt"), this.#plane.authority);
    const state = { isReady: false, isTerminating: false, isBroken: false };
    const pod = { sandbox, subdomain: spec.subdomain!, process: sandbox.run(), ...state };
    this.pods.set(name, pod);
    this.#publish();
    this.#spawn(this.#supervise(pod));
    return pod;
  }

  async #supervise(pod: RunningPod): Promise<void> {
    const { sandbox } = pod;
    let failures = 0;
    while (!pod.isTerminating && !this.#isClosed) {
      const { exitStatus } = pod.process;
      if (exitStatus !== null && !pod.isBroken) {
        if (exitStatus.signal !== "SIGKILL") {
          this.events.push(`${sandbox.name}: exited with ${exitStatus.code}`);
        }
        pod.process = sandbox.run();
      }
      failures = (await sandbox.isReady()) ? 0 : failures + 1;
      const isTolerated = failures < sandbox.container.readinessProbe!.failureThreshold;
      const isReady = failures === 0 || (pod.isReady && isTolerated && exitStatus === null);
      if (isReady !== pod.isReady) await this.#report(pod, isReady);
      await pause(PROBE_MS);
    }
    if (!this.#isClosed) await this.#terminate(pod);
    await pod.process.kill();
  }

  async #report(pod: RunningPod, isReady: boolean): Promise<void> {
    pod.isReady = isReady;
    const lastTransitionTime = new Date().toISOString();
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime }];
    const status = { phase: "Running", conditions };
    await this.#plane.call("PATCH", `${API}/pods/${pod.sandbox.name}/status`, { status });
  }

  async #terminate(pod: RunningPod): Promise<void> {
    const { name, container } = pod.sandbox;
    const hook = pod.sandbox.run(container.lifecycle!.preStop.exec.command);
    while (hook.exitStatus === null && !this.#isClosed) await pause(SYNC_MS);
    const { code } = await hook.kill();
    if (this.#isClosed) return;
    if (code !== 0) this.events.push(`${name}: the hook failed: ${hook.output}`);
    const others = [...this.pods.values()].filter((other) => other !== pod);
    const running = others.filter(({ process }) => process.exitStatus === null);
    const ready = running.filter(({ isReady }) => isReady);
    this.stops.push({ name, running: running.length, ready: ready.length });
    pod.isReady = false;
    const exit = await pod.process.terminate();
    if (exit.code !== 0) this.events.push(`${name}: stopped with ${exit.code}`);
    this.pods.delete(name);
    this.#publish();
    await this.#plane.call("DELETE", `${API}/pods/${name}`, { gracePeriodSeconds: 0 });
  }

  #publish(): void {
    const names: Record<string, string[]> = {};
    for (const { sandbox, subdomain } of this.pods.values()) {
      const service = `${subdomain}.${NAMESPACE}.svc`;
      names[`${sandbox.name}.${service}`] = [sandbox.ip];
      (names[service] ??= []).push(sandbox.ip);
    }
    this.#host.publish(names);
  }
}
