/** Jobs in the state machine: leases, note totals and lag. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type LagFacts, lagOf } from '../../../../src/core/meta/jobs/lag.ts'
import { mustJob, readJobState, readJobTable } from '../../../../src/core/meta/jobs/read.ts'
import { type Command, encodeCommand } from '../../../../src/core/meta/schema/commands.ts'
import { type FlowProgress, jobLimits, type JobNote, noteKinds } from '../../../../src/model/replication/jobs.ts'
import { id, World } from '../world.ts'

const named = { of: 'replication', name: 'photos' } as const
const secret = { sealed: new Uint8Array(), masterKeyCheck: '' }
const create = {
  kind: 'createJob',
  ...named,
  bucket: 'photos',
  target: '',
  spec: '',
  state: '',
  flows: [],
  secret,
} as const
const unchanged = { kind: 'changeJob', ...named, ifRevision: [], spec: [], paused: [], secret: [], clear: [] } as const

function withJob(): World {
  const world = World.founded(1, 3)
  world.ok(create)
  return world
}

const jobOf = (world: World) => mustJob(world, { kind: named.of, name: named.name })

/** The generation, or 0. */
function acquire(world: World, holder: string): number {
  const reply = world.ok({ kind: 'acquireJob', ...named, holder })
  return reply.kind === 'job' ? reply.generation : Number.NaN
}

function save(world: World, generation: number, fields: Partial<Extract<Command, { kind: 'saveJob' }>> = {}) {
  const empty = { state: [], flowList: [], addNotes: [], removeNotes: [] }
  return { number: jobOf(world).number, generation, ...empty, ...fields, kind: 'saveJob' } as const
}

function note(key: string, bytes = 1, kind: JobNote['kind'] = 'parked'): JobNote {
  return { kind, key, versionId: '', bytes, timeMs: 0, reason: '', data: '' }
}

describe('meta state: jobs', () => {
  it('needs cluster version 3, and holds a bounded number of jobs', () => {
    World.founded(1, 2).refused(create, 'INCOMPATIBLE_VERSION')
    const world = World.founded(1, 3)
    for (let at = 0; at < jobLimits.jobsMax; at++) world.ok({ ...create, name: `job-${at}` })
    world.refused(create, 'QUOTA_EXCEEDED')
  })

  it('accepts saves only from the latest grant, and grants only a free or expired lease', async () => {
    const step = fc.record({
      action: fc.constantFrom('acquire', 'acquire', 'save', 'save', 'release', 'recover'),
      holder: fc.constantFrom('a', 'b', 'c'),
      afterMs: fc.constantFrom(0, 1, 4000, jobLimits.leaseMs - 1, jobLimits.leaseMs),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
        const world = withJob()
        const generations = new Map<string, number>()
        let current: { holder: string; untilMs: number } | undefined
        for (const { action, holder, afterMs } of steps) {
          world.nowMs += afterMs
          const renewed = { holder, untilMs: world.nowMs + jobLimits.leaseMs }
          const [isOwn, generation] = [current?.holder === holder, generations.get(holder) ?? 0]
          if (action === 'acquire') {
            const granted = acquire(world, holder)
            expect(granted > 0).to.equal(isOwn || current === undefined || current.untilMs <= world.nowMs)
            if (granted === 0) continue
            expect(granted).to.be.above(Math.max(0, ...generations.values()))
            generations.set(holder, granted)
            current = renewed
          } else if (action === 'recover') {
            world.ok({ kind: 'recovered', incarnation: world.cluster().incarnation + 1 })
            current = undefined
          } else if (action === 'release') {
            world.ok({ kind: 'releaseJob', number: jobOf(world).number, generation })
            if (isOwn) current = undefined
          } else if (isOwn) {
            world.ok(save(world, generation, { state: [holder] }))
            expect(readJobState(world, jobOf(world).number)).to.equal(holder)
            current = renewed
          } else world.refused(save(world, generation, { state: [holder] }), 'FENCED')
        }
      }),
    )
  })

  it('writes one record for a save that only renews', () => {
    const world = withJob()
    world.ok(save(world, acquire(world, 'a')))
    expect(world.written, 'the lease and the applied record').to.equal(2)
  })

  it('gives a repeated acquire of a session its first generation', () => {
    const world = withJob()
    world.ok({ kind: 'openSession', session: id(5), ttlMs: 60_000 })
    const body = encodeCommand({ kind: 'acquireJob', nowMs: 0, ...named, holder: 'a' })
    const call = { kind: 'inSession', session: id(5), sequence: 1, lowest: 1, body } as const
    const first = world.ok(call)
    expect(world.ok(call)).to.deep.equal(first)
    expect(first).to.include({ generation: jobOf(world).lease.generation })
  })

  it('keeps the totals equal to the stored notes, and leaves no record after a removal', async () => {
    const keys = ['a', 'a/b', 'b', 'c']
    const one = fc.tuple(fc.constantFrom(...keys), fc.nat(1000), fc.constantFrom(...noteKinds))
    const notes = fc.array(one.map((fields) => note(...fields)))
    const clear = fc.option(fc.constantFrom(...noteKinds), { freq: 2 })
    await fc.assert(
      fc.property(fc.array(fc.record({ addNotes: notes, removeNotes: notes, clear })), (steps) => {
        const world = withJob()
        const generation = acquire(world, 'a')
        const model = { parked: new Map<string, number>(), conflict: new Map(), stranded: new Map() }
        const sweep = (): void => {
          for (const set of readJobTable(world).droppedNoteSets) {
            world.ok({ kind: 'sweepJobNotes', set, notes: keys.map((key) => note(key)), isLast: true })
          }
        }
        for (const { addNotes, removeNotes, clear: cleared } of steps) {
          world.ok(save(world, generation, { addNotes, removeNotes }))
          for (const { kind, key } of removeNotes) model[kind].delete(key)
          for (const { kind, key, bytes } of addNotes) model[kind].set(key, bytes)
          if (cleared !== null) {
            world.ok({ ...unchanged, clear: [cleared] })
            model[cleared].clear()
          }
          for (const kind of noteKinds) {
            const bytes = [...model[kind].values()].reduce((sum: number, size: number) => sum + size, 0)
            expect(jobOf(world).progress.notes[kind]).to.include({ count: model[kind].size, bytes, dropped: 0 })
          }
          sweep()
          expect(world.count('z')).to.equal(model.parked.size + model.conflict.size + model.stranded.size)
        }
        world.ok({ kind: 'removeJob', ...named })
        sweep()
        expect([world.count('z'), world.count('J')]).to.deep.equal([0, 1])
      }),
    )
  })

  it('counts notes beyond the limit as dropped, and sweeps no set that is in use', () => {
    const world = withJob()
    const generation = acquire(world, 'a')
    for (let from = 0; from <= jobLimits.notesMax; from += 250) {
      world.ok(save(world, generation, { addNotes: Array.from({ length: 250 }, (_, at) => note(`k${from + at}`)) }))
    }
    world.ok(save(world, generation, { addNotes: [note('k0', 6)] }))
    const { set, ...totals } = jobOf(world).progress.notes.parked
    expect(totals).to.deep.equal({ count: jobLimits.notesMax, bytes: jobLimits.notesMax + 5, dropped: 250 })
    world.ok({ kind: 'sweepJobNotes', set, notes: [note('k0')], isLast: true })
    expect(world.count('z')).to.equal(jobLimits.notesMax)
  })
})

describe('meta state: the lag of a job', () => {
  const counts = { copyObjects: 0, copyBytes: 0, feedChanges: 7, feedBytes: 70 }
  const out: FlowProgress = {
    direction: 'out',
    phase: 'following',
    cursor: 'some',
    completeToMs: 40_000,
    ...counts,
    error: '',
  }
  const backlogs = new Map([
    ['some', { changes: 2, bytes: 20, firstMs: 95_000 }],
    ['none', { changes: 0, bytes: 0, firstMs: undefined }],
  ])
  const facts: LagFacts = {
    nowMs: 100_000,
    hasHolder: true,
    obstacle: '',
    bucketCreatedMs: 10_000,
    backlog: (cursor) => backlogs.get(cursor),
  }
  function lag(flows: readonly FlowProgress[], addNotes: readonly JobNote[] = [], hasHolder = true) {
    const world = withJob()
    world.ok(save(world, acquire(world, 'a'), { flowList: [flows], addNotes }))
    const { state, lagSeconds, lagObjects, lagBytes } = lagOf(jobOf(world), { ...facts, hasHolder })
    return [state, lagSeconds, lagObjects, lagBytes]
  }

  it('comes from the feed for a flow that sends', () => {
    expect(lag([out])).to.deep.equal(['following', 5, 2, 20])
    expect(lag([{ ...out, cursor: 'none' }], [], false)).to.deep.equal(['waiting', 0, 0, 0])
  })

  it('comes from the saved time if the feed does not show all that is missing', () => {
    expect(lag([{ ...out, cursor: 'trimmed', error: 'x' }])).to.deep.equal(['broken', 60, 7, 70])
    expect(lag([{ ...out, cursor: 'none' }], [note('a', 5)])).to.deep.equal(['following', 60, 1, 5])
    expect(lag([{ ...out, phase: 'copying', copyObjects: 3, copyBytes: 30 }])).to.deep.equal(['copying', 60, 5, 50])
  })

  it('is the age of the bucket before the first copy has ended', () => {
    expect(lag([{ ...out, phase: 'copying', completeToMs: 0 }])).to.deep.equal(['copying', 90, 2, 20])
    expect(lag([])).to.deep.equal(['copying', 90, 0, 0])
  })

  it('takes the seconds of the worse flow, and the objects and bytes of both', () => {
    expect(lag([out, { ...out, direction: 'in', phase: 'held' }])).to.deep.equal(['held', 60, 9, 90])
  })
})
