/** The marks and the spare replicas of kept chunks in the state machine (docs/RULES.md, undo rules 9 and 10). */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { keptKeys } from '../../../src/core/meta/kept/schema.ts'
import { sequenceOf } from '../../../src/core/meta/objects/versions.ts'
import { queueOf, unmarkedFrom } from '../../../src/core/meta/undo/read.ts'
import { formatKeptId } from '../../../src/model/objects/undo.ts'
import { checkInvariants, chunksOf } from './invariants.ts'
import { Uploader } from './uploads/kit.ts'
import { anyCondition } from './world.ts'

const bucket = 'photos'

function site(version = 7) {
  const uploader = new Uploader()
  const { world } = uploader
  for (let next = 4; next <= version; next++) world.ok({ kind: 'raiseVersion', version: next })
  world.ok({ kind: 'setUndo', bucket: '', periodMs: 3_600_000 })
  const proofOf = (disks: number[]) => disks.map((disk) => ({ disk, generation: world.disk(disk).generation }))
  const isBehind = () => {
    const queue = queueOf(world, 1)
    return queue !== undefined && unmarkedFrom(queue) < queue.end
  }
  return {
    world,
    isBehind,
    chunks: () => [...chunksOf(world)],
    /** A multipart object with these numbers of chunks in its parts. */
    put: (key: string, parts: readonly number[] = [1]) => {
      const upload = uploader.create(key)
      for (const [i, chunks] of parts.entries()) world.ok(uploader.part(upload, 1 + 40 * i, chunks))
      world.ok(
        uploader.completion(
          upload,
          parts.map((_, i) => 1 + 40 * i),
        ),
      )
      return { key, manifest: upload.id, sequence: sequenceOf(world.object(key)!) }
    },
    remove: (key: string) => {
      const targets = [{ key, versionId: '', condition: {} }]
      const rest = { bypassGovernance: false, owner: [] }
      world.ok({ kind: 'removeObjects', commitId: uploader.commitId(), bucket, targets, ...rest })
    },
    restore: ({ key, sequence }: { key: string; sequence: number }) =>
      world.run({
        kind: 'commitObjects',
        commitId: uploader.commitId(),
        lease: 0,
        operations: [{ kind: 'copy', fromBucket: bucket, fromKey: key, bucket, key, condition: anyCondition }],
        options: [{ fromVersionId: formatKeptId({ bucket: 1, sequence }) }],
      }),
    mark: () => world.ok({ kind: 'markKept', bucket: 1 }),
    unmark: (manifest: string) => world.ok({ kind: 'unmarkRestored', manifests: [manifest] }),
    trim: (chunk: number, disk: number, proven: number[]) =>
      world.run({ kind: 'trimKept', replicas: [{ chunk, disk, proof: proofOf(proven) }] }),
    emptyTrash: () => uploader.emptyTrash(),
  }
}

describe('kept chunks', () => {
  it('are marked and unmarked in bounded entries, across the parts of a large object', () => {
    const { world, put, remove, restore, mark, unmark, chunks, isBehind } = site()
    const large = put('large', [200, 200, 1, 200])
    put('live')
    remove('large')
    const marked = () => chunks().filter(([, { keptMs }]) => keptMs !== undefined).length
    mark()
    expect([marked(), isBehind()]).to.deep.equal([400, true])
    mark()
    expect([marked(), isBehind()]).to.deep.equal([601, false])
    restore(large)
    unmark(large.manifest)
    expect(marked()).to.equal(201)
    checkInvariants(world)
    unmark(large.manifest)
    expect([marked(), world.has(keptKeys.restored(large.manifest)), world.count('~s')]).to.deep.equal([0, false, 0])
  })

  it('give up a replica only with the proof of another, and want all again after a restore', () => {
    const { world, put, remove, restore, mark, unmark, trim, chunks } = site()
    const version = put('a')
    const chunk = chunks()[0]![0]
    const current = () => world.chunk(chunk).replicas.filter(({ state }) => state === 'current').length
    trim(chunk, 1, [2, 3])
    remove('a')
    mark()
    trim(chunk, 1, [1])
    expect(current()).to.equal(3)
    // Disk 3 is not proven, as during a restart, and its replica is still wanted.
    trim(chunk, 1, [2])
    trim(chunk, 2, [1])
    expect([current(), world.chunk(chunk).copies]).to.deep.equal([2, 2])
    restore(version)
    trim(chunk, 2, [3])
    expect(current()).to.equal(2)
    unmark(version.manifest)
    expect(world.chunk(chunk).copies).to.equal(3)
  })

  it('do not keep a removed disk listed, unless it has their last replica', () => {
    const { world, put, remove, mark, chunks } = site()
    put('a')
    remove('a')
    mark()
    const chunk = chunks()[0]![0]
    for (const disk of [1, 2, 3]) {
      world.ok({ kind: 'remove', node: `n${disk}`, disk: 0 })
      world.ok({ kind: 'forgetReplicas', disk, chunks: [chunk] })
    }
    expect(world.chunk(chunk).replicas.map(({ disk }) => disk)).to.deep.equal([3])
  })

  it('keep every replica while deletes are held', () => {
    const { world, put, remove, mark, trim, chunks } = site()
    put('a')
    remove('a')
    mark()
    world.ok({ kind: 'recovered', incarnation: 2 })
    expect(trim(chunks()[0]![0], 1, [2, 3])).to.include({ ok: false, code: 'CONDITION_FAILED' })
  })

  it('are not marked before cluster version 7', () => {
    site(6).world.refused({ kind: 'markKept', bucket: 1 }, 'INCOMPATIBLE_VERSION')
  })

  it('keep the invariants under random commands, and live objects end with all their replicas wanted', async () => {
    const step = fc.tuple(fc.nat(7), fc.constantFrom('a', 'b'), fc.nat(5))
    await fc.assert(
      fc.property(fc.array(step, { minLength: 30, maxLength: 40 }), (steps) => {
        const { world, put, remove, restore, mark, unmark, trim, chunks, emptyTrash } = site()
        const versions = [put('a')]
        for (const [kind, key, n] of steps) {
          const version = versions[n % versions.length]!
          const actions = [
            () => versions.push(put(key, [1, 2].slice(n % 2))),
            () => remove(key),
            () => restore(version),
            () => mark(),
            () => mark(),
            () => unmark(version.manifest),
            () => chunks().forEach(([chunk]) => trim(chunk, 1 + (n % 3), [1, 2, 3])),
            () => world.ok({ kind: 'forgetKept', bucket: 1, end: n, cause: 'space' }),
          ]
          actions[kind]?.()
          checkInvariants(world)
        }
        world.ok({ kind: 'forgetKept', bucket: 1, end: 1000, cause: 'space' })
        for (const { manifest } of versions) unmark(manifest)
        emptyTrash()
        const live = chunks().filter(([, { references }]) => references > 0)
        expect(live.filter(([, { copies, keptMs }]) => copies !== 3 || keptMs !== undefined)).to.deep.equal([])
        expect(['~s', '~p', '~u'].map((prefix) => world.count(prefix))).to.deep.equal([0, 0, 0])
      }),
      { numRuns: 15 },
    )
  })
})
