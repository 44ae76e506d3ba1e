/** More unavailable chunks than the leader can track. */

import { expect } from 'chai'
import { LostChunks } from '../../../../src/meta/control/repair/lost-chunks.ts'

describe('controllers: lost chunks', () => {
  it('rescans for untracked chunks once half of the tracked ones are back', () => {
    let looks = 0
    const lost = new LostChunks(() => looks++, 10)
    for (let chunk = 1; chunk <= 10; chunk++) expect(lost.add(chunk)).to.equal(true)
    expect(lost.add(10)).to.equal(false)
    expect(lost.isFull).to.equal(true)
    expect(lost.add(11)).to.equal(false)
    for (let chunk = 1; chunk <= 4; chunk++) lost.delete(chunk)
    expect(looks).to.equal(0)
    lost.delete(5)
    expect(looks).to.equal(1)
    for (let chunk = 6; chunk <= 11; chunk++) lost.delete(chunk)
    expect([looks, lost.size]).to.deep.equal([1, 0])
  })

  it('does not rescan when all were tracked', () => {
    const lost = new LostChunks(() => expect.fail('nothing was left out'), 10)
    for (let chunk = 1; chunk <= 10; chunk++) lost.add(chunk)
    for (let chunk = 1; chunk <= 10; chunk++) lost.delete(chunk)
  })
})
