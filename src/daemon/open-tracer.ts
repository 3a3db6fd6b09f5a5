// Sets up the export of traces to an OpenTelemetry collector.
import { DbError } from "../base/errors.ts";
import { SpanExporter } from "../telemetry/span-exporter.ts";
import type { NodeLogReporter } from "../bootstrap/node-assembly.ts";
import { postJson } from "../platform/system/node-post.ts";
import { nodeRandom } from "../platform/system/node-random.ts";
import type { RespServer } from "../server/core/resp-server.ts";
import type { ServerConfig } from "./config/server-config.ts";

/** Starts tracing if `--trace-endpoint` is set. */
export function openTracer(
  server: RespServer,
  config: ServerConfig,
  report: NodeLogReporter,
): void {
  const { traceEndpoint, traceSample } = config;
  if (traceEndpoint === "") return;
  if (server.services.tracing === null) {
    throw new DbError(
      "BAD_CONFIG",
      "this server does not support tracing. Remove --trace-endpoint",
    );
  }
  const { nodeId, name, version } = server.node.identity;
  const exporter = new SpanExporter(
    {
      clock: server.clock,
      scheduler: server.scheduler,
      random: nodeRandom,
      post: (body) => postJson(traceEndpoint, body),
      onRejection: (spans, message) => {
        report("warn", "trace collector rejected spans", { spans, message });
      },
      onChange: (error) => {
        if (error === null) report("info", "trace export resumed", {});
        else report("warn", "trace export failed: dropping spans", { error });
      },
    },
    {
      "service.name": "kvorum",
      "service.version": version,
      "service.instance.id": name,
      "kvorum.node": nodeId,
    },
  );
  server.services.tracing.start(exporter, nodeRandom, traceSample);
}
