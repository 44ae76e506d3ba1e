/** The change feed in the state machine: what is recorded, how it is read, and how it is trimmed. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { formatCursor, parseCursor } from '../../../../src/core/meta/feed/cursor.ts'
import { ensureFeed } from '../../../../src/core/meta/feed/enable.ts'
import { feedBacklog, feedEnd, type FeedQuery, readFeed } from '../../../../src/core/meta/feed/read.ts'
import { feedHead, feedKeys, totalsModulus } from '../../../../src/core/meta/feed/schema.ts'
import { trimWork } from '../../../../src/core/meta/feed/trim.ts'
import { sequenceOf, versionIdOf } from '../../../../src/core/meta/objects/versions.ts'
import { keyParts } from '../../../../src/core/meta/schema/keys.ts'
import { historyRecord, type ObjectRecord, objectRecord } from '../../../../src/core/meta/schema/records.ts'
import { StateView, Transaction } from '../../../../src/core/meta/view.ts'
import { decode, encode } from '../../../../src/base/schema.ts'
import { isStoreError } from '../../../../src/model/errors.ts'
import type { Change } from '../../../../src/model/replication/changes.ts'
import { anyCondition, nameOfKey, World } from '../world.ts'
import {
  bucket,
  commit,
  configure,
  emptyPut,
  feedOff,
  feedOn,
  nextId,
  numbered,
  put,
  remove,
  versioning,
} from './kit.ts'

describe('meta state: change feed', () => {
  let world: World
  let lease: number
  let chunks: number

  function reset(): void {
    world = World.founded(1, 3)
    lease = world.lease()
    chunks = 0
    world.ok(feedOn())
  }
  beforeEach(reset)

  const read = (query: Partial<FeedQuery> = {}) =>
    readFeed(world, { bucket, prefix: '', after: 'start', limit: 1000, ...query })
  const keysOf = (query: Partial<FeedQuery> = {}): string[] => read(query).changes.map(({ key }) => key)
  const number = (): number => world.bucket()!.number
  const trim = (): unknown => world.ok({ kind: 'trimFeed', bucket: number() })
  const tenBytes = (key: string) =>
    commit([world.put(key, [world.acked(lease + chunks++, [1])], { copies: 1, concern: 'one' })], lease)
  const copy = (fromKey: string, key: string) =>
    commit([{ kind: 'copy', fromBucket: bucket, fromKey, bucket, key, condition: anyCondition }])
  const tag = (key: string, versionId = '') => {
    const change = { tags: { at: `${world.index}` } }
    const update = { bucket, key, versionId, change, removesRetention: false, ifVersion: 0 }
    return { kind: 'updateObject', commitId: nextId(), update, bypassGovernance: false } as const
  }

  function refusalOf(after: string): string {
    try {
      read({ after })
    } catch (error) {
      if (isStoreError(error)) return `${error.code} ${error.details.reason ?? ''}`.trim()
      throw error
    }
    return 'accepted'
  }

  it('writes no record and has no effect for a bucket without a feed', () => {
    world = World.founded(1, 3)
    world.ok(versioning('Enabled'))
    world.ok(put('a'))
    expect([world.count('f'), world.effects]).to.deep.equal([0, []])
    expect(refusalOf('')).to.equal('CONDITION_FAILED no-feed')
  })

  it('needs cluster version 3', () => {
    world = World.founded(1, 2)
    for (const command of [feedOn(), { kind: 'trimFeed', bucket: 1 }, { kind: 'advanceTime' }] as const) {
      world.refused(command, 'INCOMPATIBLE_VERSION')
    }
  })

  it('records each kind and cause, with the previous sequence', () => {
    const start = world.index
    world.ok(tenBytes('a'))
    world.ok(copy('a', 'b'))
    world.ok(remove(['b']))
    world.ok(versioning('Enabled'))
    world.ok(tag('a'))
    world.ok(configure({ documents: [{ name: 'lifecycle', json: '[]' }] }))
    const targets = [{ kind: 'current', key: 'a', version: start + 5 } as const]
    world.ok({ kind: 'expire', commitId: nextId(), bucket, rulesIndex: world.index, targets })
    world.ok(put('a'))
    const markerId = read().changes[4]!.versionId!
    world.ok(remove(['a'], markerId))
    const { changes } = read()
    const shown = changes.map(({ kind, cause, key, size, version, sequence, previous }) =>
      [kind, cause, key, size, version - start, sequence - start, previous && previous - start].join(' '),
    )
    expect(shown).to.deep.equal([
      'put client a 10 1 1 0',
      'put copy b 10 2 2 0',
      'delete client b 10 3 2 0',
      'update client a 10 5 1 0',
      'delete-marker lifecycle a 0 7 7 1',
      'put client a 0 8 8 7',
      'delete client a 0 9 7 0',
    ])
    expect(changes.map(({ versionId }) => versionId?.length)).to.deep.equal([
      ...Array.from({ length: 3 }),
      4,
      16,
      16,
      16,
    ])
    expect(changes.map(({ s3Etag }) => s3Etag === '')).to.deep.equal([false, false, false, false, true, false, true])
  })

  it('records nothing for a refused or repeated command, or for a missing key', () => {
    const first = put('a')
    world.ok(first)
    world.ok(first)
    world.refused(commit([emptyPut('b'), emptyPut('a', { ifAbsent: true, ifMatch: '' })]), 'CONDITION_FAILED')
    world.ok({ kind: 'setQuota', bucket, bytesMax: 0, objectsMax: 1 })
    world.refused(put('c'), 'QUOTA_EXCEEDED')
    world.ok(remove(['missing']))
    expect(keysOf()).to.deep.equal(['a'])
  })

  it('keeps an atomic commit on one page, and gives each of its changes a cursor', () => {
    world.ok(put('a', 'b', 'c'))
    world.ok(put('d'))
    const page = read({ limit: 2 })
    expect(page.changes.map(({ key }) => key)).to.deep.equal(['a', 'b', 'c'])
    expect(keysOf({ after: page.cursor })).to.deep.equal(['d'])
    expect(keysOf({ after: page.changes[0]!.cursor })).to.deep.equal(['b', 'c', 'd'])
  })

  it('bounds the changes that a page examines, and the length of its keys', () => {
    for (let i = 0; i < 25; i++) world.ok(put(...numbered(100, 'x'.repeat(i < 4 ? 1000 : 1))))
    world.ok(put('wanted'))
    const page = read({ prefix: 'w' })
    expect([page.changes.length, page.backlog.changes]).to.deep.equal([0, 401])
    expect(keysOf({ prefix: 'w', after: page.cursor })).to.deep.equal(['wanted'])
    expect(keysOf()).to.have.length(300)
  })

  it('counts the backlog of a cursor, also where the running total wraps', () => {
    const at = feedKeys.head(number())
    world.map.set(nameOfKey(at), encode(feedHead, { ...world.get(at, feedHead)!, bytes: totalsModulus - 15 }))
    const cursor = feedEnd(world, bucket)
    expect(feedBacklog(world, bucket, cursor)).to.deep.equal({ changes: 0, bytes: 0, firstMs: undefined })
    const firstMs = world.nowMs
    for (const command of [tenBytes('a'), tenBytes('b'), remove(['a'])]) {
      world.ok(command)
      world.nowMs += 5
    }
    expect(feedBacklog(world, bucket, cursor)).to.deep.equal({ changes: 3, bytes: 20, firstMs })
    expect(read({ limit: 1 }).backlog).to.deep.equal({ changes: 2, bytes: 10, firstMs: firstMs + 5 })
  })

  it('refuses a cursor that is damaged, foreign or beyond the end', () => {
    world.ok(put('a'))
    const text = feedEnd(world, bucket)
    expect(text).to.match(/^[0-9a-z][-0-9a-z]{20,40}$/)
    for (const bad of ['x', text.slice(0, -1), text.replace(/-1-(\w+)$/, '-0-$1'), ` ${text}`]) {
      expect(refusalOf(bad), bad).to.equal('INVALID_ARGUMENT')
    }
    const cursor = parseCursor(text)
    for (const other of [{ cluster: 'f'.repeat(12) }, { bucket: 99 }, { life: 999 }, { position: 2 }]) {
      expect(refusalOf(formatCursor({ ...cursor, ...other }))).to.equal('CHANGED cursor-foreign')
    }
    world.ok({ kind: 'recovered', incarnation: 5 })
    expect(refusalOf(text)).to.equal('CHANGED cursor-foreign')
    expect(keysOf()).to.deep.equal(['a'])
  })

  it('refuses a cursor from before the feed was off, whether its changes are removed or not', () => {
    for (const isRemoved of [false, true]) {
      world.ok(put('a'))
      const cursor = feedEnd(world, bucket)
      world.ok(feedOn({ maxChanges: 5 }))
      expect(refusalOf(cursor)).to.equal('accepted')
      world.ok(feedOff())
      world.ok(put('unseen'))
      if (isRemoved) trim()
      world.ok(feedOn())
      world.ok(put('b'))
      expect([refusalOf(cursor), keysOf()]).to.deep.equal(['CHANGED cursor-trimmed', ['b']])
    }
  })

  it('trims by count and by age, and never a part of a commit', () => {
    world.ok(feedOn({ maxChanges: 3, maxAgeMs: 1000 }))
    const before = feedEnd(world, bucket)
    world.ok(put('a', 'b', 'c'))
    const between = feedEnd(world, bucket)
    world.ok(put('d'))
    world.nowMs += 500
    world.ok(put('e'))
    trim()
    expect([refusalOf(before), keysOf({ after: between })]).to.deep.equal(['CHANGED cursor-trimmed', ['d', 'e']])
    world.nowMs = trimWork(world, number())!.dueMs - 1
    trim()
    expect(keysOf()).to.deep.equal(['d', 'e'])
    world.nowMs++
    trim()
    expect([keysOf(), world.count('f')]).to.deep.equal([['e'], 2])
  })

  it('removes the feed of a deleted bucket in bounded entries, and leaves that of its successor', () => {
    const [old, cursor] = [number(), feedEnd(world, bucket)]
    for (let i = 0; i < 11; i++) world.runGroup([put(...numbered(100)), remove(numbered(100))])
    world.ok({ kind: 'deleteBucket', name: bucket })
    expect(world.effects).to.deep.include({ kind: 'feed', bucket: old })
    world.runGroup([{ kind: 'createBucket', name: bucket, commitId: nextId() }, feedOn(), put('new')])
    world.ok({ kind: 'trimFeed', bucket: old })
    expect([world.written, trimWork(world, old)?.isRemoving]).to.deep.equal([2050, true])
    world.ok({ kind: 'trimFeed', bucket: old })
    expect([world.count('f'), trimWork(world, old), keysOf()]).to.deep.equal([2, undefined, ['new']])
    expect(refusalOf(cursor)).to.equal('CHANGED cursor-foreign')
  })

  it('reports a change that a recovery lost, and trims past it', () => {
    for (const key of numbered(5)) world.ok(put(key))
    world.map.delete(nameOfKey(feedKeys.change(number(), 0)))
    expect(refusalOf('start')).to.equal('CHANGED cursor-trimmed')
    trim()
    expect(keysOf()).to.deep.equal(['k1', 'k2', 'k3', 'k4'])
  })

  it('switches a feed on within a transaction, and leaves an existing one as it is', () => {
    const endAfterEnsure = (): string => {
      const tx = new Transaction(new StateView(world, world.applied()), world.index + 1, 1, world.nowMs)
      ensureFeed(tx, bucket)
      return feedEnd(tx, bucket)
    }
    expect(endAfterEnsure()).to.equal(feedEnd(world, bucket))
    world.ok(feedOff())
    expect(parseCursor(endAfterEnsure()).life).to.equal(world.index + 1)
  })

  interface Held {
    readonly key: string
    readonly id: string
    readonly sequence: number
    readonly size: number
    readonly isMarker: boolean
  }
  const sorted = (held: Held[]): Held[] =>
    held.toSorted((a, b) => a.key.localeCompare(b.key) || a.sequence - b.sequence)

  function stored(): Held[] {
    const held = (key: string, object: ObjectRecord, isMarker: boolean): Held[] => [
      { key, id: versionIdOf(object), sequence: sequenceOf(object), size: object.size, isMarker },
    ]
    return [...world.map].flatMap(([name, value]) => {
      const at = Uint8Array.from(name, (char) => char.charCodeAt(0))
      if (name[0] === 'o') return held(keyParts.objectKey(at), decode(objectRecord, value), false)
      if (name[0] !== 'W') return []
      const { object, isMarker } = decode(historyRecord, value)
      return held(keyParts.historyKey(at), object, isMarker)
    })
  }

  function replay(held: Held[], { key, kind, versionId: id = 'null', sequence, previous, size }: Change): Held[] {
    const own = held.filter((one) => one.key === key)
    const others = held.filter((one) => one.key !== key || one.id !== id)
    if (kind === 'put' || kind === 'delete-marker') {
      expect(previous).to.equal(Math.max(0, ...own.map((one) => one.sequence)))
      return [...others, { key, id, sequence, size, isMarker: kind === 'delete-marker' }]
    }
    expect(own.find((one) => one.id === id)).to.include({ sequence, size })
    return kind === 'delete' ? others : held
  }

  it('reproduces the bucket when it is replayed, in pages of any size', async () => {
    const key = fc.constantFrom('a', 'b', 'c')
    const steps = fc.array(fc.tuple(fc.nat(9), key, key, fc.nat(20)), { maxLength: 50, size: 'max' })
    await fc.assert(
      fc.property(steps, fc.integer({ min: 1, max: 4 }), (all, limit) => {
        reset()
        let held: Held[] = []
        let after = 'start'
        for (const [choice, one, other, pick] of all) {
          const versions = stored()
          const version = versions[pick % Math.max(1, versions.length)] ?? { key: one, id: 'null' }
          const commands = [
            () => tenBytes(one),
            () => put(one, other),
            () => copy(one, other),
            () => commit([emptyPut(one), { kind: 'delete', bucket, key: other, condition: anyCondition }]),
            () => remove([one, other]),
            () => remove([version.key, version.key], version.id),
            () => remove([version.key], version.id),
            () => tag(version.key, version.id),
            () => (pick < 10 ? versioning('Enabled') : put(one)),
            () => (pick < 10 ? versioning('Suspended') : put(one)),
          ]
          world.run(commands[choice]!())
          if (pick % 3 > 0) continue
          while (feedBacklog(world, bucket, after).changes > 0) {
            const page = read({ after, limit })
            held = page.changes.reduce(replay, held)
            after = page.cursor
          }
          expect(sorted(held)).to.deep.equal(sorted(stored()))
        }
      }),
      { numRuns: 60 },
    )
  })
})
