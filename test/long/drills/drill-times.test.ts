/**
 * Three short drills on real processes. Nothing is lost, and the reported T1 to T4 match what an independent client
 * observed. The tolerances are not checked, because they depend on the machine.
 */

import { expect } from 'chai'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { runDrill } from '../../../src/drills/run.ts'
import { firstProblem } from '../../../src/core/drills/state.ts'
import type { DrillReport, TimelineName } from '../../../src/drills/types.ts'
import { DrillCluster } from '../../../src/main/drill/cluster.ts'
import { findScenario } from '../../../src/main/drill/runner.ts'
import { connect } from '../../../src/main/index.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { Observer, type Span } from '../../support/clients/observer.ts'
import { runCli, until } from '../../support/processes.ts'

const metaFlags = ['--repair-wait-degraded', '500ms', '--repair-wait-at-risk', '500ms']
/** Wide enough for a busy machine, so that only the outage exceeds them. */
const tolerances = { responseTime: 3, throughput: 0.9, errorRate: 1, cpu: 1 }
const quick = { warmMs: 500, measureMs: 2000, patienceMs: 10_000, tolerances }

describe('long: times of drills', () => {
  let cluster: DrillCluster
  let store: Store

  before(async () => {
    cluster = await DrillCluster.start({ proxies: false, metaFlags })
    await cluster.ready()
    store = await connect({ meta: cluster.meta, retryMs: 60_000 })
  })

  after(async () => {
    await store?.close()
    await cluster?.close()
  })

  /** Runs a scenario with an observer. A `disposable` cluster is not restored afterwards. */
  async function drill(name: string, disposable = false): Promise<{ report: DrillReport; onlooker: Observer }> {
    await until('nothing is open', async () => {
      const status = await store.admin.status()
      return status.canLose > 0 && firstProblem(status) === undefined && status.incidents.every(({ open }) => !open)
    })
    // A timeout is the sign of a missing leader. Otherwise the observer waits, because a repair can delay the status for seconds.
    const onlooker = await Observer.start(cluster.meta, name === 'kill-meta-leader' ? 500 : 30_000)
    try {
      const world = {
        clock: createNodeClock(),
        store,
        hands: cluster,
        about: 'a test',
        settings: [],
        disposable,
      }
      const { signal } = new AbortController()
      const report = await runDrill(world, findScenario(name), { scenario: name, ...quick }, () => undefined, signal)
      expect(report.verified.lost).to.deep.equal([])
      expect(report.verified.objects).to.be.greaterThan(48)
      expect(report.timeline.map((point) => point.name)).to.deep.equal(['T0', 'T1', 'T2', 'T3', 'T4'])
      expect(report.checks.map((check) => check.name)).to.deep.equal([
        'response-time',
        'throughput',
        'error-rate',
        'cpu',
      ])
      expect(report.checks.map((check) => check.verdict)).not.to.include('not-measured')
      return { report, onlooker }
    } finally {
      await onlooker.stop()
    }
  }

  /** Expects a timeline point within the observed span, give or take 10 % or 250 ms. */
  function agrees({ t0Ms, timeline }: DrillReport, name: TimelineName, seen: Span): void {
    const atMs = timeline.find((point) => point.name === name)?.atMs
    if (atMs === undefined || atMs === null) throw new Error(`${name} did not come: ${JSON.stringify(timeline)}`)
    const slackMs = Math.max(250, atMs / 10)
    const [from, to] = [seen.fromMs - t0Ms - slackMs, seen.toMs - t0Ms + slackMs]
    expect(atMs, `${name}: ${JSON.stringify(timeline)}`).to.be.within(from, to)
  }

  /** The target node, taken from the first step of the report. */
  const victimOf = ({ steps }: DrillReport): string => steps[0]?.text.split(' ').at(-1) ?? ''

  it('full disk: new chunks go elsewhere, and the reported times match the observer', async () => {
    const { report, onlooker } = await drill('fill-disk')
    const isFull = (status?: ClusterStatus): boolean =>
      status?.nodes.some(({ disks }) => disks.some(({ freeForNewBytes }) => freeForNewBytes === 0)) === true
    agrees(report, 'T1', onlooker.first(report.t0Ms, isFull))
    agrees(report, 'T4', onlooker.heldUp(report.t0Ms))
  })

  it('killed meta leader: another is elected, and the reported gap matches the observer', async () => {
    const { report, onlooker } = await drill('kill-meta-leader')
    const { t0Ms } = report
    const victim = victimOf(report)
    const leads = (status?: ClusterStatus): string | undefined => status?.meta.find(({ role }) => role === 'leader')?.id
    const gap = onlooker.first(t0Ms, (status) => leads(status) !== victim)
    agrees(report, 'T1', gap)
    const after = onlooker.first(t0Ms, (status) => status !== undefined && leads(status) !== victim)
    agrees(report, 'T3', { fromMs: gap.fromMs, toMs: after.toMs })
    agrees(report, 'T4', onlooker.heldUp(t0Ms))
  })

  it('refuses a drill that would interrupt other clients, and changes nothing', async () => {
    const refused = await drill('power-cut').then(
      () => 'it ran',
      (error: Error) => error.message,
    )
    // The first reason varies, because a put in progress may be under-replicated.
    expect(refused).to.match(/^power-cut is refused, nothing was touched: /)
    const unknown = await runCli(['drill', 'kill-everything'])
    expect(unknown.code, unknown.stderr).to.equal(3)
    const scheduled = await runCli(['drill', 'pause-node', '--live', '--yes', '--schedule'])
    expect(scheduled.stdout, scheduled.stderr).to.match(/^0 10 \* \* 2 .* drill pause-node --live --yes$/m)
  })

  it('killed storage node: its replicas are rebuilt, and the reported times match the observer', async () => {
    const { report, onlooker } = await drill('kill-storage-node', true)
    const { t0Ms } = report
    const isAway = (status?: ClusterStatus): boolean =>
      status?.nodes.some(({ id, health }) => id === victimOf(report) && health !== 'up') === true
    const away = onlooker.first(t0Ms, isAway)
    agrees(report, 'T1', away)
    // Puts in progress may also be under-replicated and repaired, but the node held many more chunks.
    const shortBy = (status?: ClusterStatus): number =>
      status === undefined ? 0 : status.chunks.total - status.chunks.full
    let most = 0
    const fewer = onlooker.first(away.toMs, (status) => {
      most = Math.max(most, shortBy(status))
      return status !== undefined && shortBy(status) < most - 15
    })
    agrees(report, 'T2', { fromMs: away.fromMs, toMs: fewer.toMs })
    const short = onlooker.last((status) => shortBy(status) > 15 && isAway(status))
    const areRead = ({ incidents }: ClusterStatus): boolean => incidents.every((one) => one.chunksUnverified === 0)
    const whole = onlooker.first(
      short.toMs,
      (status) => status !== undefined && shortBy(status) === 0 && areRead(status),
    )
    agrees(report, 'T3', { fromMs: short.fromMs, toMs: whole.toMs })
    agrees(report, 'T4', onlooker.heldUp(t0Ms))
  })
})
