/** A grant on a prefix of the reserved bucket covers the calls of one volume. */

import { expect } from 'chai'
import { codeOf } from '../../support/outcomes.ts'
import { type Client, GuardKit, putOf } from './kit.ts'

const bucket = '.volumes'

describe('grants on volumes', () => {
  let kit: GuardKit

  before(async () => {
    kit = await GuardKit.open()
    const admin = await kit.user('root', 'admin')
    for (const name of ['vm1', 'vm2', 'vm10', 'vm1@snap']) await admin.put(bucket, `${name}/fence`)
  })

  /** The outcome of each kind of call that the volume engine makes. */
  async function outcomes(client: Client, volume: string): Promise<string[]> {
    const [fence, key] = [`${volume}/fence`, `${volume}/data/0/1-ab`]
    const lease = await client.lease()
    const codes = [
      await codeOf(client.call('openObject', { bucket, key: fence, head: true })),
      await codeOf(client.call('listObjects', { bucket, prefix: `${volume}/data/` })),
      await codeOf(client.commit(lease, putOf(bucket, key, lease))),
      await codeOf(client.commit(0, { copy: { bucket, key: fence, fromBucket: bucket, fromKey: fence } })),
      await codeOf(client.commit(0, { delete: { bucket, key } })),
    ]
    return [...new Set(codes)]
  }

  it('cover one volume, and neither its snapshots nor the list of volumes', async () => {
    const client = await kit.user('one', 'write .volumes/vm1/')
    expect(await outcomes(client, 'vm1')).to.deep.equal(['none'])
    for (const other of ['vm2', 'vm10', 'vm1@snap']) {
      expect(await outcomes(client, other), other).to.deep.equal(['PERMISSION_DENIED'])
    }
    const theft = { copy: { bucket, key: 'vm1/stolen', fromBucket: bucket, fromKey: 'vm2/fence' } }
    expect(await codeOf(client.commit(0, theft))).to.equal('PERMISSION_DENIED')
    expect(await codeOf(client.call('listObjects', { bucket, delimiter: '/' }))).to.equal('PERMISSION_DENIED')
  })

  it('cover the snapshots of a volume with the prefix NAME@', async () => {
    const client = await kit.user('snapshots', 'write .volumes/vm1@')
    expect(await outcomes(client, 'vm1@snap')).to.deep.equal(['none'])
    expect(await outcomes(client, 'vm10')).to.deep.equal(['PERMISSION_DENIED'])
  })

  it('do not follow from a bucket named "volumes", or from the right to own buckets', async () => {
    const client = await kit.user('other', 'full volumes', 'ownbuckets')
    expect(await outcomes(client, 'vm1')).to.deep.equal(['PERMISSION_DENIED'])
  })
})
