/** The replicator's supervisor against a fake table of jobs, on a manual clock. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { jobLimits } from '../../../src/model/replication/jobs.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import type { JobRun, JobRunner } from '../../../src/replication/jobs/types.ts'
import { withSignal } from '../../../src/sdk/call/scope.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { silentMetrics } from '../../support/fakes/sinks.ts'
import { codeOf } from '../../support/outcomes.ts'
import { FakeJobs, pass } from './fake-jobs.ts'

const never = new Promise<void>(() => undefined)
const untilAborted: JobRunner = ({ signal }) => withSignal(never, signal)

let clock: ManualClock
let jobs: FakeJobs
let runs: (JobRun & { readonly holder: string; readonly startMs: number })[]
const active = (): string[] =>
  runs.filter(({ signal }) => !signal.aborted).map(({ holder, job }) => `${holder}:${job.name}`)

function start(holder: string, runner: JobRunner = untilAborted, link = jobs.connect()) {
  const { log, events } = recordingLog()
  const entropy = { unit: () => 0.999, bytes: (length: number) => new Uint8Array(length) }
  const webhook: JobRunner = (run) => {
    runs.push({ ...run, holder, startMs: clock.monotonicMs() })
    return runner(run)
  }
  const env = { clock, entropy, log, metrics: silentMetrics }
  const supervisor = new Supervisor({ env, store: link.store, holder, runners: { webhook } })
  const stopping = new AbortController()
  return { supervisor, link, events, stop: () => stopping.abort(), ended: supervisor.run(stopping.signal) }
}

function reset(): void {
  clock = new ManualClock()
  jobs = new FakeJobs(clock)
  runs = []
}

describe("the replicator's leases", () => {
  beforeEach(reset)

  it('runs each unpaused job of a known kind once, and renews its lease', async () => {
    jobs.add('first')
    jobs.add('paused', { paused: true })
    jobs.add('other', { kind: 'replication' })
    const { supervisor, link } = start('a')
    await pass(clock, 0)
    jobs.add('second')
    await pass(clock, 60_000)
    expect(runs.map(({ secret }) => secret)).to.deep.equal(['secret of first', 'secret of second'])
    expect([active().length, supervisor.held, jobs.get('first').holder]).to.deep.equal([2, 2, 'a'])
    expect(link.lists).to.be.below(8)
  })

  it('aborts a run that cannot renew before a standby takes the job', async () => {
    jobs.add('job')
    const first = start('a')
    await pass(clock, 0)
    const standby = start('b')
    await pass(clock, 20_000)
    expect([active(), standby.supervisor.notReady()]).to.deep.equal([['a:job'], undefined])
    first.link.isCut = true
    for (let waitedMs = 0; waitedMs < jobLimits.leaseMs + 1500; waitedMs += 50) {
      await pass(clock, 50)
      expect(active().length).to.be.below(2)
    }
    expect(active()).to.deep.equal(['b:job'])
    first.link.isCut = false
    await pass(clock, 40_000)
    expect([active(), first.supervisor.held]).to.deep.equal([['b:job'], 0])
  })

  it("releases its leases at a stop, after the run's last save", async () => {
    jobs.add('job')
    const first = start('a', (run) => untilAborted(run).catch(async () => void (await run.save({ state: 'last' }))))
    await pass(clock, 0)
    start('b')
    await pass(clock, 3000)
    first.stop()
    await first.ended
    expect(jobs.get('job').holder).to.equal(undefined)
    await pass(clock, 1100)
    expect([active(), runs[1]?.job.state]).to.deep.equal([['b:job'], 'last'])
  })

  it('takes the lease of a dead process with the same id at once', async () => {
    jobs.add('job')
    const dead = start('a')
    await pass(clock, 0)
    dead.link.isCut = true
    start('a')
    await pass(clock, 0)
    expect(runs).to.have.length(2)
  })

  it('stops although a run ignores its signal, and refuses its later saves', async () => {
    jobs.add('job')
    const { stop, ended } = start('a', () => never)
    await pass(clock, 0)
    stop()
    await pass(clock, 3100)
    await ended
    expect(await codeOf((runs[0] as JobRun).save({ state: 'late' }))).to.equal('CANCELLED')
  })
})

describe("the replicator's runs", () => {
  beforeEach(reset)

  it('follow a change, a pause and a removal without waiting for a timer', async () => {
    jobs.add('job')
    start('a')
    const seen = []
    for (const change of [{ spec: 'new' }, { paused: true }, { paused: false }, undefined]) {
      await pass(clock, 0)
      if (change === undefined) jobs.remove('job')
      else jobs.change('job', change)
      await pass(clock, 0)
      seen.push([active().length, runs.length, change && jobs.get('job').holder])
    }
    expect(seen).to.deep.equal([
      [1, 2, 'a'],
      [0, 2, undefined],
      [1, 3, 'a'],
      [0, 3, undefined],
    ])
    expect(runs[1]?.job.spec).to.equal('new')
  })

  it('follow a change that only a renewal shows', async () => {
    jobs.add('job')
    start('a')
    await pass(clock, 0)
    jobs.change('job', { spec: 'new' }, false)
    await pass(clock, 3000)
    expect([active().length, runs.at(-1)?.job.spec]).to.deep.equal([1, 'new'])
  })

  it('restart after an error within 3 s, store it in the flows and log it once', async () => {
    const counts = { copyObjects: 0, copyBytes: 0, feedChanges: 0, feedBytes: 0 }
    const flow = { direction: 'in', phase: 'following', cursor: 'c', completeToMs: 7, ...counts, error: '' } as const
    jobs.add('job')
    const { events } = start('a', async ({ save }) => {
      await save({ flows: [flow] })
      throw new StoreError('UNAVAILABLE', 'the link is cut')
    })
    await pass(clock, 20_000)
    const gaps = runs.slice(1).map(({ startMs }, at) => startMs - (runs[at]?.startMs ?? 0))
    expect(gaps.slice(0, 6)).to.deep.equal([200, 400, 800, 1600, 3000, 3000])
    expect(new Set(runs.map(({ generation }) => generation)).size).to.equal(runs.length)
    expect(jobs.get('job').flows).to.deep.equal([{ ...flow, error: 'the link is cut' }])
    expect(events.filter(({ level }) => level === 'warn')).to.have.length(1)
  })

  it('restart after a return at a bounded rate', async () => {
    jobs.add('job')
    start('a', async () => undefined)
    await pass(clock, 1000)
    expect(runs).to.have.length(21)
  })

  it('wait for an unreachable cluster, but not for one that refuses the replicator', async () => {
    jobs.add('job')
    const link = Object.assign(jobs.connect(), { isCut: true })
    const { supervisor } = start('a', untilAborted, link)
    await pass(clock, 30_000)
    expect(supervisor.notReady()).to.be.a('string')
    link.isCut = false
    await pass(clock, 8000)
    expect([supervisor.notReady(), active()]).to.deep.equal([undefined, ['a:job']])
    const refused = Object.assign(jobs.connect(), { refusal: new StoreError('PERMISSION_DENIED', 'no') })
    expect(await codeOf(start('b', untilAborted, refused).ended)).to.equal('PERMISSION_DENIED')
  })
})
