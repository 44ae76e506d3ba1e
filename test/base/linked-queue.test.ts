/** LinkedQueue: order, and removal from any position. */

import { expect } from 'chai'
import { LinkedQueue } from '../../src/base/linked-queue.ts'

describe('LinkedQueue', () => {
  it('is first in, first out, and removes an entry from any position once', () => {
    const line = new LinkedQueue<number>()
    const places = [1, 2, 3, 4, 5].map((item) => line.push(item))
    const leave = (at: number): boolean => line.remove(places[at] as (typeof places)[number])
    expect(leave(2)).to.equal(true)
    expect(leave(2)).to.equal(false)
    expect(leave(4)).to.equal(true)
    expect(line.shift()).to.equal(1)
    expect(leave(0)).to.equal(false)
    line.push(6)
    expect(line.peek()).to.equal(2)
    expect(line.length).to.equal(3)
    expect([line.shift(), line.shift(), line.shift(), line.shift()]).to.deep.equal([2, 4, 6, undefined])
    expect(line.length).to.equal(0)
  })
})
