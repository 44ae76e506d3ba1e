/** SDK tracing: one span per operation, whose context is sent with each of its requests. */

import { expect } from 'chai'
import { emptyBytes } from '../../../src/base/bytes.ts'
import type { Span, SpanAttributes, Tracer } from '../../../src/ports/tracer.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { codeOf } from '../../support/outcomes.ts'

class Recorder implements Tracer {
  readonly spans: RecordedSpan[] = []

  begin(name: string, above?: RecordedSpan): RecordedSpan {
    const span = new RecordedSpan(this, name, above)
    this.spans.push(span)
    return span
  }

  serve(): undefined {
    return undefined
  }
}

class RecordedSpan implements Span {
  readonly #recorder: Recorder
  readonly name: string
  readonly above: string | undefined
  readonly context: Uint8Array
  readonly attributes: Record<string, string | number> = {}
  /** Undefined until the span ends. */
  ended: string | undefined

  constructor(recorder: Recorder, name: string, above: RecordedSpan | undefined) {
    this.#recorder = recorder
    this.name = name
    this.above = above?.name
    this.context = new Uint8Array(25).fill(recorder.spans.length + 1)
  }

  set(attributes: SpanAttributes): void {
    Object.assign(this.attributes, attributes)
  }

  event(): void {}

  child(name: string): Span {
    return this.#recorder.begin(name, this)
  }

  end(failure?: { readonly code: string }): void {
    this.ended ??= failure?.code ?? 'done'
  }
}

/** The trace contexts that requests carried. */
interface Sent {
  readonly body: string
  readonly trace: number
  readonly context: Uint8Array
}

function watchRequests({ net, meta }: FakeCluster): Sent[] {
  const sent: Sent[] = []
  const note = (address: string, bytes: Uint8Array): void => {
    if (address === meta.address) {
      const { body = '', trace, traceContext } = v1.MetaRequest.decode(bytes)
      sent.push({ body, trace, context: traceContext })
      return
    }
    const { putBegin, get } = v1.ChunkRequest.decode(bytes)
    const begun = putBegin ?? get
    if (begun) sent.push({ body: putBegin ? 'put' : 'get', trace: begun.trace, context: begun.traceContext })
  }
  for (const [address, listener] of net.listeners) {
    net.listeners.set(address, (path, control) => {
      const peer = listener(path, control)
      if (peer === undefined) return undefined
      return {
        ...peer,
        onBytes: (bytes) => {
          note(address, bytes)
          peer.onBytes(bytes)
        },
        onGone: () => peer.onGone(),
      }
    })
  }
  return sent
}

describe('traces of the SDK', () => {
  let cluster: FakeCluster
  let sent: Sent[]
  let recorder: Recorder
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    sent = watchRequests(cluster)
    recorder = new Recorder()
    store = createClient({ ...cluster.env, tracer: recorder }, { meta: [cluster.meta.address], retryMs: 2000 })
  })

  afterEach(() => store.close())

  /** Bodies of the requests that carried the context of this span, each once. */
  const requestsOf = ({ context }: RecordedSpan): string[] =>
    [...new Set(sent.filter((one) => Buffer.compare(one.context, context) === 0).map(({ body }) => body))].sort()

  it('have one span per operation, as the parent of all its requests', async () => {
    await store.put('photos', 'cat', new Uint8Array(100_000))
    await (await store.get('photos', 'cat')).bytes()
    await store.delete('photos', 'cat')
    const seen = recorder.spans.map((span) => [span.name, span.above, span.ended, requestsOf(span)])
    expect(seen).to.deep.equal([
      ['holdfast put', undefined, 'done', ['checkCommit', 'commit', 'put']],
      ['holdfast get', undefined, 'done', ['openObject']],
      ['holdfast read', 'holdfast get', 'done', ['get']],
      ['holdfast delete', undefined, 'done', ['commit']],
    ])
    const [put, get, read] = recorder.spans
    expect(put?.attributes['holdfast.bucket']).to.equal('photos')
    expect(read?.attributes['holdfast.trace']).to.equal(get?.attributes['holdfast.trace'])
    const numbers = new Set(sent.flatMap(({ body, trace }) => (body === 'put' ? trace.toString(16) : [])))
    expect([...numbers].map((number) => number.padStart(13, '0'))).to.deep.equal([put?.attributes['holdfast.trace']])
  })

  it('end with the error code of a failure', async () => {
    expect(await codeOf(store.get('photos', 'nothing'))).to.equal('NOT_FOUND')
    expect(recorder.spans.map(({ name, ended }) => [name, ended])).to.deep.equal([['holdfast get', 'NOT_FOUND']])
  })

  it('end when a reader leaves, and do not begin for one that never reads', async () => {
    await store.put('photos', 'large', new Uint8Array(3_000_000))
    const object = await store.get('photos', 'large')
    object.stream()
    for await (const piece of object.stream()) if (piece.length > 0) break
    const reads = recorder.spans.filter(({ name }) => name === 'holdfast read')
    expect(reads.map(({ ended }) => ended)).to.deep.equal(['done'])
  })

  it('send no context when nothing is recorded', async () => {
    const quiet = createClient(cluster.env, { meta: [cluster.meta.address], retryMs: 2000 })
    await quiet.put('photos', 'cat', new Uint8Array(100_000))
    await (await quiet.get('photos', 'cat')).bytes()
    await quiet.close()
    expect(sent.map(({ body }) => body)).to.include.members(['commit', 'put', 'openObject', 'get'])
    expect(sent.filter(({ context }) => context.length > emptyBytes.length)).to.deep.equal([])
  })
})
