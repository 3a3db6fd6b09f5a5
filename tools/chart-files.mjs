// Generates the files that are derived from or for the Helm chart: the plain manifest, and the
// chart's copy of the alert rules, because a chart cannot read files outside of its directory.
// With `--check` it changes nothing and fails if a file is out of date.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./build.mjs";

const CHART = "deploy/helm/kvorum";
const ALERTS = "deploy/prometheus/kvorum-alerts.yml";
const COMMAND = "node tools/chart-files.mjs";
const INSTALLED_HELM = join(root, ".build", "deploy-tools", "bin", "helm");

const MANIFEST_HEADER = `# Runs Kvorum as a StatefulSet. See docs/operations/kubernetes.md.
# Build an image from deploy/Dockerfile, set \`image\` in a copy of this file, and then run:
#   kubectl create secret generic kvorum \\
#     --from-literal=password=$(openssl rand -hex 16) \\
#     --from-literal=cluster-secret=$(openssl rand -hex 32)
#   kubectl apply -f kvorum.yaml
# To grow or shrink the cluster, change \`replicas\` in your copy and apply it again.
`;

function generatedFrom(source) {
  return `# Generated from ${source}. To update: ${COMMAND}\n`;
}

function manifest() {
  const helm = existsSync(INSTALLED_HELM) ? INSTALLED_HELM : "helm";
  const args = ["template", "kvorum", CHART, "--set", "auth.existingSecret=kvorum"];
  const documents = execFileSync(helm, args, { cwd: root, encoding: "utf8" })
    .split(/^---\n# Source: .*\n/m)
    .map((document) => document.trim())
    .filter((document) => document !== "");
  return `${generatedFrom(CHART)}${MANIFEST_HEADER}${documents.join("\n---\n")}\n`;
}

const FILES = {
  [`${CHART}/files/kvorum-alerts.yml`]:
    generatedFrom(ALERTS) + readFileSync(join(root, ALERTS), "utf8"),
  "deploy/kubernetes/kvorum.yaml": manifest(),
};

for (const [file, text] of Object.entries(FILES)) {
  const path = join(root, file);
  if (!process.argv.includes("--check")) writeFileSync(path, text);
  else if (readFileSync(path, "utf8") !== text) {
    console.error(`${file} is out of date. Run: ${COMMAND}`);
    process.exitCode = 1;
  }
}
