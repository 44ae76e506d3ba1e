/** The space check of `holdfast bench repair`, and how it derives results from an incident. */

import { expect } from 'chai'
import { addBenchRepair, outcomeOf, parseFill, showRepair } from '../../../src/main/drill/bench-repair-command.ts'
import type { Incident } from '../../../src/sdk/api/incident-types.ts'
import { runHoldfast } from '../../support/command-line.ts'

const GiB = 1024 ** 3

describe('bench repair', () => {
  it('is refused without space for the replicas and their repair', () => {
    expect(parseFill('1GiB', 8 * GiB, '/tmp')).to.equal(GiB)
    expect(() => parseFill('1GiB', 8 * GiB - 1, '/tmp'))
      .to.throw(/^--fill "1GiB" needs 8\.0 GiB and \/tmp has 8\.0 GiB free/)
      .with.property('code', 'NO_SPACE')
    expect(() => parseFill('none', 8 * GiB, '/tmp'))
      .to.throw(/too little/)
      .with.property('code', 'USAGE')
  })

  it('times each phase, and computes the rate from the copy phase only', () => {
    const times = { lastGoodMs: 1000, detectedMs: 1100, decidedMs: 2000, wholeMs: 4000, verifiedMs: 5500 }
    const incident = { ...times, subject: 's2', chunksRepaired: 50, bytesRepaired: 200e6 } as Incident
    const floor = { megabytesPerSecond: 200, cpuSecondsPerGigabyte: 1 }
    const outcome = outcomeOf(incident, floor)
    expect(outcome).to.deep.include({ detectionMs: 100, planningMs: 900, copyingMs: 2000, verifyingMs: 1500 })
    expect(outcome).to.deep.include({ node: 's2', megabytesPerSecond: 100, ofFloor: 0.5 })
    expect(showRepair(outcome, floor))
      .to.match(/^copying 50 chunks, 191 MiB +2\.00 +100 +0\.50$/m)
      .and.to.match(/^baseline: .* 200$/m)
  })

  it('accepts --no-baselines and its old name --no-floors', async () => {
    const connect = () => Promise.reject(new Error('there is no cluster in this test'))
    for (const flag of ['--no-baselines', '--no-floors']) {
      // The invalid --fill stops the command before it starts a cluster.
      const { err } = await runHoldfast(['bench', 'repair', flag, '--fill', 'none'], { connect }, addBenchRepair)
      expect(err, flag).to.include('too little')
    }
  })
})
