/** Whole-cluster simulations with block volumes, and the model that they are checked against. */

import { expect } from 'chai'
import { volumeBytes, VolumeLedger } from '../../src/sim/check/volume-ledger.ts'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: volumes', () => {
  const options = { turns, chaosMs: 3000, healMs: 120_000, volumes: true }

  it('keeps every flushed write through faults, crashes of the client and takeovers', async () => {
    let recoveries = 0
    for (let seed = 1; seed <= 8 && recoveries < 2; seed++) {
      recoveries += (await simulate({ ...options, seed })).volumeRecoveries
    }
    // Runs in which no client ends with unflushed writes prove little.
    expect(recoveries).to.be.at.least(2)
  })

  it('keeps every answered write of a session through resumes, migrations, replacements and restores', async () => {
    const missing = new Set(['replays', 'replacements', 'migrations', 'restores'])
    for (let seed = 11; seed <= 20 && missing.size > 0; seed++) {
      const { sessions = {} } = await simulate({ ...options, seed, chaosMs: 8000, faults: ['crash-client'] })
      for (const [kind, count] of Object.entries(sessions)) if (count !== 0) missing.delete(kind)
    }
    expect([...missing]).to.deep.equal([])
  })

  it('keeps every flushed write and trim on full disks, and every accepted one in a planned restart', async () => {
    await simulate({ ...options, seed: 3, faults: ['fill-storage'] })
  })

  it('has a model that lets only an unflushed trim take effect in part', () => {
    const ledger = new VolumeLedger('b1')
    const written = ledger.begin(0, new Uint8Array([1, 1, 1]))
    const trimmed = ledger.begin(1, new Uint8Array(2))
    ledger.check('read', 0, new Uint8Array([1, 0, 1]), written)
    expect(() => ledger.check('read', 0, new Uint8Array([0, 0, 1]), written)).to.throw('never had')
    expect(() => ledger.check('read', 0, new Uint8Array([1, 0, 1]), trimmed)).to.throw('never had')
  })

  it('is deterministic for a seed', async () => {
    const short = { ...options, seed: 2, chaosMs: 1000 }
    expect((await simulate(short)).hash).to.equal((await simulate(short)).hash)
  })

  it('has a model that accepts the loss of unflushed writes only, and only once', () => {
    const holding = (byte: number): Uint8Array => new Uint8Array(volumeBytes).fill(byte, 600, 700)
    const ledger = new VolumeLedger('b1')
    ledger.noteFlushed(ledger.begin(600, new Uint8Array(100).fill(1)))
    const second = ledger.begin(600, new Uint8Array(100).fill(2))
    expect(() => ledger.check('read', 0, holding(1), second)).to.throw('sector 1 holds its content after write 1')
    expect(() => ledger.recover(holding(0))).to.throw('write 1 is due')
    expect(() => ledger.recover(holding(1).fill(2, 600, 650))).to.throw('bytes that it never had')
    ledger.recover(holding(1))
    expect(() => ledger.recover(holding(2))).to.throw('write 3 is due')
  })
})
