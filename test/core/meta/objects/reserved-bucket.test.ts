/** The reserved bucket of volumes in `apply`: it takes commits, quotas and grants from version 3 on, and nothing else. */

import { expect } from 'chai'
import { noSettings } from '../../../../src/core/meta/schema/bucket-settings.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { bucketRecord, clusterRecord, userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { configure, emptyPut, feedOn, nextId } from '../feed/kit.ts'
import { anyCondition, id, World } from '../world.ts'

type Body = Parameters<World['run']>[0]

const bucket = '.volumes'

function put(key: string, into = bucket): Body {
  return { kind: 'commit', commitId: nextId(), lease: 0, operations: [{ ...emptyPut(key), bucket: into }] }
}

describe('the reserved bucket', () => {
  it('is created by its first commit, and does not count towards the limit of buckets', () => {
    const world = World.founded(4, 3)
    const removal = { kind: 'delete', bucket, key: 'vm1/head', condition: anyCondition } as const
    world.refused({ kind: 'commit', commitId: nextId(), lease: 0, operations: [removal] }, 'NOT_FOUND')
    world.ok(put('vm1/head'))
    world.ok(put('vm1/fence'))
    expect(world.get(keys.bucket(bucket), bucketRecord)).to.include({ objects: 2 })
    expect(world.get(keys.cluster(), clusterRecord)).to.include({ buckets: 1 })
  })

  it('is distinct from a bucket named "volumes"', () => {
    const world = World.founded(4, 3)
    world.ok(put('vm1/head'))
    world.ok({ kind: 'createBucket', name: 'volumes', commitId: nextId() })
    world.ok(feedOn({}, 'volumes'))
    world.ok({ kind: 'deleteBucket', name: 'volumes' })
    expect(world.get(keys.bucket(bucket), bucketRecord)).to.include({ objects: 1 })
  })

  it('takes a quota before its first commit', () => {
    const world = World.founded(4, 3)
    world.ok({ kind: 'setQuota', bucket, bytesMax: 0, objectsMax: 1 })
    world.ok(put('vm1/head'))
    world.refused(put('vm1/fence'), 'QUOTA_EXCEEDED')
    world.ok(put('vm1/fence', 'photos'))
  })

  it('cannot be created, deleted, configured, fed, paired, replicated or given an upload', () => {
    const terms = { id: id(7), side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'east/photos' } as const
    const job = { of: 'replication', name: 'rule', target: '', spec: '', state: '', flows: [] } as const
    const described = { contentType: '', metadata: userMetadataOf([]), attributes: {} }
    const commands: Body[] = [
      { kind: 'createBucket', name: bucket, commitId: nextId() },
      { kind: 'deleteBucket', name: bucket },
      configure({ set: { ...noSettings, versioning: 'Enabled' } }, bucket),
      feedOn({}, bucket),
      { kind: 'changePairing', bucket, change: { kind: 'pair', ...terms } },
      { kind: 'createJob', ...job, bucket, secret: { sealed: new Uint8Array(), masterKeyCheck: '' } },
      { kind: 'createUpload', commitId: nextId(), bucket, key: 'vm1/head', ...described },
    ]
    const world = World.founded(4, 3)
    for (const exists of [false, true]) {
      if (exists) world.ok({ kind: 'setQuota', bucket, bytesMax: 0, objectsMax: 0 })
      for (const command of commands) expect(world.refused(command, 'INVALID_ARGUMENT')).to.include('".volumes"')
    }
  })

  it('is refused below version 3 in the words of earlier releases, which sessions store', () => {
    const world = World.founded(4, 2)
    const copy = { kind: 'copy', fromBucket: bucket, fromKey: 'a', bucket: 'photos', key: 'b' } as const
    const commands: Body[] = [
      put('vm1/head'),
      { kind: 'commit', commitId: nextId(), lease: 0, operations: [{ ...copy, condition: anyCondition }] },
      { kind: 'setQuota', bucket, bytesMax: 1, objectsMax: 1 },
      { kind: 'createBucket', name: bucket, commitId: nextId() },
      { kind: 'deleteBucket', name: bucket },
    ]
    for (const command of commands) {
      expect(world.refused(command, 'INVALID_ARGUMENT')).to.equal(
        'bucket name ".volumes" is not valid: use 3 to 63 of a-z, 0-9, "." and "-", starting and ending with a letter or digit',
      )
    }
  })
})
