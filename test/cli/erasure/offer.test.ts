/** What `doctor` offers. */

import { expect } from 'chai'
import { savingOffer, speedOffer } from '../../../src/cli/erasure/offer.ts'

const erasure = {
  scheme: '4+2',
  bytes: 2,
  buckets: ['coded'],
  needsUpgrade: false,
  survivesMachines: 1,
  replicasSurviveMachines: 2,
}
const usable = { replicas: 3, bytes: 1, erasure }
const buckets = Object.entries({ coded: 900, empty: 0, logs: 20, photos: 80 }).map(([name, bytes]) => ({ name, bytes }))

describe('the offer of erasure coding', () => {
  it('names the largest buckets without a policy, and the price', () => {
    const offer = savingOffer(usable, buckets)
    expect(offer).to.deep.include({
      savedBytesMax: 150,
      commands: ['holdfast erasure set photos 4+2', 'holdfast erasure set logs 4+2'],
    })
    expect(offer?.price[0]).to.match(/1 machine or 2 disks; replicas .* 2 machines/)
  })

  it('begins with the upgrade if the scheme needs it', () => {
    const offer = savingOffer({ ...usable, erasure: { ...erasure, buckets: [], needsUpgrade: true } }, [])
    expect(offer?.commands).to.eql(['holdfast upgrade', 'holdfast erasure set BUCKET 4+2'])
  })

  it('names no faster setting where puts could not be coded', () => {
    const policy = { bucket: 'photos', scheme: '4+2', afterMs: 1, blocked: '', codedBytes: 0 }
    expect(speedOffer([policy], 7)?.commands).to.eql(['holdfast erasure set photos 4+2 --after 0s'])
    expect(speedOffer([policy], 6)).to.equal(undefined)
    for (const other of [{ bucket: '.volumes' }, { afterMs: 0 }, { afterMs: null }, { blocked: 'too few disks' }])
      expect(speedOffer([{ ...policy, ...other }], 7)).to.equal(undefined)
  })

  it('is not made if no scheme fits, or if all data has a policy', () => {
    expect([savingOffer({ replicas: 3, bytes: 1 }, buckets), savingOffer(usable, buckets.slice(0, 2))]).to.eql([
      undefined,
      undefined,
    ])
  })
})
