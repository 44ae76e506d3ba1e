/** The filter in front of the stored commit outcomes: false positives are allowed, false negatives are not. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { outcomesMax } from '../../../src/core/meta/objects/outcomes.ts'
import { CommitIdFilter } from '../../../src/meta/state/commit-id-filter.ts'
import { turn } from '../../support/turns.ts'

/** Deterministic pseudo-random key number `n`. */
function keyOf(n: number): Uint8Array {
  const random = new Prng(n)
  const key = keys.outcome('0'.repeat(32))
  for (let i = 1; i < key.length; i++) key[i] = random.below(256)
  return key
}

function unexpected(error: unknown): never {
  throw error
}

async function* nothing(): AsyncGenerator<{ key: Uint8Array }> {
  yield* []
}

/** A filter over a store that holds keys `from` to `to`, and how often it was read. */
function over(from: number, to: number) {
  const store = { reads: 0, held: Promise.resolve() }
  const read = async function* (): AsyncGenerator<{ key: Uint8Array }> {
    store.reads++
    await store.held
    for (let n = from; n < to; n++) {
      if (n % 100 === 0) await turn()
      yield { key: keyOf(n) }
    }
  }
  return { store, known: new CommitIdFilter(read, false, unexpected) }
}

describe('commit-id filter', () => {
  it('has no false negatives and few false positives', () => {
    const known = new CommitIdFilter(nothing, true, unexpected)
    for (let n = 0; n < 20_000; n++) {
      expect(known.mayHold(keyOf(n))).to.equal(false)
      known.wrote(keyOf(n))
    }
    for (let n = 0; n < 20_000; n++) expect(known.mayHold(keyOf(n))).to.equal(true)
    let maybe = 0
    for (let n = 20_000; n < 40_000; n++) if (known.mayHold(keyOf(n))) maybe++
    expect(maybe).to.be.below(20)
  })

  it('rules nothing out until stored ids are loaded, which starts once it pays off', async () => {
    const { store, known } = over(0, 500)
    let go: (() => void) | undefined
    store.held = new Promise((resolve) => {
      go = resolve
    })
    for (let n = 0; n < 999; n++) expect(known.mayHold(keyOf(1000))).to.equal(true)
    expect(store.reads).to.equal(0)
    known.mayHold(keyOf(1000))
    known.wrote(keyOf(2000))
    for (let n = 0; n < 2000; n++) expect(known.mayHold(keyOf(1000))).to.equal(true)
    expect(store.reads).to.equal(1)
    go?.()
    while (known.mayHold(keyOf(1000))) await turn()
    for (let n = 0; n < 500; n++) expect(known.mayHold(keyOf(n))).to.equal(true)
    expect(known.mayHold(keyOf(2000))).to.equal(true)
    await known.stop()
  })

  it('keeps an id until enough newer ones have expired it from the state', async () => {
    const { known } = over(0, 100)
    for (let n = 0; n < 1000; n++) known.mayHold(keyOf(0))
    while (known.mayHold(keyOf(-1))) await turn()
    known.wrote(keyOf(100))
    // Only the number of later ids matters, and a repeated key sets no further bits.
    const filler = keyOf(101)
    for (let n = 0; n < outcomesMax - 1; n++) known.wrote(filler)
    for (let n = 0; n <= 100; n++) expect(known.mayHold(keyOf(n)), `key ${n}`).to.equal(true)
    for (let n = 0; n < 2 * outcomesMax; n++) known.wrote(filler)
    for (let n = 0; n <= 100; n++) expect(known.mayHold(keyOf(n)), `key ${n}`).to.equal(false)
  })

  it('stops loading on request', async () => {
    const { known } = over(0, Number.MAX_SAFE_INTEGER)
    for (let n = 0; n < 1000; n++) known.mayHold(keyOf(0))
    await turn()
    await known.stop()
    expect(known.mayHold(keyOf(-1))).to.equal(true)
  })
})
