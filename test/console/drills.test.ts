/** Drills started from the console: one at a time, replayed to late readers, and stopped with the console. */

import { expect } from 'chai'
import type { DrillEvent, DrillReport, DrillRunner } from '../../src/drills/types.ts'
import { DrillManager } from '../../src/console/drills.ts'
import type { DrillView } from '../../src/console/protocol.ts'
import { isStoreError, StoreError } from '../../src/model/errors.ts'
import { until } from '../support/processes.ts'

/** A runner that the test controls. */
class FakeRunner implements DrillRunner {
  readonly scenarios = [{ name: 'kill', title: 'Kill', about: 'it', needs: [] }]
  emit: (event: DrillEvent) => void = () => undefined
  end: (report: DrillReport) => void = () => undefined
  cleaned = 0

  async run(_request: unknown, watch: (event: DrillEvent) => void, signal?: AbortSignal): Promise<DrillReport> {
    this.emit = watch
    try {
      return await new Promise<DrillReport>((resolve, reject) => {
        this.end = resolve
        signal?.addEventListener('abort', () => reject(new StoreError('CANCELLED', 'the drill was stopped')))
      })
    } finally {
      this.cleaned++
    }
  }
}

describe('console: drills', () => {
  let runner: FakeRunner
  let desk: DrillManager

  beforeEach(() => {
    runner = new FakeRunner()
    desk = new DrillManager(runner)
  })

  afterEach(() => desk.close())

  function drill(from = 0): NonNullable<DrillView['drill']> {
    const { drill: shown } = desk.view(from)
    if (shown === null) throw new Error('there is no drill')
    return shown
  }

  function refusal(scenario: string): string {
    try {
      desk.start(scenario)
      return 'started'
    } catch (error) {
      return isStoreError(error) ? error.code : String(error)
    }
  }

  it('run one at a time, and only those that are listed', () => {
    expect(refusal('rm -rf')).to.equal('NOT_FOUND')
    expect(desk.view(0).drill).to.equal(null)
    expect(refusal('kill')).to.equal('started')
    expect(refusal('kill')).to.equal('ALREADY_EXISTS')
  })

  it('send each reader only new events, and all events to a late reader', async () => {
    desk.start('kill')
    runner.emit({ kind: 'phase', atMs: 1, phase: 'failure' })
    runner.emit({ kind: 'point', atMs: 70, point: { name: 'T0', atMs: 0, what: 'killed' } })
    for (let atMs = 0; atMs < 500; atMs += 100) {
      runner.emit({ kind: 'load', atMs, slice: { atMs, done: 1, failed: 0, meanMs: 1, maxMs: 1 } })
    }
    expect(drill().slices).to.have.lengthOf(5)
    expect(drill(3)).to.deep.include({ slicesFrom: 3, t0Ms: 70, phase: 'failure', state: 'running' })
    expect(drill(3).slices.map(({ atMs }) => atMs)).to.deep.equal([300, 400])
    expect(drill(99)).to.deep.include({ slicesFrom: 5, slices: [] })
    runner.end({ passed: true } as DrillReport)
    await until('it is done', () => drill().state === 'done')
    expect(desk.report?.passed).to.equal(true)
    expect(refusal('kill')).to.equal('started')
    expect(drill()).to.deep.include({ number: 2, slices: [], steps: [] })
  })

  it('end with the console, which waits until everything is cleaned up', async () => {
    desk.start('kill')
    await desk.close()
    expect(runner.cleaned).to.equal(1)
    expect(drill()).to.deep.include({ state: 'failed', error: 'the drill was stopped' })
  })
})
