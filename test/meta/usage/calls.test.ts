/** The usage of native calls, and who may see it. */

import { expect } from 'chai'
import { samplesOf, UsageSamples } from '../../../src/meta/usage/samples.ts'
import { noName, noTraffic, usageLimits } from '../../../src/model/usage/traffic.ts'
import { type Client, GuardKit, putOf } from '../access/kit.ts'

type Kind = 'bucketUsage' | 'userUsage'

async function namesOf(client: Client, kind: Kind): Promise<string[]> {
  return (await client.call(kind, {})).entries.map(({ name }) => name)
}

describe('the usage calls', () => {
  let kit: GuardKit
  let admin: Client
  let alice: Client

  beforeEach(async () => {
    kit = await GuardKit.open()
    admin = await kit.user('admin', 'admin')
    alice = await kit.user('alice', 'write photos')
    await alice.put('photos', 'before-the-upgrade')
    expect((await admin.refused('userUsage', {})).message).to.include('holdfast upgrade')
    await kit.meta.log.command({ kind: 'raiseVersion', version: 4 })
  })

  async function usageOf(kind: Kind, name: string): Promise<object> {
    const { objects, bytes, traffic } = (await admin.call(kind, {})).entries.find((one) => one.name === name)!
    const { requests, receivedBytes, sentBytes } = traffic ?? noTraffic
    return { objects, bytes, requests, receivedBytes, sentBytes }
  }

  it('count a version for its writer, whatever that claims', async () => {
    const lease = await alice.lease()
    const claimed = { put: { ...putOf('photos', 'a', lease).put, attributes: { writer: 1 } } }
    await alice.commit(lease, claimed, putOf('photos', 'b', lease + 1))
    await alice.call('openObject', { bucket: 'photos', key: 'a' }, { isGateway: true })
    await alice.refused('openObject', { bucket: 'photos', key: 'missing' })
    expect(await usageOf('userUsage', 'alice')).to.include({ objects: 2, bytes: 20, requests: 4, receivedBytes: 20 })
    await admin.put('photos', 'a')
    expect(await usageOf('userUsage', 'alice')).to.include({ objects: 1, bytes: 10 })
    expect(await usageOf('userUsage', noName)).to.include({ objects: 1, bytes: 10, requests: 0 })
    await admin.call('deleteUser', { name: 'alice' })
    expect(await usageOf('userUsage', noName)).to.include({ objects: 2, bytes: 20, requests: 4 })
    expect(await usageOf('bucketUsage', 'photos')).to.include({ objects: 3, bytes: 30, requests: 5 })
  })

  it('count a version once when its writer replaces it', async () => {
    for (let round = 0; round < 3; round++) await alice.put('photos', 'a')
    expect(await usageOf('userUsage', 'alice')).to.include({ objects: 1, bytes: 10 })
    const empty = { put: { ...putOf('photos', 'a', 0).put, size: 0, chunks: [] } }
    await alice.commit(await alice.lease(), empty)
    expect(await usageOf('userUsage', 'alice')).to.include({ objects: 1, bytes: 0 })
  })

  it('take downloads only for buckets in which the client has a right', async () => {
    await alice.call('reportDownloads', {
      buckets: ['photos', 'secrets', 'made-up'].map((name) => ({ name, bytes: 7 })),
    })
    const huge = await alice.refused('reportDownloads', { buckets: [{ name: 'photos', bytes: 2 ** 41 }] })
    expect(huge.code).to.equal('INVALID_ARGUMENT')
    expect(await usageOf('bucketUsage', 'photos')).to.include({ sentBytes: 7 })
    expect(await usageOf('bucketUsage', 'secrets')).to.include({ sentBytes: 0 })
    expect(await usageOf('userUsage', 'alice')).to.include({ sentBytes: 21 })
  })

  it('show a user only itself and the buckets that it may list (security rule 4)', async () => {
    expect(await namesOf(alice, 'bucketUsage')).to.eql(['photos'])
    expect(await namesOf(alice, 'userUsage')).to.eql(['alice'])
    expect(await namesOf(await kit.user('bob', 'read photos/bob/', 'monitor'), 'bucketUsage')).to.eql([])
    const noList = { Effect: 'Deny', Action: 's3:ListAllMyBuckets', Resource: '*' }
    expect(await namesOf(await kit.user('carol', 'readonly', noList), 'bucketUsage')).to.eql([])
    for (const kind of ['bucketUsage', 'userUsage'] as const) {
      for (const name of ['secrets', 'admin'])
        expect((await alice.refused(kind, { name })).code).to.equal('PERMISSION_DENIED')
      expect((await admin.refused(kind, { name: 'missing' })).code).to.equal('NOT_FOUND')
    }
  })

  it('count a scoped temporary key for its user, and hide the totals of that user from it', async () => {
    const policy = JSON.stringify({ Statement: { Effect: 'Allow', Action: 's3:PutObject', Resource: '*' } })
    const scoped = kit.connect({ credentials: await alice.call('assumeRole', { policy }) })
    await scoped.put('photos', 'a')
    expect(await usageOf('userUsage', 'alice')).to.include({ objects: 1, requests: 1 })
    expect([await namesOf(scoped, 'userUsage'), await namesOf(scoped, 'bucketUsage')]).to.eql([[], []])
  })

  it('are in the metrics only of a leader that has a token (security rule 4)', async () => {
    const scrape = async (hasMetricsToken: boolean, isLoaded: boolean): Promise<string> => {
      const { env, machine, control } = kit.meta.deps
      const security = { ...kit.guard.deps.security, hasMetricsToken }
      const samples = new UsageSamples({ env: { ...env, security }, machine, control: { ...control, isLoaded } })
      await samples.refresh()
      return JSON.stringify(samples.current())
    }
    expect(await scrape(true, true))
      .to.include('"alice"')
      .and.include('"secrets"')
    expect([await scrape(false, true), await scrape(true, false)]).to.eql(['[]', '[]'])
  })

  it('give the largest names their own gauges, and the rest one', () => {
    const blank = { objects: 1, traffic: noTraffic, series: undefined, requestsPerSecond: 0 }
    const entries = Array.from({ length: usageLimits.seriesMax + 4 }, (_, bytes) => ({
      ...blank,
      name: `u${bytes}`,
      bytes,
    }))
    const stored = samplesOf('user', entries).filter(({ name }) => name === 'holdfast_user_stored_bytes')
    expect(stored).to.have.length(usageLimits.seriesMax + 1)
    expect(stored.at(-1)).to.deep.include({ labels: { user: '(other)' }, value: 1 + 2 + 3 })
  })
})
