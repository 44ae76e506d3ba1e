/** The simulation of two sites, and the oracle that judges it. */

import { expect } from 'chai'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import type { JobLag } from '../../src/model/replication/jobs.ts'
import { simulate } from '../../src/sim/cluster/cluster.ts'
import { judgeChange } from '../../src/sim/sites/oracle/changes.ts'
import { type Actor, type Attributes, Ledger, type Version } from '../../src/sim/sites/oracle/ledger.ts'
import { checkLag, hiddenWrites, overdueVersions, owedChanges } from '../../src/sim/sites/oracle/progress.ts'
import { drawSitesPlan, type SiteName, type SitePlan } from '../../src/sim/sites/plan.ts'
import { Seeded } from '../../src/sim/world/seed.ts'
import { turns } from '../../tools/turns.ts'

describe('sim: two sites', () => {
  it('is deterministic for a seed', async () => {
    const options = { turns, seed: 2, chaosMs: 2000, healMs: 120_000, sites: { crypto: nodeCrypto } }
    const result = await simulate(options)
    expect(result.sites?.copies).to.be.at.least(1)
    expect((await simulate(options)).hash).to.equal(result.hash)
  })
})

describe('sim: the oracle of two sites', () => {
  const key = 'r/one'
  const plain = { tags: {}, legalHold: false, retention: undefined, localRetention: undefined, isEncrypted: false }
  const first: Version = {
    ...plain,
    name: 'first',
    versionId: '1',
    revision: 1,
    modifiedMs: 500,
    size: 1,
    isMarker: false,
  }
  const second: Version = { ...first, name: 'second', versionId: '2' }
  const marker: Version = { ...first, name: 'marker', versionId: '3', isMarker: true }
  let nowMs: number
  let ledger: Ledger

  function change(site: SiteName, actor: Actor, ...versions: Version[]): void {
    nowMs++
    judgeChange(ledger, site, { key, actor, versions })
  }

  function update(site: SiteName, attributes: Partial<Attributes>): void {
    ledger.requests.add({ kind: 'update', site, key, sentMs: nowMs, target: '1', attributes })
    change(site, 'user', { ...first, ...attributes })
  }

  beforeEach(() => {
    const drawn = drawSitesPlan(new Seeded(1))
    const lifecycle = [{ id: 'old', enabled: true, filter: {}, expireDays: 5, noncurrentDays: 1 }]
    const site: SitePlan = { ...drawn.a, config: { versioning: 'Enabled', objectLock: {} }, lifecycle }
    nowMs = 500
    ledger = new Ledger(
      { ...drawn, rule: 'two-way', a: site, b: site },
      () => nowMs,
      () => undefined,
    )
    ledger.requests.add({ kind: 'put', site: 'a', key, sentMs: nowMs, target: 'first' })
    change('a', 'user', first)
  })

  it('rejects a removal that no user requested, and that of a locked version', () => {
    expect(() => change('a', 'user')).to.throw('no user asked')
    expect(() => change('a', 'replication')).to.throw('without a delete to copy')
    update('a', { retention: { mode: 'COMPLIANCE', untilMs: 9000 } })
    ledger.requests.add({ kind: 'remove', site: 'a', key, sentMs: nowMs, target: '1', bypassGovernance: true })
    expect(() => change('a', 'user')).to.throw('destroyed under COMPLIANCE')
  })

  it('permits an expiry only when it is due and copied, and then demands it', () => {
    nowMs = 5990
    expect(() => change('a', 'lifecycle', marker, first)).to.throw('before its rule was due')
    nowMs = 6000
    change('a', 'lifecycle', marker, first)
    nowMs = 9000
    expect(() => change('a', 'lifecycle', marker)).to.throw('owed to the copy')
    change('b', 'replication', first)
    expect(overdueVersions(ledger, nowMs)).to.have.length(2)
    change('a', 'lifecycle', marker)
  })

  it('counts a default retention from an earlier date only after a wrong clock, and within the limit', () => {
    const put = (lagMaxMs: number, lagMs: number, shortMs: number): void => {
      const config = { objectLock: { defaultRetention: { mode: 'GOVERNANCE', days: 1 } } } as const
      ledger = new Ledger({ ...ledger.plan, a: { ...ledger.plan.a, config } }, ledger.nowMs, ledger.count)
      ledger.dateLagMaxMs.a = lagMaxMs
      ledger.requests.add({ kind: 'put', site: 'a', key, sentMs: nowMs, target: 'first' })
      const retention = { mode: 'GOVERNANCE', untilMs: nowMs + 86_400_000 - shortMs } as const
      change('a', 'user', { ...first, modifiedMs: nowMs - lagMs, retention })
    }
    put(100, 3, 3)
    expect(() => put(0, 3, 3)).to.throw("the bucket's default")
    expect(() => put(100, 3, 4)).to.throw("the bucket's default")
    expect(() => put(100, 101, 101)).to.throw("the bucket's default")
  })

  it('finds an expiry that hides a newer write', () => {
    nowMs = 6000
    ledger.requests.add({ kind: 'put', site: 'b', key, sentMs: nowMs, target: 'second' })
    change('b', 'user', second)
    change('a', 'lifecycle', marker, first)
    expect(hiddenWrites(ledger)).to.deep.equal([])
    change('b', 'replication', marker, second)
    expect(hiddenWrites(ledger)).to.deep.equal(['an expiry hides the newer second of r/one at site b'])
  })

  it('lets replication lift a hold only for a user who knew of it', () => {
    change('b', 'replication', first)
    update('a', { legalHold: true })
    update('b', { legalHold: true })
    update('b', { legalHold: false })
    expect(() => change('a', 'replication', first)).to.throw('no user lifted')
    change('b', 'replication', { ...first, legalHold: true })
    update('b', { legalHold: false })
    change('a', 'replication', first)
  })

  it('finds tags that a merge has lost at both sites', () => {
    change('b', 'replication', first)
    update('a', { tags: { id: '1' } })
    change('a', 'replication', first)
    expect(owedChanges(ledger)[0]).to.include('instead of tags {"id":"1"}')
  })

  it('accepts lag 0 only when nothing is owed', () => {
    const lag = { state: 'following', lagSeconds: 0, lagObjects: 0, parked: 0 } as JobLag
    const owed = owedChanges(ledger)
    expect(() => checkLag(ledger, owed, lag)).to.throw('is not copied')
    change('b', 'replication', first)
    checkLag(ledger, owed, lag)
  })
})
