/** Lookups that go together: each gets its own answer. */

import { expect } from 'chai'
import { type KeyReader, Lookups } from '../../../src/drivers/leveldb/lookups.ts'
import { turn } from '../../support/turns.ts'

const keyOf = (value: number): Uint8Array => Uint8Array.of(value)

/** A store in which every odd key is there; key 13 is damaged. Jobs wait until they are let go on. */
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
  it('go together when they come together, and each gets what it asked for', async () => {
    const store = new HeldStore()
    const lookups = new Lookups(store)
    const found = await Promise.all([1, 2, 3].map((key) => lookups.get(keyOf(key))))
    expect(found.map((value) => value?.[0])).to.deep.equal([101, undefined, 103])
    expect(store.jobs).to.deep.equal([[1, 2, 3]])
  })

  it('do not fail of the damage that another one meets', async () => {
    const lookups = new Lookups(new HeldStore())
    const found = await Promise.allSettled([1, 13, 3].map((key) => lookups.get(keyOf(key))))
    expect(found.map(({ status }) => status)).to.deep.equal(['fulfilled', 'rejected', 'fulfilled'])
  })

  it('are made by few jobs at once; those that come meanwhile wait, and go together then', async () => {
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
