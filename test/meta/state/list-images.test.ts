/**
 * How long a state image is kept for the next page of a list. An image that stayed open forever would fill the disk.
 */

import { expect } from 'chai'
import { ListImages } from '../../../src/meta/state/list-images.ts'
import type { MetaSnapshot } from '../../../src/meta/state/queries.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

describe('images for paged lists', () => {
  let clock: ManualClock
  let images: ListImages
  let index: number
  let open: number[]
  let generation: number

  beforeEach(() => {
    clock = new ManualClock()
    index = 0
    generation = 0
    open = []
    images = new ListImages(() => {
      const at = ++index
      open.push(at)
      const close = (): Promise<void> => Promise.resolve(void open.splice(open.indexOf(at), 1))
      return Promise.resolve({
        applied: () => Promise.resolve({ index: at }),
        generation,
        close,
      } as unknown as MetaSnapshot)
    }, clock)
  })

  it('are closed with the page when it was the only one', async () => {
    const image = await images.newest()
    expect(open).to.deep.equal([1])
    image.done(false)
    expect(open).to.deep.equal([])
    expect(images.kept(1)).to.equal(undefined)
  })

  it('are kept for the four generations that were read last', async () => {
    for (generation of [0, 1, 1, 2, 3, 4]) {
      images.kept(1)?.done(true)
      ;(await images.newest()).done(true)
    }
    expect(open).to.deep.equal([1, 4, 5, 6])
  })

  it('are kept for a minute after the last page, and at most ten after the first', async () => {
    const first = await images.newest()
    first.done(true)
    for (let minutes = 0.9; minutes < 10; minutes += 0.9) {
      clock.advance(54_000)
      const next = images.kept(1)
      expect(next?.queries, `after ${minutes} minutes`).to.equal(first.queries)
      next?.done(true)
    }
    clock.advance(54_000)
    expect(images.kept(1)).to.equal(undefined)
    const second = await images.newest()
    second.done(true)
    clock.advance(60_000)
    expect(images.kept(2)).to.equal(undefined)
    expect(open).to.deep.equal([])
  })

  it('are shared by all lists that began at their index, and kept for the full lifetime of the last one', async () => {
    const begin = async (): Promise<void> => {
      index = 0
      generation = 0
      ;(await images.newest()).done(true)
    }
    for (let minutes = 0; minutes < 9.9; minutes += 0.9) {
      await begin()
      clock.advance(54_000)
    }
    await begin()
    expect(open).to.deep.equal([1])
    for (let minutes = 0.9; minutes < 10; minutes += 0.9) {
      clock.advance(54_000)
      const next = images.kept(1)
      expect(next, `after ${minutes} minutes`).not.to.equal(undefined)
      next?.done(true)
    }
    clock.advance(54_000)
    expect(images.kept(1)).to.equal(undefined)
    expect(open).to.deep.equal([])
  })

  it('are not closed during a read', async () => {
    const first = await images.newest()
    first.done(true)
    const next = images.kept(1)
    clock.advance(600_000)
    expect(open).to.deep.equal([1])
    next?.done(true)
    expect(open).to.deep.equal([])
    expect(images.kept(1)).to.equal(undefined)
  })

  it('are limited to a thousand, and the least recently used is evicted', async () => {
    for (let i = 0; i < 1024; i++) (await images.newest()).done(true)
    images.kept(1)?.done(true)
    ;(await images.newest()).done(true)
    expect(open).to.have.length(1024)
    expect(images.kept(2)).to.equal(undefined)
    expect(images.kept(1)).not.to.equal(undefined)
  })

  it('are closed with the store', async () => {
    for (let i = 0; i < 3; i++) (await images.newest()).done(true)
    const read = await images.newest()
    images.clear()
    read.done(true)
    expect(open).to.deep.equal([])
    expect(images.kept(4)).to.equal(undefined)
  })
})
