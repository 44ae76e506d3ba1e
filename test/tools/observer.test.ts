/** The observer's spans must contain the true time, or a busy machine fails the drills' tests. */

import { expect } from 'chai'
import type { ClusterStatus } from '../../src/sdk/api/admin-types.ts'
import { firstSpan, type Look, lastSpan } from '../support/clients/observer.ts'

/** One poll a second, which takes half a second. `undefined` is a timeout. */
function polls(...verdicts: (string | undefined)[]): Look[] {
  return verdicts.map((verdict, at) => ({
    fromMs: 1000 * at,
    toMs: 1000 * at + 500,
    status: verdict === undefined ? undefined : ({ verdict } as ClusterStatus),
  }))
}

const isDegraded = (status?: ClusterStatus): boolean => status?.verdict === 'degraded'

describe("spans of the drills' observer", () => {
  it('start at the last answer before the change, because it may have come during a timeout', () => {
    const looks = polls('healthy', 'healthy', undefined, undefined, 'degraded')
    expect(firstSpan(looks, 0, isDegraded)).to.deep.equal({ fromMs: 1000, toMs: 4500 })
    expect(firstSpan(looks, 1200, isDegraded)).to.deep.equal({ fromMs: 1200, toMs: 4500 })
  })

  it('end at the first answer after the change', () => {
    const looks = polls('degraded', 'degraded', undefined, undefined, 'healthy', 'healthy')
    expect(lastSpan(looks, isDegraded)).to.deep.equal({ fromMs: 1000, toMs: 4500 })
    expect(() => lastSpan(looks.slice(0, 4), isDegraded)).to.throw(/not its end/)
  })
})
