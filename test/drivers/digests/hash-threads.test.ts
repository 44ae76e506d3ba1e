/** Threads compute the same hashes as the main thread, within fixed memory. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import { HashThreads } from '../../../src/drivers/digests/hash-threads.ts'
import type { BackgroundHash } from '../../../src/ports/compute/digests.ts'
import { content } from '../../support/disk/world.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { codeOf } from '../../support/outcomes.ts'
import { turn } from '../../support/turns.ts'

const algorithms = ['MD5', 'SHA256'] as const

describe('hash threads', () => {
  const clock = new ManualClock()
  let threads: HashThreads
  beforeEach(() => (threads = new HashThreads(clock, 2)))
  afterEach(() => threads.close())

  async function begin(): Promise<BackgroundHash> {
    for (; ; await turn()) {
      const hash = threads.begin(algorithms)
      if (hash !== undefined) return hash
    }
  }

  it('hash concurrent bodies in pieces of any size, also after an abandoned one', async () => {
    const abandoned = await begin()
    await abandoned.update(content(1, 700_000))
    await abandoned.close()
    const check = async (size: number, step: number): Promise<void> => {
      const bytes = content(size, size)
      const hash = await begin()
      for (let at = 0; at < size; at += step) await hash.update(bytes.subarray(at, at + step))
      expect(await hash.digests()).to.deep.equal(algorithms.map((name) => createHash(name).update(bytes).digest('hex')))
      await hash.close()
    }
    await Promise.all([check(3_000_001, 65_521), check(2 ** 21, 2 ** 21), check(5, 1), check(0, 1)])
  })

  it('take a limited number of bodies, and end only when they have none', async () => {
    const open = await Promise.all(Array.from({ length: 16 }, begin))
    expect(threads.begin(algorithms)).to.equal(undefined)
    clock.advance(60_000)
    for (const hash of open) {
      await hash.digests()
      await hash.close()
    }
    clock.advance(60_000)
    expect(threads.begin(algorithms), 'a new thread has to start').to.equal(undefined)
    await begin()
  })

  it('fail a body whose thread has ended', async () => {
    const hash = await begin()
    await threads.close()
    expect(await codeOf(hash.digests())).to.equal('INTERNAL')
    await hash.close()
  })
})
