/** The oracle of runs under space pressure. tools/suite/parts.ts runs their seeds. */

import { expect } from 'chai'
import { Claims, type Life } from '../../src/sim/space/claims.ts'

/** Chunks 1 to 4 are the versions of one key. Chunk 1 is in the backup, 3 is being read, and 4 is live. */
function history(atMs: number, graceMs?: number): Claims {
  let nowMs = 0
  const claims = new Claims(
    graceMs,
    () => nowMs,
    () => true,
  )
  for (const index of [1, 2, 3, 4]) {
    const life: Life = { name: 'key', chunks: [index], index, wasOpened: index === 3, isBeingRead: index === 3 }
    claims.written(life, 0)
  }
  nowMs = atMs
  return Object.assign(claims, { backupIndex: 1, quietSinceMs: 0, pressureMs: atMs })
}

describe('sim: the oracle of claims', () => {
  it('never lets live data, held deletes, a set grace period or the floor yield', () => {
    expect(() => history(60_000).reclaimed([4])).to.throw('while it was live')
    expect(() => Object.assign(history(60_000), { areDeletesHeld: true }).reclaimed([2])).to.throw('were held')
    expect(() => history(60_000, 61_000).reclaimed([2])).to.throw('at least 61000 ms')
    expect(() => history(500).reclaimed([2])).to.throw('after 500 ms')
  })

  it('lets no claim yield without pressure', () => {
    for (const id of [1, 2, 3]) {
      expect(() => Object.assign(history(60_000), { pressureMs: 0 }).reclaimed([id])).to.throw('without pressure')
    }
  })

  it('lets the grace period yield first, then the backup, then a download', () => {
    expect(() => history(60_000).reclaimed([1])).to.throw('from the newest backup before version 2')
    expect(() => history(60_000).reclaimed([2, 3])).to.throw('from a download before version 1')
    const claims = history(60_000)
    for (const id of [2, 1, 3]) claims.reclaimed([id])
    expect(claims.counts['chunks reclaimed']).to.equal(3)
  })

  it('rejects a backup that is reported as kept after one of its chunks was reclaimed', () => {
    const claims = history(60_000)
    claims.reclaimed([2])
    claims.backupCheck()(1)
    claims.reclaimed([1])
    expect(() => claims.backupCheck()(1)).to.throw('reported as kept without chunk 1')
  })
})
