/** The states of a task, and the findings that the leader makes of them. */

import { expect } from 'chai'
import { AssertionError } from '../../../src/base/assert.ts'
import { ErrorShare } from '../../../src/gateway/s3/error-share.ts'
import { TaskHealth } from '../../../src/meta/tasks/task-health.ts'
import { TaskTable } from '../../../src/meta/tasks/task-table.ts'
import { asStoreError, StoreError } from '../../../src/model/errors.ts'
import { TaskRegistry } from '../../../src/telemetry/task-registry.ts'
import { TaskReportPace } from '../../../src/wire/task-reports.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

const minute = 60_000

describe('background tasks', () => {
  let clock: ManualClock
  let tasks: TaskRegistry
  let health: TaskHealth
  beforeEach(() => {
    clock = new ManualClock()
    tasks = new TaskRegistry(clock)
    health = new TaskHealth(clock, new TaskTable({ clock, tasks }, 'm1', () => 'alpha'))
  })
  const codes = (...others: string[]): string[] =>
    health.findings(others.map((code) => ({ code }))).map(({ code }) => code)
  async function repeat(times: number, everyMs: number, step: () => unknown): Promise<void> {
    for (let at = 0; at < times; at++) {
      await step()
      clock.advance(everyMs)
    }
  }

  it('fail at the first error with `failsForMs`, and until that long after the last', () => {
    const task = tasks.register('prove parity', { failsForMs: 1440 * minute })
    for (let round = 0; round < 2; round++) {
      task.failed(new Error('wrong'))
      task.succeeded()
      clock.advance(1439 * minute)
      expect(codes()).to.eql(['TASK_FAILING'])
    }
    expect(tasks.list()[0]?.stateMs).to.equal(2 * 1439 * minute)
    clock.advance(minute)
    expect(codes()).to.eql([])
  })

  it('fail when they keep catching their own errors, and recover with one success (task rule 2)', async () => {
    const task = tasks.register('sweep')
    const pass = (): Promise<void> => task.run(async () => task.failed(new Error('no\nluck')))
    await repeat(15, 1000, pass)
    expect(codes()).to.eql([])
    await repeat(15, 1000, pass)
    clock.wallOffsetMs = -1e9
    expect(health.findings([{ code: 'MACHINE_DOWN' }])[0]?.summary).to.equal(
      'task "sweep" of meta m1 on machine alpha has been failing for 30 s: no luck',
    )
    await task.run(async () => undefined)
    expect(codes()).to.eql([])
    expect(tasks.list()[0]).to.include({ successes: 1, failures: 30, successAgeMs: 0, errorAgeMs: 1000 })
  })

  it('fail although passes without work succeed in between', async () => {
    const task = tasks.register('sweep')
    await repeat(12, 5000, () => [task.failed('bad item'), task.succeeded(), task.succeeded()])
    expect(codes()).to.eql(['TASK_FAILING'])
    clock.advance(2 * minute)
    expect(codes()).to.eql([])
  })

  it('fail when each rare piece of work fails, and only the empty retry succeeds', async () => {
    const task = tasks.register('delete')
    await repeat(4, 30 * minute, () => [task.failed('bad item'), task.succeeded()])
    expect(codes()).to.eql(['TASK_FAILING'])
    task.succeeded()
    expect(codes()).to.eql([])
  })

  it('stall only without progress, or when they miss their schedule (task rule 2)', async () => {
    tasks.register('rest')
    const task = tasks.register('scan')
    task.run(() => new Promise(() => undefined)).catch(() => undefined)
    await repeat(100, 4 * minute, () => task.progressed())
    expect(codes()).to.eql([])
    clock.advance(2 * minute)
    expect(codes()).to.eql(['TASK_STALLED'])
    task.close()
    tasks.register('poll', { everyMs: 10 * minute })
    clock.advance(14 * minute)
    expect(codes()).to.eql([])
    clock.advance(2 * minute)
    expect(codes()).to.eql(['TASK_STALLED'])
  })

  it('are no finding while they wait for a machine that is down, but are if none is (task rule 3)', async () => {
    const fail = (): void => tasks.register('copy').failed(new StoreError('UNAVAILABLE', 'no answer'))
    await repeat(60, minute, () => [fail(), expect(codes('MACHINE_DOWN')).to.eql([])])
    expect(health.list()[0]?.tasks[0]).to.deep.include({ state: 'waiting', coveredBy: ['MACHINE_DOWN'] })
    expect(codes()).to.eql([])
    await repeat(3, minute, fail)
    expect(codes()).to.eql(['TASK_FAILING'])
  })

  it('do not run again after a broken assertion, even a wrapped one (task rule 4)', async () => {
    let passes = 0
    const pass = async (): Promise<void> => {
      passes++
      throw asStoreError(new AssertionError('broken'), 'scrub')
    }
    await repeat(2, 1, () =>
      tasks
        .register('scrub')
        .run(pass)
        .catch(() => undefined),
    )
    expect(passes).to.equal(1)
    expect(codes('MACHINE_DOWN')).to.eql(['TASK_STOPPED'])
  })

  it('include a gateway whose requests keep ending in internal errors', async () => {
    const share = new ErrorShare({ clock, tasks })
    await repeat(300, 1000, () => [200, 404, 503].map((status) => share.count(status)))
    expect(codes()).to.eql([])
    await repeat(300, 1000, () => [200, 200, 500].map((status) => share.count(status)))
    expect(codes()).to.eql(['TASK_FAILING'])
  })

  it('stall for a server that stops reporting while its nodes run', () => {
    const table = new TaskTable(
      { clock, tasks },
      'm1',
      () => undefined,
      () => [
        { name: 'beta', upSinceMs: 0, mustReport: false },
        { name: 'old', upSinceMs: 0, mustReport: false },
      ],
    )
    health = new TaskHealth(clock, table)
    const report = (): void => table.reported({ kind: 'server', id: 'beta' }, [{ name: 'x', state: 'ok' }])
    report()
    clock.advance(4 * minute)
    expect(codes()).to.eql([])
    clock.advance(2 * minute)
    expect(health.findings([]).map(({ summary }) => summary)).to.eql([
      'task "report the tasks" of the server on machine beta has made no progress for 6 min',
    ])
    report()
    expect(codes()).to.eql([])
  })

  it('of a user put none of its text into a finding, and are never critical', () => {
    health.table.reported(
      { kind: 'nbd', id: 'forged', machine: 'forged' },
      [{ name: 'forged', state: 'stopped', error: 'forged' }],
      'user:alice',
    )
    const [found] = health.findings([])
    expect(found?.severity).to.equal('warning')
    expect(found?.summary).to.contain('user alice').and.not.to.contain('forged')
  })

  it('are reported twice a minute while all is well', async () => {
    tasks.register('rest')
    const pace = new TaskReportPace({ clock, tasks })
    let reports = 0
    await repeat(600, 1000, () => (reports += pace.take().length))
    expect(reports).to.equal(20)
  })

  it('of one client neither replace nor displace others, and leave the list with their process', () => {
    const many = Array.from({ length: 1000 }, () => ({ name: 'x', state: 'ok' }))
    health.table.reported({ kind: 'nbd', id: '0' }, [{ name: 'merge', state: 'failing' }], 'user:1')
    for (let id = 0; id < 100; id++) health.table.reported({ kind: 'nbd', id: String(id) }, many, 'user:2')
    expect(health.list()).to.have.length(5)
    expect(codes()).to.eql(['TASK_FAILING'])
    clock.advance(2 * minute)
    expect(health.list()).to.eql([])
  })
})
