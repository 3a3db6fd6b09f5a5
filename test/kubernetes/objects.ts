// The Kubernetes objects that the tests of the chart read. The types cover only the fields in use.
import type { EnvVariable } from "./manifest.ts";

export type Labels = Readonly<Record<string, string>>;

export interface KubeObject<Spec = unknown> {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly uid?: string;
    readonly labels?: Labels;
    readonly deletionTimestamp?: string;
  };
  readonly spec: Spec;
  /** The values of a Secret, in Base64. */
  readonly data?: Labels;
}

interface Probe {
  readonly failureThreshold: number;
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme?: string };
}

export interface Container {
  readonly image?: string;
  readonly command: readonly string[];
  readonly env: readonly EnvVariable[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly readinessProbe?: Probe;
  readonly lifecycle?: { readonly preStop: { readonly exec: { readonly command: string[] } } };
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

export interface Volume {
  readonly name: string;
  readonly persistentVolumeClaim?: { readonly claimName: string };
  readonly secret?: {
    readonly secretName: string;
    readonly items?: readonly { readonly key: string; readonly path: string }[];
  };
}

export interface PodSpec {
  readonly nodeName?: string;
  readonly subdomain?: string;
  readonly serviceAccountName?: string;
  readonly containers: readonly Container[];
  readonly volumes?: readonly Volume[];
}

export interface StatefulSetSpec {
  readonly replicas: number;
  readonly serviceName: string;
  readonly selector: { readonly matchLabels: Labels };
  readonly template: { readonly metadata: { readonly labels: Labels }; readonly spec: PodSpec };
}

/** Returns the object with this kind and name. @throws Error if there is none. */
export function objectOf<Spec>(
  objects: readonly KubeObject[],
  kind: string,
  name: string,
): KubeObject<Spec> {
  const found = objects.find((each) => each.kind === kind && each.metadata.name === name);
  if (found === undefined) throw new Error(`there is no ${kind} named ${name}`);
  return found as KubeObject<Spec>;
}

/** Returns a Secret with these values. */
export function secretOf(name: string, values: Labels): KubeObject {
  const data = Object.entries(values).map(([key, value]) => [key, btoa(value)]);
  return { kind: "Secret", metadata: { name }, spec: undefined, data: Object.fromEntries(data) };
}
