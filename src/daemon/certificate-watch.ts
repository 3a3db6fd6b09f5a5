// Tracks when a node's TLS certificates expire, for metrics and INFO, and logs a warning from two
// weeks before.
import { limits } from "../base/limits/limits.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { certificatesIn } from "../platform/system/tls-failure.ts";
import type { TlsCredentials } from "../platform/system/tls-credentials.ts";
import type { CertificateView } from "../server/node-view.ts";

const DAY_MS = 24 * 60 * 60_000;

/** Monitors the certificates that a node presents to clients and to other nodes, and their CAs. */
export class CertificateWatch {
  readonly #credentials: readonly (readonly ["clients" | "nodes", TlsCredentials])[];
  readonly #report: NodeLogReporter;
  /** The expiration times as of the last check. */
  expirations: readonly CertificateView[] = [];
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(clients: TlsCredentials, nodes: TlsCredentials | null, report: NodeLogReporter) {
    this.#credentials = [
      ["clients", clients],
      ...(nodes === null ? [] : [["nodes", nodes] as const]),
    ];
    this.#report = report;
  }

  /** Call this periodically, because the files may be replaced. It logs at most once a day. */
  check(nowMs: number): void {
    this.expirations = this.#credentials.flatMap(([use, { options, files }]) => {
      const own = certificatesIn(options.cert as Buffer)[0]!;
      const view = { use, part: "certificate", file: files.certificate } as const;
      const caCertificates = certificatesIn(options.ca as Buffer | undefined);
      const signer = { use, part: "authority", file: files.authority } as const;
      // With several CAs, only the last expiration counts, because newer CAs replace the older
      // ones.
      const lastMs = Math.max(...caCertificates.map(({ validTo }) => Date.parse(validTo)));
      return [
        { ...view, endsAtMs: Date.parse(own.validTo) },
        ...(caCertificates.length === 0 ? [] : [{ ...signer, endsAtMs: lastMs }]),
      ];
    });
    const expiring = this.expirations.filter(
      ({ endsAtMs }) => endsAtMs - nowMs < limits.certificateWarningMs,
    );
    if (expiring.length === 0 || nowMs - this.#loggedMs < DAY_MS) return;
    this.#loggedMs = nowMs;
    // Log each file once, because clients and nodes often get the same certificate.
    for (const [file, endsAtMs] of new Map(expiring.map((each) => [each.file, each.endsAtMs]))) {
      const fields = { file, ends: new Date(endsAtMs).toISOString() };
      if (endsAtMs > nowMs) this.#report("warn", "certificate expires soon", fields);
      else this.#report("error", "certificate expired", fields);
    }
  }
}
