/** Hand-encoded Session and Raft frames match what the generated protobuf code reads and writes. */

import { expect } from 'chai'
import { StoreError } from '../../src/model/errors.ts'
import { metaMethods, raftMethods } from '../../src/wire/methods.ts'
import { type holdfast, v1 } from '../../src/wire/messages.ts'

type Request = holdfast.v1.MetaRequest.$Properties
type Reply = holdfast.v1.MetaReply.$Properties

const counters = [0, 1, 127, 128, 2 ** 32, 2 ** 53 - 1]
const id = '0123456789abcdef'.repeat(2)
const ticket = { session: id, sequence: 300, lowest: 7 }
const put = { bucket: 'b', key: 'ключ', size: 5, etag: '0'.repeat(16), metadata: { value: 'x'.repeat(1024) } }

const requests: Request[] = [
  {},
  { commit: {} },
  { commit: { commitId: id, lease: 9, operations: [{ put }, { delete: { bucket: 'b', key: 'k' } }] } },
  { commit: { commitId: id, operations: [{ put }] }, ...ticket },
  { openObject: { bucket: 'b', key: 'k' }, trace: 2 ** 52 + 1 },
  { openObject: { bucket: 'b', key: 'k' }, trace: 9, traceContext: Uint8Array.from({ length: 25 }, (_, i) => i) },
  { commit: {}, traceContext: new Uint8Array(0) },
  { commit: null, place: { copies: 3 } },
  { place: { copies: 3 } },
  { openObject: { bucket: 'b', key: 'k', withChunks: true } },
  { grantLease: { ttlMs: 1000 }, ...ticket },
  { status: {} },
]

const object = {
  key: 'k',
  size: 5,
  etag: '0'.repeat(16),
  version: 3,
  modifiedMs: 1_700_000_000_000,
  metadata: { a: 'b' },
}
const replies: Reply[] = [
  {},
  { body: 'commit', commit: {} },
  { body: 'commit', commit: { objects: [object], durable: 3 }, clusterId: id },
  { body: 'commit' },
  { body: 'openObject', openObject: { object, manifest: id, pages: 1, first: { chunks: [{ id: 7 }] } }, clusterId: id },
  { body: 'status', status: {}, clusterId: id },
  { body: 'error', error: { code: 'NOT_LEADER', message: 'no', leader: ['a:1'] }, clusterId: '' },
]

function same(a: Uint8Array, b: Uint8Array, what: string): void {
  expect(Buffer.from(a).toString('hex'), what).equal(Buffer.from(b).toString('hex'))
}

describe('wire/session-frames', () => {
  it('encodes every request and reply as protobufjs does, on the hot path or not', () => {
    for (const call of counters) {
      for (const body of requests) {
        const request = { ...body, call }
        same(metaMethods.session.encodeRequest(request), v1.MetaRequest.encode(request).finish(), JSON.stringify(body))
      }
      for (const body of replies) {
        const reply = { ...body, call }
        same(metaMethods.session.encodeReply(reply), v1.MetaReply.encode(reply).finish(), JSON.stringify(body))
      }
    }
  })
})

describe('wire/session-frames: reading', () => {
  const requestFields = [
    'call',
    'body',
    'session',
    'sequence',
    'lowest',
    'trace',
    'traceContext',
    'commit',
    'place',
    'openObject',
    'grantLease',
  ] as const
  const replyFields = ['call', 'body', 'clusterId', 'commit', 'place', 'openObject', 'status', 'error'] as const
  const picked = <T extends object>(message: T, names: readonly (keyof T)[]): object =>
    Object.fromEntries(names.map((name) => [name, message[name]]))

  function sameRequest(bytes: Uint8Array): void {
    const wanted = picked(v1.MetaRequest.decode(bytes), requestFields)
    expect(picked(metaMethods.session.decodeRequest(bytes), requestFields)).deep.equal(wanted)
  }

  it('decodes as protobufjs does, on the hot path or not', () => {
    for (const call of counters) {
      for (const body of requests) sameRequest(v1.MetaRequest.encode({ ...body, call }).finish())
      for (const body of replies) {
        const bytes = v1.MetaReply.encode({ ...body, call }).finish()
        const wanted = picked(v1.MetaReply.decode(bytes), replyFields)
        expect(picked(metaMethods.session.decodeReply(bytes), replyFields)).deep.equal(wanted)
      }
    }
  })

  it('leaves two bodies, unknown fields and other wire types to protobufjs', () => {
    const parts = requests.map((request) => v1.MetaRequest.encode(request).finish())
    const unknown = [Uint8Array.of(0xb8, 0x3e, 5), Uint8Array.of(0x0a, 1, 7), Uint8Array.of(0x0d, 1, 2, 3, 4)]
    for (const first of [...parts, ...unknown]) for (const second of parts) sameRequest(Buffer.concat([first, second]))
  })

  it('rejects malformed bytes as protobufjs does, and names the call', () => {
    const whole = v1.MetaRequest.encode({
      call: 300,
      commit: { commitId: id, operations: [{ put }] },
      ...ticket,
    }).finish()
    for (let length = 0; length < whole.length; length++) {
      const cut = whole.subarray(0, length)
      let wanted: object | undefined
      try {
        wanted = picked(v1.MetaRequest.decode(cut), requestFields)
      } catch {
        // The number of the call takes three bytes.
        if (length < 3) expect(() => metaMethods.session.decodeRequest(cut), `cut at ${length}`).throw(StoreError)
        else {
          const { call, body, refusal } = metaMethods.session.decodeRequest(cut)
          expect([call, body, refusal?.code], `cut at ${length}`).deep.equal([300, undefined, 'INVALID_ARGUMENT'])
        }
        continue
      }
      expect(picked(metaMethods.session.decodeRequest(cut), requestFields), `cut at ${length}`).deep.equal(wanted)
    }
  })
})

describe('wire/methods', () => {
  const chunk = { id: 2 ** 40, length: 2 ** 23, root: new Uint8Array(8) }
  const replicas = Array.from({ length: 8 }, (_, i) => ({ disk: i + 1, generation: 2 ** 30 }))
  const chunks = Array.from({ length: 512 }, () => ({ ...chunk, replicas, copying: [1, 2, 3, 4, 5, 6, 7, 8] }))

  it('decodes the largest possible commit', () => {
    const metadata = { one: 'x'.repeat(4000), two: 'y'.repeat(4000) }
    const puts = Array.from({ length: 127 }, (_, i) => ({ put: { ...put, key: `k${i}`, metadata } }))
    const request = { commit: { commitId: id, operations: [{ put: { ...put, chunks } }, ...puts] }, ...ticket }
    const bytes = v1.MetaRequest.encode(request).finish()
    expect(bytes.length).greaterThan(1_000_000)
    expect(metaMethods.session.decodeRequest(bytes).commit).deep.equal(v1.MetaRequest.decode(bytes).commit)
  })

  it('stops early on a request with a million empty fields or numbers', () => {
    const operations = Array.from({ length: 100_000 }, () => ({}))
    const commit = v1.MetaRequest.encode({ commit: { operations } }).finish()
    expect(() => metaMethods.session.decodeRequest(commit)).throw(StoreError, 'more than 65536 fields')
    const place = v1.PlaceRequest.encode({ exclude: Array.from({ length: 100_000 }, () => 1) }).finish()
    expect(() => metaMethods.place.decodeRequest(place)).throw(StoreError, 'more than 65536 fields')
  })
})

describe('wire/raft-frames', () => {
  const head = { clusterId: id, from: 'm1', incarnation: id, to: 'm2', versionMax: 2, configIndex: 12 }
  const lengths = [[], [0], [1, 0, 127], [128, 16_383, 16_384], [2 ** 21 - 1, 2 ** 21]]

  it('keep every field when frames with different heads alternate', () => {
    const texts = ['clusterId', 'from', 'incarnation', 'to', 'zone', 'filesystem'].map((name) => ({ [name]: 'x' }))
    const numbers = ['clusterIncarnation', 'versionMax', 'digestIndex', 'digest', 'configIndex', 'diedMs', 'wallMs']
    const changes = [
      ...texts,
      ...numbers.map((name) => ({ [name]: 128 })),
      { lowSpace: true },
      { logFault: 'hung' },
      { storedIndex: 256 },
      { installing: true },
      { addresses: ['a:1'] },
    ]
    for (const change of changes.flatMap((one) => [{}, one, one])) {
      const frame = { ...head, wallMs: 1_800_000_000_123, messages: [Buffer.from('ab'), Buffer.alloc(200)], ...change }
      const wanted = v1.RaftFrame.encode(frame).finish()
      for (const bytes of [wanted, raftMethods.messages.encodeRequest(frame)]) {
        for (const read of [v1.RaftFrame.decode(bytes), raftMethods.messages.decodeRequest(bytes)]) {
          expect(v1.RaftFrame.encode(read).finish(), JSON.stringify(change)).deep.equal(wanted)
        }
        expect(() => raftMethods.messages.decodeRequest(bytes.subarray(0, -1))).throw(StoreError, 'malformed')
      }
    }
  })

  it('decode with protobufjs to the original messages and header', () => {
    for (const list of lengths) {
      for (const extra of [{}, { lowSpace: true, addresses: ['a:1', 'b:2'], digestIndex: 9, digest: 77 }]) {
        const messages = list.map((length) => new Uint8Array(length).fill(length % 251))
        const laid = v1.RaftFrame.decode(raftMethods.messages.encodeRequest({ ...head, ...extra, messages }))
        const wanted = v1.RaftFrame.decode(v1.RaftFrame.encode({ ...head, ...extra, messages }).finish())
        expect(laid.messages.length).equal(wanted.messages.length)
        for (const [i, message] of laid.messages.entries()) {
          expect(Buffer.compare(message, wanted.messages[i] as Uint8Array), `message ${i}`).equal(0)
        }
        for (const frame of [laid, wanted]) frame.messages = []
        expect(laid).deep.equal(wanted)
      }
    }
  })
})
