/** Multipart uploads in the state machine: references, quotas and the size of entries. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { uploadKeys } from '../../../../src/core/meta/schema/upload-records.ts'
import { completionKeptMs } from '../../../../src/core/meta/uploads/completions.ts'
import { checkInvariants, chunksOf } from '../invariants.ts'
import { anyCondition, id, World } from '../world.ts'
import { openUploads, partsOf, type Upload, Uploader } from './kit.ts'

function referenced(world: World): number {
  return [...chunksOf(world).values()].filter(({ references }) => references > 0).length
}

describe('multipart uploads in the state machine', () => {
  let uploader: Uploader
  let world: World
  let upload: Upload

  beforeEach(() => {
    uploader = new Uploader()
    world = uploader.world
    upload = uploader.create()
  })

  afterEach(() => checkInvariants(world))

  const put = (...numbers: number[]): void => {
    for (const number of numbers) world.ok(uploader.part(upload, number))
  }
  const reasonOf = (command: Parameters<World['run']>[0]): string | undefined => {
    const reply = world.run(command)
    return reply.ok ? 'accepted' : reply.reason
  }

  it('refuses the commands of uploads below cluster version 3', () => {
    const old = World.founded(3, 2)
    old.refused({ kind: 'abortMultipart', ...upload }, 'INCOMPATIBLE_VERSION')
    old.refused(uploader.completion(upload, [1]), 'INCOMPATIBLE_VERSION')
  })

  it('keeps parts when the lease of their writer expires, and shows no object before the completion', () => {
    put(1, 2)
    world.ok({ kind: 'expireLease', id: uploader.lease })
    world.ok({ kind: 'forgetLease', id: uploader.lease })
    expect(world.object('cat')).to.equal(undefined)
    world.ok(uploader.completion(upload, [1, 2]))
    expect(world.object('cat')).to.deep.include({ size: 20, chunks: 2, contentType: 'image/png' })
  })

  it('releases replaced and unlisted parts, and keeps the listed ones', () => {
    put(1, 1, 2, 70, 200)
    world.ok(uploader.completion(upload, [1, 200]))
    uploader.emptyTrash()
    expect(referenced(world)).to.equal(2)
    expect(partsOf(world, upload.id).map(({ number }) => number)).to.deep.equal([1, 200])
  })

  it('refuses a list with a missing, changed, unordered or small part, and leaves the upload open', () => {
    put(1, 2)
    const good = uploader.completion(upload, [1, 2])
    expect(reasonOf(uploader.completion(upload, [1, 3]))).to.equal('invalid-part')
    expect(reasonOf({ ...good, parts: [{ number: 1, s3Etag: id(2) }] })).to.equal('invalid-part')
    expect(reasonOf(uploader.completion(upload, [2, 1]))).to.equal('part-order')
    expect(reasonOf(uploader.completion(upload, [1, 1]))).to.equal('part-order')
    expect(reasonOf({ ...good, partBytesMin: 11 })).to.equal('part-too-small')
    expect(reasonOf({ ...good, ifS3Match: '*' })).to.equal('no-key')
    expect(reasonOf({ ...uploader.completion(upload, [2]), partBytesMin: 11 })).to.equal('accepted')
  })

  it('lets one of two uploads win if-absent', () => {
    const other = uploader.create()
    put(1)
    world.ok(uploader.part(other, 1))
    const condition = { ifAbsent: true, ifMatch: '' }
    world.ok({ ...uploader.completion(upload, [1]), condition })
    world.refused({ ...uploader.completion(other, [1]), condition }, 'CONDITION_FAILED')
  })

  it('repeats the answer to a completion for a day, only for the same key and parts', () => {
    put(1, 2)
    const first = world.ok(uploader.completion(upload, [1, 2]))
    const completeAnother = (): void => {
      const other = uploader.create()
      world.ok(uploader.part(other, 1))
      world.ok(uploader.completion(other, [1]))
    }
    world.nowMs += completionKeptMs - 1
    completeAnother()
    expect(world.ok(uploader.completion(upload, [1, 2]))).to.deep.include({ objects: Reflect.get(first, 'objects') })
    expect(world.object('cat')?.size).to.equal(10)
    expect(reasonOf(uploader.completion(upload, [1]))).to.equal('no-upload')
    expect(reasonOf(uploader.completion({ ...upload, key: 'dog' }, [1, 2]))).to.equal('no-upload')
    world.nowMs += 1
    completeAnother()
    expect(reasonOf(uploader.completion(upload, [1, 2]))).to.equal('no-upload')
  })

  it('refuses a part after the upload has ended, and under another key', () => {
    expect(reasonOf(uploader.part({ ...upload, key: 'dog' }, 1))).to.equal('no-upload')
    world.ok({ kind: 'abortMultipart', ...upload })
    world.refused(uploader.part(upload, 1), 'NOT_FOUND')
  })

  it("refuses a part without the upload's key or checksum", () => {
    const encryption = { kind: 'customer', plainSize: 1, data: Uint8Array.of(1) } as const
    const checksum = { algorithm: 'CRC32', type: 'COMPOSITE', value: 'AAAAAA==' } as const
    const strict = uploader.create('dog', { encryption, checksum })
    expect(reasonOf(uploader.part(strict, 1, 1, { checksum }))).to.equal('key-required')
    const otherKey = { ...encryption, data: Uint8Array.of(2) }
    expect(reasonOf(uploader.part(strict, 1, 1, { checksum, encryption: otherKey }))).to.equal('wrong-key')
    expect(reasonOf(uploader.part(upload, 1, 1, { encryption }))).to.equal('wrong-key')
    world.refused(uploader.part(strict, 1, 1, { encryption }), 'INVALID_ARGUMENT')
    world.ok(uploader.part(strict, 1, 1, { checksum, encryption }))
  })

  it('counts parts toward the quota of bytes, and the object only when it is completed', () => {
    world.ok({ kind: 'setQuota', bucket: 'photos', bytesMax: 20, objectsMax: 0 })
    put(1, 2, 2)
    world.refused(uploader.part(upload, 3), 'QUOTA_EXCEEDED')
    expect(world.bucket()).to.include({ bytes: 20, objects: 0 })
    world.ok(uploader.completion(upload, [1, 2]))
    expect(world.bucket()).to.include({ bytes: 20, objects: 1 })
  })

  it('runs the grace period of parts from the time at which their object was deleted', () => {
    put(1)
    world.ok(uploader.completion(upload, [1]))
    const operations = [{ kind: 'delete', bucket: 'photos', key: 'cat', condition: anyCondition } as const]
    world.ok({ kind: 'commit', commitId: uploader.commitId(), lease: 0, operations })
    const deletedMs = world.nowMs
    expect(referenced(world)).to.equal(1)
    world.nowMs += 5000
    uploader.emptyTrash()
    expect(world.has(keys.garbage(deletedMs, uploader.lease))).to.equal(true)
  })

  it('sweeps only the uploads of a deleted bucket', () => {
    put(1)
    const sweep = { kind: 'sweepUploads', bucket: world.bucket()!.number, uploads: [upload] } as const
    world.refused(sweep, 'CONDITION_FAILED')
    world.ok({ kind: 'deleteBucket', name: 'photos' })
    expect(world.effects).to.deep.include({ kind: 'orphanedUploads' })
    world.ok({ kind: 'createBucket', name: 'photos', commitId: id(0xb2) })
    expect(reasonOf(uploader.completion(upload, [1]))).to.equal('no-upload')
    world.ok(sweep)
    world.ok(sweep)
    uploader.emptyTrash()
    expect([world.applied().bytes, referenced(world), world.count('T'), world.count('Db')]).to.deep.equal([0, 0, 0, 0])
  })

  it('completes and releases parts in every group with small entries', () => {
    const numbers = Array.from({ length: 157 }, (_, group) => [64 * group + 1, 64 * group + 2]).flat()
    put(...numbers, ...Array.from({ length: 62 }, (_, i) => i + 3))
    world.ok(
      uploader.completion(
        upload,
        numbers.filter((number) => number % 2 === 1),
      ),
    )
    expect(world.written).to.be.below(2 * 157 + 20)
    for (let entries = 0; entries < 10 && uploader.dropOne(); entries++) expect(world.written).to.be.below(3 * 64 + 10)
    world.refused(uploader.part(uploader.create(), 10_001), 'INVALID_ARGUMENT')
  })

  it('can abort an upload whose part table a recovery has dropped', () => {
    world.ok({ kind: 'recovered', incarnation: 2 })
    world.map.delete(String.fromCharCode(...uploadKeys.table(upload.id)))
    world.refused(uploader.completion(upload, [1]), 'DATA_LOST')
    world.ok({ kind: 'abortMultipart', ...upload })
    expect(openUploads(world)).to.deep.equal([])
  })
})

describe('multipart uploads in random order', () => {
  const actions = ['create', 'part', 'part', 'part', 'part', 'complete', 'abort', 'copy', 'delete', 'drop', 'bucket']
  const steps = fc.array(fc.tuple(fc.constantFrom(...actions), fc.nat(1000), fc.nat(1000)), {
    minLength: 40,
    maxLength: 60,
  })

  it('keeps references and totals exact, and leaves no record behind', async () => {
    await fc.assert(
      fc.property(steps, (list) => {
        const uploader = new Uploader()
        const { world } = uploader
        world.ok({ kind: 'setQuota', bucket: '', bytesMax: 200, objectsMax: 0 })
        const uploads = [uploader.create('a')]
        const change = (operation: Parameters<typeof Object.assign>[0]) => {
          const operations = [{ bucket: 'photos', condition: anyCondition, ...operation }] as never
          world.run({ kind: 'commit', commitId: uploader.commitId(), lease: 0, operations })
        }
        const sweep = (): void => {
          for (const { bucket, ...one } of openUploads(world))
            world.run({ kind: 'sweepUploads', bucket, uploads: [one] })
        }
        const renewBucket = (): void => {
          if (!world.run({ kind: 'deleteBucket', name: 'photos' }).ok) return
          world.ok({ kind: 'createBucket', name: 'photos', commitId: uploader.commitId() })
        }
        for (const [action, a, b] of list) {
          const upload = uploads.at(-1 - (a % Math.min(2, uploads.length)))!
          const key = b % 2 === 0 ? 'a' : 'b'
          const stored = partsOf(world, upload.id).map(({ number }) => number)
          if (action === 'create') uploads.push(uploader.create(key))
          if (action === 'part') world.run(uploader.part(upload, 1 + (b % 6) * 31, a % 3))
          if (action === 'complete')
            world.run(
              uploader.completion(
                upload,
                stored.filter((_, i) => (b >> i) % 3 !== 0),
              ),
            )
          if (action === 'abort') world.run({ kind: 'abortMultipart', ...upload })
          if (action === 'copy') change({ kind: 'copy', fromBucket: 'photos', fromKey: upload.key, key })
          if (action === 'delete') change({ kind: 'delete', key })
          if (action === 'drop') uploader.dropOne()
          if (action === 'bucket') (b % 2 === 0 ? renewBucket : sweep)()
          expect(world.applied().bytes).to.be.at.most(200)
          if (action !== 'part') checkInvariants(world)
        }
        for (const key of ['a', 'b']) change({ kind: 'delete', key })
        renewBucket()
        sweep()
        uploader.emptyTrash()
        checkInvariants(world)
        expect(['M', 'T', 'N', 'Db', 'm', 'p'].map((prefix) => world.count(prefix))).to.deep.equal([0, 0, 0, 0, 0, 0])
      }),
      { numRuns: 20 },
    )
  })
})
