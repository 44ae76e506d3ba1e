/** The rights that pairing and imports need. */

import { expect } from 'chai'
import { versionIdAt } from '../../../src/core/meta/objects/versions.ts'
import { allow, deny } from '../../core/auth/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Client, GuardKit, putOf } from '../access/kit.ts'
import { id } from '../kit.ts'

const bucket = 'mine'
const denied = 'PERMISSION_DENIED'
const pair = { id: id(0x9a), side: 1, role: 'replica', peer: 'east/photos' }
const open = { bucket, id: pair.id, open: { generation: 1 } }

describe('meta guard: pairing and imports', () => {
  let kit: GuardKit
  let owner: Client
  let epoch: number
  let users = 0

  const at = (sequence: number, more = {}) => ({ epoch, sequence, versionId: versionIdAt(sequence), ...more })
  const userWith = (...rights: (string | object)[]) => kit.user(`user${++users}`, ...rights)
  const except = (action: string) => userWith('full mine', deny(action, 'mine/*'))
  const codeOf = async (call: Promise<unknown>) => (await failureOf(call)).code
  const put = async (client: Client, key: string, imported: object, attributes = {}) => {
    const lease = await client.lease()
    return client.commit(lease, { put: { ...putOf(bucket, key, lease).put, imported, attributes } })
  }
  const change = (client: Client, kind: string, version: object, attributes = {}) =>
    client.call('importChange', { commitId: kit.nextId(), bucket, key: 'k', kind, version, attributes })

  beforeEach(async () => {
    kit = await GuardKit.open()
    owner = await kit.user('ann', 'ownbuckets')
    await owner.call('createConfiguredBucket', { name: bucket, commitId: kit.nextId(), config: '{"objectLock":{}}' })
    await owner.call('changePairing', { bucket, pair })
    epoch = (await owner.call('changePairing', open)).epoch
  })

  it('gives a grant to write none of them', async () => {
    const writer = await userWith('write mine')
    const calls = [
      () => writer.call('getPairing', { name: bucket }),
      () => writer.call('changePairing', open),
      () => put(writer, 'k', at(8)),
      () => writer.call('createUpload', { commitId: kit.nextId(), bucket, key: 'k', imported: at(8) }),
      () => writer.call('completeUpload', { upload: { bucket, key: 'k' }, imported: at(8) }),
      ...['marker', 'update', 'remove'].map((kind) => () => change(writer, kind, at(8))),
    ]
    for (const call of calls) expect(await codeOf(call())).to.equal(denied)
  })

  it('lets the least policy import under its prefix, and gives the versions to the owner of the bucket', async () => {
    const actions =
      'ReplicateObject ReplicateDelete PutObject PutObjectTagging PutObjectVersionTagging DeleteObject DeleteObjectVersion'
    const remote = await userWith(
      allow(['s3:PutReplicationConfiguration', 's3:ListBucketVersions'], 'mine'),
      allow(
        actions.split(' ').map((name) => `s3:${name}`),
        'mine/k*',
      ),
    )
    await remote.call('getPairing', { name: bucket })
    epoch = (await remote.call('changePairing', open)).epoch
    await put(remote, 'k', at(8))
    await change(remote, 'update', at(8, { updated: 9 }), { tags: { entries: { a: 'b' } } })
    await change(remote, 'marker', at(10))
    await change(remote, 'remove', at(10))
    expect((await remote.call('listReplicaVersions', { bucket })).entries).to.have.length(1)
    expect((await owner.call('openObject', { bucket, key: 'k' })).object?.attributes?.owner?.name).to.equal('ann')
    expect(await codeOf(put(remote, 'other', at(8)))).to.equal(denied)
  })

  it('obeys a Deny of the action that a client needs for the same change', async () => {
    const retention = { mode: 'GOVERNANCE', untilMs: kit.meta.clock.wallMs() + 1e9 }
    const tags = { entries: { a: 'b' } }
    await put(owner, 'k', at(8), { retention, tags, legalHold: 'ON' })
    await put(owner, 'k', at(6, { versionId: 'null' }))
    const newer = at(8, { updated: 9 })
    const attempts: [string, (client: Client) => Promise<unknown>][] = [
      ['s3:PutObject', (client) => put(client, 'k', at(20))],
      ['s3:PutObjectRetention', (client) => put(client, 'k', at(20), { retention })],
      ['s3:DeleteObject', (client) => change(client, 'marker', at(20))],
      ['s3:DeleteObjectVersion', (client) => change(client, 'remove', at(6, { versionId: 'null' }))],
      ['s3:DeleteObjectVersion', (client) => put(client, 'k', at(20, { versionId: 'null' }))],
      ['s3:DeleteObjectVersion', (client) => change(client, 'marker', at(20, { versionId: 'null' }))],
      ['s3:PutObjectLegalHold', (client) => change(client, 'update', newer, { retention, tags })],
      ['s3:PutObjectRetention', (client) => change(client, 'update', newer, { tags, legalHold: 'ON' })],
      ['s3:PutObjectVersionTagging', (client) => change(client, 'update', newer, { retention, legalHold: 'ON' })],
    ]
    for (const [action, attempt] of attempts)
      expect(await codeOf(attempt(await except(action))), action).to.equal(denied)
    const bound = await except('s3:BypassGovernanceRetention')
    expect((await failureOf(change(bound, 'update', newer))).details.reason).to.equal('locked')
    expect((await change(owner, 'update', newer)).outcome).to.equal('applied')
  })

  it('audits a change of the pairing, but no report of progress', async () => {
    const before = kit.audited.length
    await owner.call('changePairing', { bucket, reportComplete: { epoch, completeToMs: 1 } })
    await owner.call('changePairing', { bucket, id: pair.id, promote: {} })
    expect(kit.audited).to.have.length(before + 1)
  })

  it('opens one session for a call that is repeated in a client session', async () => {
    const ticket = { session: id(5), sequence: 1, lowest: 1 }
    await owner.call('openSession', { session: ticket.session })
    epoch = (await owner.call('changePairing', open, ticket)).epoch
    expect((await owner.call('changePairing', open, ticket)).epoch).to.equal(epoch)
    const request = { commitId: kit.nextId(), bucket, key: 'k', kind: 'marker', version: at(8) }
    for (const _ of [1, 2]) {
      expect((await owner.call('importChange', request, { ...ticket, sequence: 2 })).outcome).to.equal('applied')
    }
  })
})
