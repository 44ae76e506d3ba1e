/** Copying a chunk over a slow link, and from a name that leads to the wrong node. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { Env } from '../../../src/ports/env.ts'
import { copyChunk } from '../../../src/storage/copy/copier.ts'
import { PullStreams } from '../../../src/storage/copy/pull-streams.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

describe('a copy of a chunk', () => {
  for (const length of [10, 100_000])
    it(`of ${length} bytes continues while data arrives, and is aborted when it stops`, async () => {
      const clock = new ManualClock()
      let receivedBytes = 0
      const nothing = (): void => undefined
      const stream = {
        send: () => true,
        destroy: nothing,
        onMessage: nothing,
        onClose: nothing,
        traffic: () => ({ receivedBytes, queuedBytes: 0 }),
      }
      const env = { clock, net: { open: () => stream }, log: silentLog } as unknown as Env
      const sources = [{ disk: 1, node: 's1', addresses: ['s1:7000'] }]
      const order = { chunk: 1, length, root: new Uint8Array(8), sources, replace: false }
      let failure: unknown
      const engine = { missing: async () => [1] } as unknown as DiskEngine
      const parts = { env, engine, streams: new PullStreams(env) }
      const copying = copyChunk(parts, order, new AbortController().signal).catch((error: unknown) => {
        failure = error
      })
      for (let seconds = 0; seconds < 30; seconds++) {
        receivedBytes += 1000
        clock.advance(1000)
        await turn()
      }
      expect(failure).to.equal(undefined)
      for (let seconds = 0; seconds < 10; seconds++) clock.advance(1000)
      await copying
      expect(failure instanceof StoreError && failure.code).to.equal('TIMEOUT')
    })

  for (const [address, streams, length] of [
    ['s1:7000', 2, 10],
    ['s1:7000', 2, 100_000],
    ['10.0.0.1:7000', 1, 10],
    ['10.0.0.1:7000', 1, 100_000],
  ] as const) {
    it(`of ${length} bytes uses ${streams} streams for two attempts when ${address} lacks the chunk`, async () => {
      let opened = 0
      const open = (): object => {
        let receive: (reply: object) => void
        opened++
        return {
          send: ({ request }: { request: number }) =>
            queueMicrotask(() => receive({ request, failure: { code: 'NOT_FOUND', message: '' } })),
          destroy: () => undefined,
          onMessage: (handler: typeof receive) => (receive = handler),
          onClose: () => undefined,
          traffic: () => ({ receivedBytes: 0, queuedBytes: 0 }),
        }
      }
      const env = { clock: new ManualClock(), net: { open }, log: silentLog } as unknown as Env
      const sources = [{ disk: 1, node: 's1', addresses: [address] }]
      const order = { chunk: 1, length, root: new Uint8Array(8), sources, replace: false }
      const engine = { missing: async () => [1] } as unknown as DiskEngine
      const parts = { env, engine, streams: new PullStreams(env) }
      for (let attempt = 0; attempt < 2; attempt++) {
        const failure = await copyChunk(parts, order, new AbortController().signal).catch(String)
        expect(failure).to.contain('the source answered NOT_FOUND')
      }
      expect(opened).to.equal(streams)
    })
  }
})
