/** Batched lookups: each caller gets its own result. */

import { expect } from 'chai'
import { type KeyReader, Lookups } from '../../../../src/drivers/leveldb/reads/lookups.ts'
import { turn } from '../../../support/turns.ts'

const keyOf = (value: number): Uint8Array => Uint8Array.of(value)

/** A store that has every odd key. Key 13 is damaged. Jobs block until the test releases them. */
class HeldStore implements KeyReader {
  readonly jobs: number[][] = []
  held = false
  #go: (() => void)[] = []

  release(): void {
    this.held = false
    for (const go of this.#go.splice(0)) go()
  }

  async getMany(keys: Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const numbers = keys.map((key) => key[0] ?? 0)
    this.jobs.push(numbers)
    if (this.held) await new Promise<void>((go) => this.#go.push(go))
    if (numbers.includes(13)) throw new Error('Corruption: bad block')
    return numbers.map((number) => (number % 2 === 1 ? keyOf(number + 100) : undefined))
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return (await this.getMany([key]))[0]
  }
}

describe('lookups in LevelDB', () => {
  it('are batched when they arrive together, and each gets its own result', async () => {
    const store = new HeldStore()
    const lookups = new Lookups(store)
    const found = await Promise.all([1, 2, 3].map((key) => lookups.get(keyOf(key))))
    expect(found.map((value) => value?.[0])).to.deep.equal([101, undefined, 103])
    expect(store.jobs).to.deep.equal([[1, 2, 3]])
  })

  it('do not fail because another lookup hits corruption', async () => {
    const lookups = new Lookups(new HeldStore())
    const found = await Promise.allSettled([1, 13, 3].map((key) => lookups.get(keyOf(key))))
    expect(found.map(({ status }) => status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled'])
  })

  it('run in a limited number of jobs; later ones wait and are then batched', async () => {
    const store = new HeldStore()
    store.held = true
    const lookups = new Lookups(store)
    const all: Promise<Uint8Array | undefined>[] = []
    for (let key = 0; key < 40; key += 2) {
      all.push(lookups.get(keyOf(key)))
      await turn()
    }
    expect(store.jobs.map((keys) => keys.length)).to.deep.equal(Array.from({ length: 8 }, () => 1))
    store.release()
    await Promise.all(all)
    expect(store.jobs.length).to.be.lessThan(12)
  })
})
