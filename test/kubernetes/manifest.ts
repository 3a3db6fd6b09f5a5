// Parses deploy/kubernetes/kvorum.yaml. The types cover only the fields that the tests use.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseYaml } from "@redocly/openapi-core";
import { repository } from "../support/lab.ts";

interface Probe {
  readonly periodSeconds: number;
  readonly httpGet: { readonly path: string; readonly port: string };
}

export interface EnvVariable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string };
    readonly secretKeyRef?: {
      readonly name: string;
      readonly key: string;
      readonly optional?: boolean;
    };
  };
}

interface Container {
  readonly command: readonly string[];
  readonly env: readonly EnvVariable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: string[] } } };
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

interface Named {
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

interface StatefulSet extends Named {
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy: string;
    readonly persistentVolumeClaimRetentionPolicy: { readonly whenScaled: string };
    readonly volumeClaimTemplates: readonly Named[];
    readonly template: { readonly spec: { readonly containers: readonly Container[] } };
  };
}

interface Service extends Named {
  readonly spec: {
    readonly clusterIP?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly ports: readonly { readonly targetPort: string }[];
  };
}

interface Role extends Named {
  readonly rules: readonly Readonly<Record<"resources" | "resourceNames" | "verbs", string[]>>[];
}

export interface Manifest {
  readonly set: StatefulSet;
  readonly container: Container;
  /** The service that gives pods their DNS names. `clients` is the service for client traffic. */
  readonly headless: Service;
  readonly clients: Service;
  readonly role: Role;
}

/** @param port Replaces 6379. The other ports keep their offsets from it. */
export function readManifest(port: number): Manifest {
  const path = join(repository, "deploy", "kubernetes", "kvorum.yaml");
  const moved = (usual: string): string => `${Number(usual) - 6379 + port}`;
  const text = readFileSync(path, "utf8").replaceAll(/\b(6379|8379|16379)\b/g, moved);
  const all = text.split(/^---$/m).map((part) => parseYaml(part) as Named);
  const set = all.find(({ kind }) => kind === "StatefulSet") as StatefulSet;
  const services = all.filter(({ kind }) => kind === "Service") as Service[];
  return {
    set,
    container: set.spec.template.spec.containers[0]!,
    headless: services.find(({ metadata }) => metadata.name === set.spec.serviceName)!,
    clients: services.find(({ spec }) => spec.clusterIP !== "None")!,
    role: all.find(({ kind }) => kind === "Role") as Role,
  };
}
