// Tests the admin subcommands of `kvorum` from the command line, on a three-node cluster and on a
// single node with TLS.
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { inheritedEnv } from "../support/program.ts";
import { isInstalled } from "../support/redis-server.ts";

let lab: Lab;
let cluster: ProcessCluster;

beforeAll(async () => {
  lab = new Lab();
  cluster = await ProcessCluster.start(lab, { formation: "join", fsync: "no", http: true });
});

afterAll(async () => {
  await lab.close();
});

/** Runs `kvorum` until it exits, and returns its standard output followed by its standard error. */
function run(line: string, input = ""): string {
  const args = [kvorumPath, ...line.split(" ")];
  const { stdout, stderr } = spawnSync(process.execPath, args, {
    input,
    encoding: "utf8",
    env: inheritedEnv,
  });
  return stdout + stderr;
}

test("node transfer moves leadership only after confirmation", () => {
  const port = cluster.ports[1]!;
  expect(run(`node transfer -p ${port}`)).toContain("without a terminal. Pass --yes");
  const planned = run(`node transfer -p ${port} --dry-run`);
  const leader = /dry run: node .* leads instead of node (\d)/.exec(planned)![1]!;
  const done = run(`node transfer -p ${port} --yes`);
  const moved = new RegExp(`done: node (\\d) \\(127.* leads instead of node ${leader}`);
  expect(done).toMatch(moved);
  const next = moved.exec(done)![1]!;
  expect(next).not.toBe(leader);
  expect(JSON.parse(run(`node list -p ${port} --json`))).toMatchObject({ leader: Number(next) });
});

test("users and settings can be changed through any node", () => {
  const [first, second] = cluster.ports;
  expect(run(`user set --password-stdin -p ${first} app on ~app:* -@all +get`, "pass\n")).toContain(
    "+get",
  );
  expect(run(`cli -p ${second} --user app -a pass GET app:1`)).toBe("\n");
  expect(run(`cli -p ${second} --user app -a pass GET other`)).toContain("NOPERM");
  expect(run(`user list -p ${second}`)).not.toContain("#");
  expect(run(`user delete app --yes -p ${first}`)).toBe("deleted: app\n");
  expect(run(`config set timeout 9 --all -p ${first}`).match(/0 -> 9/g)).toHaveLength(3);
  run(`config set maxmemory 1gb -p ${first}`);
  expect(run(`config get maxmemory -p ${second}`)).toBe('maxmemory = "1073741824"\n');
});

test("node remove takes a node out of the cluster", () => {
  const port = cluster.ports[0]!;
  const { leader, nodes } = JSON.parse(run(`node list -p ${port} --json`)) as {
    leader: number;
    nodes: { nodeId: number; address: string }[];
  };
  const { nodeId, address } = nodes.find((node) => node.nodeId !== leader)!;
  const effect = `node ${nodeId} (${address}) leaves`;
  expect(run(`node drain ${address} --dry-run -p ${port}`)).toContain(
    `node ${nodeId} (${address}) transfers leadership`,
  );
  expect(run(`node remove ${nodeId} --dry-run -p ${port}`)).toContain(`dry run: ${effect}`);
  const done = run(`node remove ${address} --yes -p ${port}`);
  expect(done).toContain(`done: ${effect}`);
  expect(done).toContain("now stop its service");
  expect(run(`node remove 10.0.0.9:6379 --yes -p ${port}`)).toContain("there is no node");
  expect(run(`node remove 9 --yes -p ${port}`)).toContain("no such node");
});

test.skipIf(!isInstalled("curl"))(
  "the subcommands reach a TLS node with the flags of redis-cli",
  async () => {
    const file = (name: string): string => join(repository, "test/support/certificates", name);
    const files = ["--tls-cert-file", file("node.pem"), "--tls-key-file", file("node.key")];
    const node = await KvorumServer.start(lab, { http: true, flags: files, shards: 1, nodes: 1 });
    const trusting = `-p ${node.port} --cacert ${file("authority.pem")}`;
    expect(run(`cli ${trusting} PING`)).toBe("PONG\n");
    expect(run(`cli -p ${node.port} --insecure PING`)).toBe("PONG\n");
    expect(run(`cli -p ${node.port} --tls PING`)).toContain("cannot connect");
    expect(run(`snapshot ${trusting}`)).toContain(node.data);
    const url = `https://localhost:${node.port + 2_000}/metrics`;
    const metrics = spawnSync("curl", ["-s", "--cacert", file("authority.pem"), url]).stdout;
    const end = Date.parse(new X509Certificate(readFileSync(file("node.pem"))).validTo) / 1000;
    expect(metrics.toString()).toContain(
      `kvorum_certificate_end_seconds{use="clients",part="certificate"} ${end}\n`,
    );
    expect(run(`node transfer ${trusting}`)).toContain("no other voter is online");
  },
);

test("bash completion offers commands, flags and values", () => {
  const script = `source <(cat)
    for line in "kvorum con" "kvorum node re" "kvorum server --fsync "; do
      COMP_WORDS=($line); [[ $line == *" " ]] && COMP_WORDS+=("")
      COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _kvorum; echo "\${COMPREPLY[@]}"
    done`;
  const { stdout } = spawnSync("bash", ["-c", script], {
    input: run("completion bash"),
    encoding: "utf8",
  });
  expect(stdout).toBe("convert config\nremove\nalways everysec no\n");
});
