// Locates the S3 servers and the Kubernetes programs that `.ci/install` takes from conda-forge.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { repository } from "./lab.ts";

type DeployTool =
  | "docker-compose"
  | "etcd"
  | "helm"
  | "kube-apiserver"
  | "kube-controller-manager"
  | "kubectl"
  | "rclone"
  | "weed";

/** The path of a program. If it is missing, this prints a message and returns null. */
export function deployTool(program: DeployTool): string | null {
  const path = join(repository, ".build", "deploy-tools", "bin", program);
  if (existsSync(path)) return path;
  process.stderr.write(`\nSKIPPED: ${path} is missing: run .ci/install\n`);
  return null;
}
