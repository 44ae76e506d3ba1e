/**
 * An OpenTelemetry SDK for Holdfast's processes and for programs that use it: `node --import ./tracing.mjs`. The required packages
 * and the spans are described in docs/operating/monitoring.md#traces.
 *
 * The SDK reads the rest from the environment: OTEL_EXPORTER_OTLP_ENDPOINT (the collector, by default http://localhost:4318),
 * OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_TRACES_SAMPLER.
 */

import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { defaultResource, detectResources, envDetector } from '@opentelemetry/resources'
import { BatchSpanProcessor, NodeTracerProvider } from '@opentelemetry/sdk-trace-node'

process.env.OTEL_SERVICE_NAME ??= 'holdfast'
const provider = new NodeTracerProvider({
  resource: defaultResource().merge(detectResources({ detectors: [envDetector] })),
  spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter())],
})
provider.register()
// Flushes spans when a program ends. The `holdfast` command flushes them itself.
// Lost traces must not change the program's exit code.
process.once('beforeExit', () => {
  provider.shutdown().catch((error) => {
    process.stderr.on('error', () => undefined)
    process.stderr.write(`traces were not sent: ${error?.message || error?.code || error}\n`)
  })
})
