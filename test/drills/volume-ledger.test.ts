/** The checker of the drill kill-volume-gateway: what a sector may hold before and after a crash. */

import { expect } from 'chai'
import { Ledger, sectorBytes } from '../../src/drills/volume/ledger.ts'

const zeros = new Uint8Array(sectorBytes)

function written(ledger: Ledger, first = 7, count = 1): Uint8Array {
  const write = ledger.write(first, count)
  write.acknowledged()
  return write.bytes
}

/** Sector 7 gets two flushed writes, an acknowledged one and one without a reply. Then the gateway dies. */
function afterCrash(): { ledger: Ledger } & Record<'stale' | 'flushed' | 'unflushed' | 'pending', Uint8Array> {
  const ledger = new Ledger()
  const [stale, flushed] = [written(ledger), written(ledger)]
  ledger.flush().acknowledged()
  const [unflushed, pending] = [written(ledger), ledger.write(7, 1).bytes]
  expect(ledger.crashed()).to.equal(1)
  return { ledger, stale, flushed, unflushed, pending }
}

describe('drills: the sectors of kill-volume-gateway', () => {
  for (const name of ['flushed', 'unflushed', 'pending'] as const) {
    it(`may hold the ${name} write after a crash, also after a flush of the next gateway`, () => {
      const { ledger, ...writes } = afterCrash()
      ledger.flush().acknowledged()
      ledger.check(7, writes[name])
      ledger.check(7, writes[name])
      expect(ledger.lost).to.deep.equal([])
    })
  }

  it('reports a lost, a stale and a torn sector', () => {
    const { stale, flushed, unflushed } = afterCrash()
    const torn = Uint8Array.of(...unflushed.subarray(0, 256), ...flushed.subarray(256))
    const findings = [zeros, stale, torn].flatMap((bytes) => {
      const { ledger } = afterCrash()
      ledger.check(7, bytes)
      return ledger.lost
    })
    expect(findings).to.deep.equal([
      'sector 7 holds zeros instead of write 2 or a later write',
      'sector 7 holds write 1 instead of write 2 or a later write',
      'sector 7 holds damaged or misplaced data instead of write 2 or a later write',
    ])
  })

  it('reports a write that returns after it was found to be gone', () => {
    const { ledger, flushed, unflushed } = afterCrash()
    ledger.check(7, flushed)
    ledger.check(7, unflushed)
    expect(ledger.lost).to.deep.equal(['sector 7 holds write 3 instead of write 2'])
  })

  it('requires the last write without a crash, and each sector at its address', () => {
    const ledger = new Ledger()
    const old = written(ledger, 7, 2)
    written(ledger, 8)
    ledger.check(7, old)
    ledger.check(9, old.subarray(sectorBytes))
    expect(ledger.lost).to.deep.equal([
      'sector 8 holds write 1 instead of write 2',
      'sector 9 holds damaged or misplaced data instead of zeros',
    ])
  })

  it('counts as flushed only what was acknowledged before a successful flush was sent', () => {
    const ledger = new Ledger()
    written(ledger, 0)
    const late = ledger.write(1, 1)
    const flush = ledger.flush()
    late.acknowledged()
    flush.acknowledged()
    ledger.flush()
    ledger.crashed()
    ledger.check(0, new Uint8Array(2 * sectorBytes))
    expect(ledger.lost).to.deep.equal(['sector 0 holds zeros instead of write 1'])
  })
})
