/** What `apply` accepts and refuses after the switch to a new master key. */

import { expect } from 'chai'
import { fromHex } from '../../../../src/base/bytes.ts'
import { sealedKindAt } from '../../../../src/core/meta/keys/sealed-records.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { anyCondition, etag, id, World } from '../world.ts'

type Body = Parameters<World['run']>[0]

const [from, check] = ['a'.repeat(16), 'b'.repeat(16)]
const begin = { kind: 'beginRotation', from, check, wrapped: '0'.repeat(120) } as const
const wrappedBy = (key: string, rest = '01'): Uint8Array => fromHex(key + rest)!
const described = { bucket: 'photos', key: 'cat', contentType: '', metadata: userMetadataOf([]) }
const at = keys.object(1, 'cat')

describe('the key ring in the state machine', () => {
  let world: World
  const committing = () => ({ kind: 'commitObjects', commitId: id(1000 + world.index), lease: 0 }) as const
  const encrypted = (data: Uint8Array) =>
    ({ attributes: { encryption: { kind: 'cluster', plainSize: 0, data } } }) as const
  const content = { size: 0, etag, chunks: [], stagedPages: 0, copies: 3, concern: 'quorum' } as const
  const put = (data: Uint8Array): Body => ({
    ...committing(),
    operations: [{ kind: 'put', ...described, ...content, condition: anyCondition }],
    options: [encrypted(data)],
  })
  const copy = (): Body => ({
    ...committing(),
    operations: [
      { kind: 'copy', bucket: 'photos', key: 'dog', fromBucket: 'photos', fromKey: 'cat', condition: anyCondition },
    ],
    options: [{}],
  })
  const rewraps = [{ at, before: wrappedBy(from), after: wrappedBy(check) }]
  const rewrap = { kind: 'rewrapRecords', check, rewraps, cursor: at } as const

  beforeEach(() => {
    world = World.founded(4, 4)
    world.ok(put(wrappedBy(from)))
    world.ok(begin)
    world.ok({ kind: 'switchMasterKey', check })
  })

  it('needs cluster version 4', () => {
    World.founded(4, 3).refused(begin, 'INCOMPATIBLE_VERSION')
  })

  it('leaves a record that has changed since the scan read it (identity rule 11)', () => {
    world.ok(put(wrappedBy(check, '02')))
    world.ok(rewrap)
    expect([...sealedKindAt(at)!.decode(at, world.getSync(at)!)!.bytes]).to.eql([...wrappedBy(check, '02')])
  })

  it('refuses each new use of an older key, also through a copy (identity rule 12)', () => {
    const sealed = Uint8Array.of(1)
    const job = { of: 'webhook', name: 'hook', bucket: '', target: '', spec: '{}', state: '', flows: [] } as const
    const ca = { cert: '', sealedKey: sealed, certificateMs: 1, adminKeyId: '', s3KeyId: '' }
    const uses = (masterKeyCheck: string): Body[] => [
      put(wrappedBy(masterKeyCheck)),
      { kind: 'createUpload', commitId: id(7), ...described, ...encrypted(wrappedBy(masterKeyCheck)) },
      { kind: 'createJob', ...job, secret: { sealed, masterKeyCheck } },
      { kind: 'importAuthority', ...ca, masterKeyCheck },
    ]
    for (const use of [...uses(from), copy()]) world.refused(use, 'OVERLOADED')
    world.ok(rewrap)
    world.ok(copy())
    for (const use of uses(check)) world.ok(use)
  })

  it('retires nothing before the scan has ended (identity rule 12)', () => {
    world.refused({ kind: 'retireMasterKeys', check }, 'CONDITION_FAILED')
    world.refused({ kind: 'cancelRotation', check }, 'CONDITION_FAILED')
    world.refused({ ...begin, from: check, check: 'c'.repeat(16) }, 'CONFLICT')
    world.refused({ kind: 'finishRewrap', check: from }, 'CONFLICT')
    world.ok({ kind: 'finishRewrap', check })
    world.ok({ kind: 'retireMasterKeys', check })
    world.refused(put(wrappedBy(from)), 'OVERLOADED')
  })
})
