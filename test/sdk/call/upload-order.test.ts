/** The order of one client's uploads when the cluster has room for few of them. */

import { expect } from 'chai'
import { UploadOrder } from '../../../src/sdk/body/upload-order.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

const MiB = 2 ** 20

/** The uploads that may send a chunk within 8 s, while none makes progress. */
async function admitted(sizes: readonly number[]): Promise<number[]> {
  const clock = new ManualClock()
  const order = new UploadOrder(clock)
  order.report(MiB)
  const stop = new AbortController()
  const uploads = sizes.map((size) => ({ leftBytes: size * MiB, readingMs: undefined }))
  // The first chunks make all uploads known to the order.
  const first = uploads.map((upload) => order.admit(upload, stop.signal))
  const found: number[] = []
  const next = uploads.map((upload, at) => order.admit(upload, stop.signal).then(() => found.push(at)))
  for (let step = 0; step < 80; step++) {
    clock.advance(100)
    await turn()
  }
  stop.abort()
  await Promise.allSettled([...first, ...next])
  return found.sort((a, b) => a - b)
}

describe('the order of uploads', () => {
  it('starts no other upload while the first waits for space', async () => {
    expect(await admitted([16, 16, 16, 16])).to.deep.equal([0])
  })

  it('lets the oldest upload advance beside a smaller one', async () => {
    expect(await admitted([64, 64, 16, 16])).to.deep.equal([0, 2])
  })
})
