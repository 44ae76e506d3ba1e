/** Which reports of other gateways a gateway still receives, when their probe rounds differ in length. */

import { expect } from 'chai'
import { GatewayReports } from '../../../../src/meta/control/gateways/reports.ts'

const well = { hasLeader: true, replicas: 3, missed: 0 }

describe('the reports that gateways exchange', () => {
  /** Whether the reader learns at its last time that the other gateway has a leader. */
  function isToldOfLeader(otherMs: number[], readerMs: number[]): boolean | undefined {
    const reports = new GatewayReports()
    const calls = [
      ...otherMs.map((atMs) => ['other', atMs] as const),
      ...readerMs.map((atMs) => ['reader', atMs] as const),
    ]
    const replies = calls.sort((a, b) => a[1] - b[1]).map(([gateway, atMs]) => reports.exchange(gateway, well, atMs))
    return replies.at(-1)!.others[0]?.hasLeader
  }

  it('last for 0.5 s between gateways with equal rounds, also long ones', () => {
    expect(isToldOfLeader([0, 300, 600], [490, 790, 1090])).to.equal(true)
    expect(isToldOfLeader([0, 900, 1800], [490, 1390, 2290])).to.equal(true)
    expect(isToldOfLeader([0, 300, 600], [510, 810, 1110])).to.equal(undefined)
  })

  it('expire earlier by as much as the other round is longer', () => {
    expect(isToldOfLeader([0, 600, 1200], [790, 1090, 1390])).to.equal(true)
    expect(isToldOfLeader([0, 600, 1200], [810, 1110, 1410])).to.equal(false)
  })

  it('are outdated after they have waited for a stalled meta node, until the next one', () => {
    expect(isToldOfLeader([0, 300, 1500, 1501], [10, 310, 1502])).to.equal(false)
    expect(isToldOfLeader([0, 300, 1500, 1501], [10, 310, 1502, 1503])).to.equal(false)
    expect(isToldOfLeader([0, 300, 1500, 1501, 1800], [10, 310, 1502, 1810])).to.equal(true)
  })

  it('become current again after a pause if they always arrive close together', () => {
    const frequent = Array.from({ length: 20 }, (_, at) => 1500 + 100 * at)
    expect(isToldOfLeader([0, ...frequent], [2810, 3110, 3410])).to.equal(true)
  })
})
