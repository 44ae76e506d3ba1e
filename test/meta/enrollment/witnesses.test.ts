/** The leader's notice about a distant witness. */

import { expect } from 'chai'
import type { MachineRecord } from '../../../src/core/meta/machines/schema.ts'
import { WitnessReports } from '../../../src/meta/enrollment/witnesses.ts'

function withWitness() {
  const machines = ['a', 'b', 'w'].map((name) => ({
    name,
    role: name === 'w' ? 'witness' : 'server',
    member: { id: name },
    storageIds: [],
  })) as unknown as MachineRecord[]
  const reports = new WitnessReports({ machines: () => machines, node: () => undefined })
  reports.heard('w', '')
  const after = (id: string, ...roundTripsMs: number[]): string => {
    for (const roundTripMs of roundTripsMs) {
      reports.answered(id, roundTripMs)
      reports.heard('w', '')
    }
    return reports
      .notices()
      .map(({ code, summary }) => `${code}: ${summary}`)
      .join()
  }
  return { machines, after }
}

describe('WITNESS_SLOW', () => {
  it('needs three round trips in a row above 50 ms, and ends with a fast one', () => {
    const { after } = withWitness()
    expect(after('w', 900, 80)).to.equal('')
    expect(after('w', 95)).to.match(/^WITNESS_SLOW: a round trip to witness w takes 80 ms/)
    expect(after('w', 50)).to.equal('')
    expect(after('w', 900, 900)).to.equal('')
  })

  it('ignores the round trips to a server', () => {
    expect(withWitness().after('b', 80, 80, 80)).to.equal('')
  })

  it('ends when the witness has become a spare', () => {
    const { machines, after } = withWitness()
    expect(after('w', 80, 80, 80)).to.contain('WITNESS_SLOW')
    machines[2] = { ...machines[2]!, member: undefined }
    expect(after('w')).not.to.contain('WITNESS_SLOW')
  })
})
