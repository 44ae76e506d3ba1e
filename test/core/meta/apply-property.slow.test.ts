/** Random command sequences keep every invariant, and give the same state and digest however they are grouped. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { isValidReplica } from '../../../src/core/meta/objects/acks.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { isRecountDue } from '../../../src/core/meta/objects/losses.ts'
import { type ChunkRecord, pageRecord } from '../../../src/core/meta/schema/records.ts'
import { checkInvariants, chunksOf } from './invariants.ts'
import { type Body, type Step, step, Walker } from './walker.ts'
import { id, World } from './world.ts'
import { byForm } from '../../support/form.ts'

/** The whole state in the order of its keys. */
function sortedRows(rows: ReadonlyMap<string, Uint8Array>): [string, Uint8Array][] {
  return [...rows].sort(([a], [b]) => (a < b ? -1 : 1))
}

/**
 * A replica leaves `deleting` only by deletion. A referenced chunk's replica enters it only if enough others are
 * intact.
 */
function checkTransitions(world: World, before: Map<number, ChunkRecord>): void {
  for (const [chunk, after] of chunksOf(world)) {
    for (const replica of before.get(chunk)?.replicas ?? []) {
      const now = after.replicas.find((one) => one.disk === replica.disk)
      if (replica.state === 'deleting' && now !== undefined) expect(now.state).to.equal('deleting')
      if (replica.state === 'deleting' || now?.state !== 'deleting' || after.references + Number(after.pinned) === 0)
        continue
      const sound = after.replicas.filter((one) => one.state === 'current' && world.disk(one.disk).reconciled)
      expect(sound.length).to.be.at.least(after.copies)
    }
  }
}

/** The lowest number of valid replicas among the chunks of a manifest. */
function leastCopies(world: World, manifest: string): number {
  const pages = Array.from({ length: world.manifest(manifest)?.pages ?? 0 }, (_, page) => keys.page(manifest, page))
  const chunks = pages.flatMap((page) => world.get(page, pageRecord) ?? []).map((one) => world.chunk(one.id))
  return Math.min(
    ...chunks.map(({ replicas, copies }) => {
      return Math.min(copies, replicas.filter((replica) => isValidReplica(world.disk(replica.disk), replica)).length)
    }),
  )
}

type Count = Extract<Body, { kind: 'recountUpload' }>

/** The result of the leader's replica count for a staged upload. */
function countOf(world: World, manifest: string): Count {
  world.ok({ kind: 'beginRecount', manifest })
  const losses = world.losses
  const { counts = 0 } = world.manifest(manifest) ?? {}
  return { kind: 'recountUpload', manifest, losses, counts, durable: leastCopies(world, manifest) }
}

/** The leader's steps before it proposes the commit of a staged upload. */
function recountIfDue(world: World, manifest: string): void {
  const staged = world.manifest(manifest)
  const wanted = { copies: 3, concern: 'quorum' } as const
  if (staged?.state !== 'staging' || !isRecountDue(world.cluster(), world.losses, staged, wanted)) return
  world.ok(countOf(world, manifest))
}

/** Uploads that are staging. */
function stagingOf(world: World): string[] {
  return [0, 1, 2].map(id).filter((upload) => world.manifest(upload)?.state === 'staging')
}

/** A staged upload's replica count is correct as long as the upload has seen all losses. */
function checkCounted(world: World): void {
  for (const upload of stagingOf(world)) {
    const { losses, durable } = world.manifest(upload) ?? { losses: 0, durable: 0 }
    if (losses === world.losses) expect(durable).to.be.at.most(leastCopies(world, upload))
  }
}

/** After a chunk loses a replica, only that chunk's upload needs a recount. */
function checkOthers(world: World, before: ReadonlyMap<string, unknown>, changes: readonly { chunk: number }[]): void {
  for (const [upload, known] of before) {
    const own = changes.some(({ chunk }) => world.chunk(chunk).commitId === upload)
    if (!own) expect([world.losses, world.manifest(upload)]).to.deep.equal(known)
  }
}

function play(
  steps: readonly Step[],
  accepted: Map<string, number>,
  version = 1,
): { world: World; log: { body: Body; nowMs: number }[] } {
  const world = World.founded(4, version)
  const walker = new Walker(world)
  const log: { body: Body; nowMs: number }[] = []
  let counts: Count[] = []
  for (const [i, one] of steps.entries()) {
    if (one.do === 'wait') world.nowMs += one.ms
    else if (one.do === 'lease') walker.lease = world.lease()
    else if (one.do === 'register') world.register(`n${one.node}`, [id(0xd0 + one.node)], id(one.start))
    const body = walker.command(one)
    if (body === undefined) continue
    if (one.do === 'finish' && version > 1) recountIfDue(world, id(one.upload))
    const before = chunksOf(world)
    const isNew = one.do === 'finish' && world.manifest(id(one.upload))?.state === 'staging'
    const known = stagingOf(world).map((upload) => [upload, [world.losses, world.manifest(upload)]] as const)
    const reply = world.run(body)
    if (version > 1 && body.kind === 'replicas') checkOthers(world, new Map(known), body.changes)
    if (isNew && version > 1 && reply.ok && reply.kind === 'committed') {
      expect(reply.durable).to.be.within(2, leastCopies(world, id(one.upload)))
    }
    if (reply.ok) accepted.set(one.do, (accepted.get(one.do) ?? 0) + 1)
    log.push({ body, nowMs: world.nowMs })
    checkInvariants(world)
    checkTransitions(world, before)
    if (version === 1) continue
    checkCounted(world)
    if (i % 3 > 0) continue
    // A count takes time, so its result is proposed some steps later.
    for (const count of counts) world.ok(count)
    checkCounted(world)
    counts = stagingOf(world).map((upload) => countOf(world, upload))
  }
  return { world, log }
}

describe('the metadata state machine', () => {
  it('keeps its invariants under random commands', async () => {
    const accepted = new Map<string, number>()
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 20, maxLength: 100, size: 'max' }),
        fc.constantFrom(1, 2),
        (steps, version) => {
          play(steps, accepted, version)
        },
      ),
      { numRuns: 200 },
    )
    for (const kind of [
      'put',
      'copy',
      'stage',
      'finish',
      'abort',
      'drop',
      'reclaim',
      'deleted',
      'trim',
      'unpin',
      'change',
    ]) {
      expect(accepted.get(kind) ?? 0, `accepted ${kind}`).to.be.greaterThan(0)
    }
  })

  it('keeps working after a recovery that lost some records and left others stale', async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 20, maxLength: 60, size: 'max' }),
        fc.array(step, { minLength: 20, maxLength: 60, size: 'max' }),
        fc.iterator(fc.constantFrom('kept', 'kept', 'lost', 'older'), { minLength: Number.POSITIVE_INFINITY }),
        (before, after, fates) => {
          const whole = play(before.slice(10), new Map()).world
          const older = play(before.slice(10, -10), new Map()).world.map
          const world = new World()
          for (const name of new Set([...whole.map.keys(), ...older.keys()])) {
            // Recovery needs the cluster and applied records. Nodes and disks register again.
            const fate = 'ACnki'.includes(name.charAt(0)) ? 'kept' : fates.next().value
            const value = fate === 'lost' ? undefined : (fate === 'older' ? older : whole.map).get(name)
            if (value !== undefined) world.map.set(name, value)
          }
          world.nowMs = whole.nowMs
          world.ok({ kind: 'recovered', incarnation: 2 })
          for (let node = 1; node <= 4; node++) world.register(`n${node}`, [id(0xd0 + node)], id(9))
          const walker = new Walker(world)
          walker.lease = whole.cluster().nextChunk - 65_536
          for (const one of after) {
            const body = walker.command(one)
            if (body !== undefined) world.run(body)
          }
        },
      ),
      { numRuns: byForm(15, 50) },
    )
  })

  it('reaches the same state and digest however entries are grouped', async () => {
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 10, maxLength: 60, size: 'max' }),
        fc.integer({ min: 2, max: 9 }),
        (steps, size) => {
          const once = play(steps, new Map())
          const bodies = once.log.map(({ body }) => body)
          const alone = World.founded()
          alone.lease()
          const grouped = World.founded()
          grouped.lease()
          const replies = bodies.map((body) => alone.run(body))
          const groupedReplies: unknown[] = []
          for (let i = 0; i < bodies.length; i += size)
            groupedReplies.push(...grouped.runGroup(bodies.slice(i, i + size)))
          expect(groupedReplies).to.deep.equal(replies)
          expect(grouped.applied()).to.deep.equal(alone.applied())
          expect(sortedRows(grouped.map)).to.deep.equal(sortedRows(alone.map))
        },
      ),
      { numRuns: byForm(5, 15) },
    )
  })
})
