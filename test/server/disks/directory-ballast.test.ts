/** The size of the data directory's ballast. */

import { expect } from 'chai'
import { ballastBytes } from '../../../src/server/disks/directory-ballast.ts'

const MiB = 1024 * 1024

describe('the ballast of the data directory', () => {
  const sizeFor = (held: number, free: number, log = 0, isMetaRunning = true): number =>
    ballastBytes({ heldBytes: held * MiB, freeBytes: free * MiB, logBytes: log * MiB, isMetaRunning }) / MiB

  it('follows the log of the state, and never takes the reserve', () => {
    expect([sizeFor(0, 1000), sizeFor(32, 1000, 20), sizeFor(32, 1000, 500), sizeFor(128, 1000)]).to.eql([
      32, 128, 256, 128,
    ])
    expect(sizeFor(0, 300)).to.equal(0)
  })

  it('is released in halves, and keeps a quarter for the next start', () => {
    expect([sizeFor(32, 20), sizeFor(32, 0), sizeFor(16, 0), sizeFor(8, 0)]).to.eql([32, 16, 8, 8])
    expect([sizeFor(8, 0, 0, false), sizeFor(8, 8, 0, false)]).to.eql([4, 8])
  })
})
