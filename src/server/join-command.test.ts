// Tests the command line that adds a node, for clusters with and without TLS.
import { expect, test } from "vitest";
import { CLUSTER_SETTINGS, joinCommand, peerTlsOf } from "./join-command.ts";
import type { CertificateView } from "./node-view.ts";
import { parameters } from "./server.ts";

function certificate(use: CertificateView["use"], file: string): CertificateView {
  return { use, part: "certificate", file, endsAtMs: 0 };
}

test("includes the address and TLS flags that the existing nodes require", () => {
  const peers = ["10.0.0.1:16379"];
  const clients = certificate("clients", "a.pem");
  const lineFor = (...certificates: CertificateView[]): string =>
    joinCommand(peers, peerTlsOf(certificates), false);
  expect(lineFor()).toBe(
    "kvorum server --data ./data --bind 0.0.0.0 --announce NODE-ADDRESS --join 10.0.0.1:16379",
  );
  const shared = lineFor(clients, certificate("nodes", "a.pem"));
  expect(shared).toContain("--tls-cert-file NODE.pem --tls-key-file NODE.key --tls-ca-cert-file ");
  expect(lineFor(clients, certificate("nodes", "b.pem"))).toContain("--tls-peer-cert-file ");
  expect(joinCommand(["127.0.0.1:17000"], "none", false)).not.toContain("--announce");
});

test("gives a new node the disk engine if the cluster uses it", () => {
  expect(joinCommand(["127.0.0.1:17000"], "none", true)).toBe(
    "kvorum server --data ./data --engine disk --join 127.0.0.1:17000",
  );
});

test("keeps mutual TLS with the clients' CA, other shared settings, and IPv6 addresses", () => {
  const settings = { "tls-auth-clients": "yes", compression: "lz4", unknown: "1" };
  expect(joinCommand(["fd00::1:16379"], "own", true, settings)).toContain(
    "--tls-ca-cert-file CA.pem --tls-auth-clients yes --compression lz4 --join '[fd00::1]:16379'",
  );
});

test("a node that joins IPv6 peers listens on IPv6", () => {
  expect(joinCommand(["fd00::1:16379"], "none", false)).toContain("--bind :: ");
});

test("passes on every cluster-wide setting that does not depend on the host", () => {
  const shared = parameters.filter(
    ({ isShared, dependsOnHost, newName }) => isShared && !dependsOnHost && newName === undefined,
  );
  expect(CLUSTER_SETTINGS).toEqual(shared.map(({ name }) => name).toSorted());
});
