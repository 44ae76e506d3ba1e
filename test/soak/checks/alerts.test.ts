/** The soak's checks of alerts. */

import { expect } from 'chai'
import { falseAlarms, isFiring } from './alerts.ts'

describe('the alerts of a soak', () => {
  const entries = [{ code: 'DISK_FAILED', machine: 'a', sinceMs: 50 }]
  const firing = JSON.stringify({ firing: entries, resolved: [] })
  const resolved = JSON.stringify({ firing: [], resolved: entries })

  it('count only for their machine, and until they are resolved', () => {
    expect(isFiring([resolved, firing], 'DISK_FAILED', 'a')).to.equal(true)
    expect(isFiring([firing], 'DISK_FAILED', 'b')).to.equal(false)
    expect(isFiring([firing, resolved], 'DISK_FAILED', 'a')).to.equal(false)
  })

  it('are false if they begin outside a fault', () => {
    expect(falseAlarms([firing, resolved], [{ startMs: 40, endMs: 60 }])).to.eql([])
    expect(falseAlarms([firing, resolved], [{ startMs: 10, endMs: 40 }])).to.have.length(1)
  })
})
