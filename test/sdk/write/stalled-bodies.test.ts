/** Stalled bodies: a cancelled put releases them although they never respond. */

import { Readable } from 'node:stream'
import { ReadableStream } from 'node:stream/web'
import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Body } from '../../../src/sdk/api/types.ts'
import { createFakeCluster } from '../fakes/cluster.ts'

describe('a put of a stalled body', () => {
  /** Puts `body` until the timeout. */
  async function giveUp(body: Body): Promise<void> {
    const cluster = await createFakeCluster(1)
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    const failure: unknown = await store.put('photos', 'cat', body, { timeoutMs: 500 }).catch((error: unknown) => error)
    expect(isStoreError(failure) && failure.code, String(failure)).to.equal('TIMEOUT')
    await store.close()
  }

  it('destroys a stream of Node.js', async () => {
    const body = new Readable({ read: () => undefined })
    body.push('the first bytes')
    const closed = new Promise((resolve) => body.once('close', resolve))
    await giveUp(body)
    await closed
    expect(body.destroyed).to.equal(true)
  })

  it('cancels a web stream', async () => {
    let cancel: (reason: unknown) => void = () => undefined
    const cancelled = new Promise((resolve) => {
      cancel = resolve
    })
    await giveUp(new ReadableStream<Uint8Array>({ cancel: (reason) => cancel(reason) }))
    await cancelled
  })

  it('blocks no other put, and neither does a stalled contentTag', async () => {
    const cluster = await createFakeCluster(1)
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    const given = new AbortController()
    const waiting = Array.from({ length: 20 }, () => {
      const body = new Readable({ read: () => undefined })
      return [
        store.contentTag(body, given),
        store.put('photos', 'slow', new Readable({ read: () => undefined }), given),
      ]
    })
    const ended = Promise.allSettled(waiting.flat())
    await store.put('photos', 'cat', new Uint8Array(5_000_000), { replicas: 1 })
    given.abort()
    await ended
    await store.close()
  })
})
