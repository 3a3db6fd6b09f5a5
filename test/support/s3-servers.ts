// Starts SeaweedFS or `rclone serve s3` on loopback, with one bucket and one pair of keys.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../bench/servers/children.ts";
import { freePort } from "../../bench/servers/ports.ts";
import { openBucket } from "../../src/bootstrap/open-bucket.ts";

export const BUCKET = "backups";
const [ACCESS_KEY, SECRET_KEY] = ["test-access-key", "test-secret-key"];

/** Returns every variable that the product reads, so that none is inherited from the machine. */
export function s3Environment(endpoint: string): Record<string, string> {
  return {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ENDPOINT_URL_STS: endpoint,
    AWS_REGION: "us-east-1",
    AWS_ACCESS_KEY_ID: ACCESS_KEY,
    AWS_SECRET_ACCESS_KEY: SECRET_KEY,
    AWS_SESSION_TOKEN: "",
    AWS_WEB_IDENTITY_TOKEN_FILE: "",
    AWS_ROLE_ARN: "",
    AWS_ROLE_SESSION_NAME: "",
    AWS_CA_BUNDLE: "",
    KVORUM_S3_ADDRESSING: "",
    KVORUM_S3_SSE: "",
    KVORUM_S3_SSE_KMS_KEY_ID: "",
    KVORUM_S3_WRITE_ONCE: "",
  };
}

/** Returns the variables that make the rclone remote `store:` refer to a server. */
export function rcloneEnvironment(endpoint: string): Record<string, string> {
  return {
    // The SDK in rclone fails if it is given extra certificates.
    AWS_CA_BUNDLE: "",
    RCLONE_CONFIG: "/dev/null",
    RCLONE_CONFIG_STORE_TYPE: "s3",
    RCLONE_CONFIG_STORE_PROVIDER: "SeaweedFS",
    RCLONE_CONFIG_STORE_ENDPOINT: endpoint,
    RCLONE_CONFIG_STORE_ACCESS_KEY_ID: ACCESS_KEY,
    RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY: SECRET_KEY,
  };
}

/**
 * Starts a server, and returns its endpoint once the bucket accepts writes.
 *
 * @param start Starts the server's program with these arguments. The caller must stop it.
 */
export async function startS3Server(
  kind: "weed" | "rclone",
  directory: string,
  start: (args: readonly string[]) => unknown,
): Promise<string> {
  const port = await freePort([0, 1, 2, 3, 4, 5, 6, 7]);
  const endpoint = `http://127.0.0.1:${port}`;
  mkdirSync(directory, { recursive: true });
  start(kind === "weed" ? weedArguments(directory, port) : rcloneArguments(directory, port));
  const bucket = openBucket(`s3://${BUCKET}`, s3Environment(endpoint), () => {});
  const isReady = async (): Promise<boolean> => {
    await bucket.requests.send({ method: "PUT", name: null, accepted: [409] });
    // SeaweedFS accepts whole objects long before it can store the parts of an upload.
    const [name, body] = ["ready", Buffer.alloc(1024 * 1024)];
    await bucket.put(name, body);
    await bucket.requests.send({ method: "POST", name, query: { uploads: "" }, body: Buffer.of() });
    for (const upload of await bucket.openUploads()) {
      const query = { partNumber: "1", uploadId: upload.id };
      await bucket.requests.send({ method: "PUT", name, query, body });
      await bucket.abort(upload);
    }
    return true;
  };
  await until(`${kind} starts`, [], isReady, { everyMs: 200 });
  return endpoint;
}

function rcloneArguments(directory: string, port: number): string[] {
  const flags = [`--addr=127.0.0.1:${port}`, `--auth-key=${ACCESS_KEY},${SECRET_KEY}`];
  return ["serve", "s3", directory, "--config=/dev/null", ...flags];
}

function weedArguments(directory: string, port: number): string[] {
  const credentials = [{ accessKey: ACCESS_KEY, secretKey: SECRET_KEY }];
  const identities = [{ name: "test", credentials, actions: ["Admin", "Read", "Write", "List"] }];
  const config = join(directory, "identities.json");
  writeFileSync(config, JSON.stringify({ identities }));
  const ports = ["s3", "master", "volume", "filer"].flatMap((service, at) => [
    `-${service}.port=${port + 2 * at}`,
    `-${service}.port.grpc=${port + 2 * at + 1}`,
  ]);
  return [
    "-logtostderr=true",
    "server",
    `-dir=${directory}`,
    "-ip=127.0.0.1",
    "-master.telemetry=false",
    "-master.peers=none",
    "-master.volumeSizeLimitMB=1024",
    "-volume.max=64",
    `-filer.localSocket=${join(directory, "filer.sock")}`,
    "-s3",
    `-s3.config=${config}`,
    `-s3.localSocket=${join(directory, "s3.sock")}`,
    "-s3.port.iceberg=0",
    ...ports,
  ];
}
