/** The Tracer port with a real OpenTelemetry SDK: span contents, context propagation and invalid contexts. */

import { trace, context as contexts } from '@opentelemetry/api'
import {
  AlwaysOffSampler,
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { expect } from 'chai'
import { findTracer } from '../../../src/drivers/telemetry/open-telemetry.ts'
import type { Tracer } from '../../../src/ports/tracer.ts'

const context = Uint8Array.from({ length: 25 }, (_, i) => (i === 24 ? 1 : i + 1))
const traceId = '0102030405060708090a0b0c0d0e0f10'
const spanId = '1112131415161718'

describe('drivers/open-telemetry', () => {
  const exporter = new InMemorySpanExporter()
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
  let tracer: Tracer

  async function tracerOf(sdk: NodeTracerProvider): Promise<Tracer> {
    trace.disable()
    contexts.disable()
    sdk.register()
    const found = await findTracer(() => '1.2.3', 's1')
    if (found === undefined) throw new Error('no tracer beside a registered SDK')
    return found
  }

  beforeEach(async () => {
    exporter.reset()
    tracer = await tracerOf(provider)
  })

  after(async () => {
    trace.disable()
    contexts.disable()
    await provider.shutdown()
  })

  const finished = (name: string): ReadableSpan => {
    const span = exporter.getFinishedSpans().find((one) => one.name === name)
    if (span === undefined) throw new Error(`no span ${name}`)
    return span
  }

  it('starts a child of the active span, and sends its W3C Trace Context', () => {
    const id = trace.getTracer('program').startActiveSpan('job', (job) => {
      const put = tracer.begin('put')
      put?.child('read')?.end()
      put?.end()
      job.end()
      return Buffer.from(put?.context ?? []).toString('hex')
    })
    const [job, put, read] = ['job', 'put', 'read'].map(finished)
    expect(put?.parentSpanContext?.spanId).to.equal(job?.spanContext().spanId)
    expect(read?.parentSpanContext?.spanId).to.equal(put?.spanContext().spanId)
    expect(id).to.equal(`${job?.spanContext().traceId}${put?.spanContext().spanId}01`)
    expect(put?.instrumentationScope).to.include({ name: 'holdfast', version: '1.2.3' })
  })

  it('starts a server span as a child of the span in the request', () => {
    const span = tracer.serve('holdfast.v1.Meta/Commit', context)
    span?.event('received')
    span?.end({ code: 'TIMEOUT', message: 'too late' })
    span?.end()
    const { parentSpanContext, attributes, status, events } = finished('holdfast.v1.Meta/Commit')
    expect(parentSpanContext).to.include({ traceId, spanId, isRemote: true })
    expect(attributes).to.deep.equal({
      'rpc.system.name': 'holdfast',
      'rpc.method': 'holdfast.v1.Meta/Commit',
      'holdfast.node': 's1',
      'error.type': 'TIMEOUT',
    })
    expect(status).to.deep.equal({ code: 2, message: 'too late' })
    expect(events.map(({ name }) => name)).to.deep.equal(['received'])
  })

  it('ignores an invalid context', () => {
    const wrong = [
      new Uint8Array(0),
      new Uint8Array(25),
      context.subarray(1),
      Uint8Array.of(...context, 0),
      Uint8Array.from(context, (byte, i) => (i < 16 ? 0 : byte)),
      Uint8Array.from(context, (byte, i) => (i < 16 ? byte : 0)),
    ]
    for (const bytes of wrong)
      expect(tracer.serve('any', bytes), Buffer.from(bytes).toString('hex')).to.equal(undefined)
  })

  it('has no span and sends nothing for a trace that is not sampled', async () => {
    const off = new NodeTracerProvider({ sampler: new AlwaysOffSampler() })
    const quiet = await tracerOf(off)
    expect(quiet.begin('put')).to.equal(undefined)
    expect(quiet.serve('any', context)).to.equal(undefined)
    await off.shutdown()
  })
})
