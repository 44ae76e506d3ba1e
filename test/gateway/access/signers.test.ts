/** The gateway's cache of keys, against a guarded Meta service. */

import { expect } from 'chai'
import { Signers } from '../../../src/gateway/access/signers.ts'
import { type Actor, outcome, Team } from '../../meta/identity/kit.ts'

describe('gateway: signers', () => {
  let team: Team
  let admin: Actor
  let ann: Actor
  beforeEach(async () => {
    team = await Team.open()
    admin = team.admin
    ann = await team.user('ann', 'readwrite')
  })

  it('finds a cached temporary key only with its token, and until it expires (identity rule 6)', async () => {
    const signers = new Signers(team.gateway, team.clock)
    const [{ accessKeyId: id, sessionToken: token }, other] = [await ann.assumeRole(), await ann.assumeRole()]
    expect(await outcome(signers.find(id, token))).to.equal('ok')
    expect(await outcome(signers.find(id, undefined))).to.equal('InvalidAccessKeyId')
    expect(await outcome(signers.find(`${id} ${token}`, undefined))).to.equal('InvalidAccessKeyId')
    expect(await outcome(signers.find(id, other.sessionToken))).to.equal('InvalidToken')
    expect(await outcome(signers.find(id, 'A'.repeat(9_000)))).to.equal('InvalidToken')
    expect(await outcome(signers.find(ann.id, token))).to.equal('InvalidToken')
    team.clock.advance(3_600_000)
    expect(await outcome(signers.find(id, token))).to.equal('ExpiredToken')
  })

  for (const cause of ['the epoch changes', 'it is cut off']) {
    it(`looks thousands of keys up once, and again within a second when ${cause} (identity rule 4)`, async () => {
      await admin.grant('ann', 'read', 'photos')
      const key = await team.gateway.limitedKey(await ann.assumeRole())
      let epoch = Promise.resolve(key.epoch ?? '')
      let lookups = 0
      const limitedKey = async (): Promise<typeof key> => {
        lookups++
        return key
      }
      const signers = new Signers({ ...team.gateway, limitedKey, accessEpoch: () => epoch }, team.clock)
      const useAll = async (): Promise<number> => {
        lookups = 0
        team.clock.advance(500)
        for (let i = 0; i < 3_000; i++) await signers.find(`key${i}`, 'token')
        return lookups
      }
      expect(await useAll()).to.equal(3_000)
      for (let round = 0; round < 4; round++) expect(await useAll()).to.be.below(20)
      const [one, two] = [await signers.find('key1', 'token'), await signers.find('key2', 'token')]
      expect(one.policies.at(-1)).to.equal(two.policies.at(-1))
      epoch = cause === 'it is cut off' ? new Promise(() => undefined) : Promise.resolve('next')
      await useAll()
      expect(await useAll()).to.equal(3_000)
    })
  }
})
