/**
 * Runs the drill lose-site on two disposable clusters: replication from site A to site B, the loss of A, a forced
 * failover, the return of A and a planned failback. An error after the kill ends in a report, which keeps the figures
 * that were measured until then.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { FlowDirection, Job } from '../../model/replication/jobs.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { addRule } from '../../replication/admin/add.ts'
import { plannedFailover } from '../../replication/admin/requests.ts'
import { verifyRule } from '../../replication/admin/verify.ts'
import type { Site } from '../../replication/copy/types.ts'
import type { Remote } from '../../replication/jobs/types.ts'
import { ruleName, stateOf } from '../../replication/rule/rule.ts'
import { Scope, sleep, throwIfAborted, withSignal } from '../../sdk/call/scope.ts'
import { measureDefaultMs, recoveryTimeoutDefaultMs, untilHealthy, warmDefaultMs } from '../run.ts'
import {
  type DrillEvent,
  type DrillPhase,
  type DrillReport,
  type DrillRequest,
  type TimelineName,
  timelineNames,
  type TimelinePoint,
} from '../types.ts'
import { firstWrites, judge, nameOf, type Observations } from './judge.ts'
import { readBack } from './read-back.ts'
import { loseSite } from './summary.ts'
import { type SiteName, type Stores, type Write, WriteLoad } from './write-load.ts'

export interface TwoSiteWorld {
  readonly clock: Clock
  readonly entropy: Pick<Entropy, 'bytes'>
  readonly stores: Stores
  /** How the replicator of site A reaches site B. */
  readonly remote: Remote
  /** Both act on all processes of site A, including its replicator. `killA` sends its signals before it returns. */
  killA(): Promise<void>
  startA(): Promise<void>
  readonly cluster: DrillReport['cluster']
}

const bucket = 'holdfast-drill'
const pollMs = 100

class SiteDrill {
  readonly #world: TwoSiteWorld
  readonly #request: DrillRequest
  readonly #emit: (event: DrillEvent) => void
  readonly #signal: AbortSignal
  readonly #load: WriteLoad
  /** The wall clock minus the monotonic clock. */
  readonly #offsetMs: number
  readonly #steps: { readonly atMs: number; readonly text: string }[] = []
  readonly #points = new Map<TimelineName, TimelinePoint>()

  constructor(world: TwoSiteWorld, request: DrillRequest, emit: (event: DrillEvent) => void, signal: AbortSignal) {
    const { clock, stores } = world
    this.#world = world
    this.#request = request
    this.#emit = emit
    this.#signal = signal
    this.#offsetMs = clock.wallMs() - clock.monotonicMs()
    this.#load = new WriteLoad({
      clock,
      stores,
      bucket,
      seed: request.seed ?? 1,
      signal,
      onSlice: (slice) => {
        const atMs = Math.round(slice.atMs + this.#offsetMs)
        emit({ kind: 'load', atMs, slice: { ...slice, atMs } })
      },
    })
  }

  async run(): Promise<DrillReport> {
    try {
      await this.#prepare()
      const seen = await this.#kill()
      try {
        await this.#failOver(seen)
        await this.#bringBack(seen)
        await this.#failBack(seen)
        await this.#verify(seen)
      } catch (error) {
        throwIfAborted(this.#signal)
        if (!isStoreError(error)) throw error
        seen.stopped = error.message
      }
      return this.#report(seen)
    } finally {
      await this.#load.close()
    }
  }

  #site(name: SiteName): Site {
    return { store: this.#world.stores[name], bucket }
  }

  #phase(phase: DrillPhase): void {
    this.#emit({ kind: 'phase', atMs: this.#world.clock.wallMs(), phase })
  }

  #step(text: string): void {
    const step = { atMs: this.#world.clock.wallMs(), text }
    this.#steps.push(step)
    this.#emit({ kind: 'step', ...step })
  }

  #point({ killedMs }: Observations, name: TimelineName, what: string, atMs = this.#world.clock.wallMs()): void {
    const point = { name, atMs: Math.round(atMs - killedMs), what }
    this.#points.set(name, point)
    this.#emit({ kind: 'point', atMs, point })
  }

  #measure(): Promise<void> {
    return sleep(this.#world.clock, this.#request.measureMs ?? measureDefaultMs, this.#signal)
  }

  /** Runs `work` within the recovery timeout. Throws TIMEOUT. */
  async #within<T>(what: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const timeoutMs = this.#request.patienceMs ?? recoveryTimeoutDefaultMs
    const scope = new Scope(this.#world.clock, { signal: this.#signal, timeoutMs }, what)
    try {
      return await withSignal(work(scope.signal), scope.signal)
    } catch (error) {
      throwIfAborted(this.#signal)
      if (!scope.signal.aborted) throw error
      throw new StoreError('TIMEOUT', `${what} took more than ${timeoutMs} ms: raise --recovery-timeout`, {
        cause: error,
      })
    } finally {
      scope.close()
    }
  }

  /** Waits until the rule follows the feed in `direction`. */
  #following(what: string, direction: FlowDirection): Promise<Job> {
    const { clock, stores } = this.#world
    let lastError = ''
    return this.#within(what, async (signal) => {
      for (; ; await sleep(clock, pollMs, signal)) {
        const job = await stores.A.admin.jobs.get(ruleName(bucket), { signal })
        const { phase, error = '' } = job.flows[0] ?? {}
        if (error !== '' && error !== lastError) this.#step(`the rule reports: ${error}`)
        lastError = error
        if (stateOf(job).direction === direction && phase === 'following' && error === '') return job
      }
    })
  }

  /** Waits until the replica has all changes up to now, so that the figures do not include the backlog of a full copy. */
  #caughtUp(replica: SiteName): Promise<void> {
    const { clock, stores } = this.#world
    const nowMs = clock.wallMs()
    return this.#within(`the catch-up of site ${replica}`, async (signal) => {
      while (((await stores[replica].replica.pairing(bucket, { signal }))?.completeToMs ?? 0) < nowMs) {
        await sleep(clock, pollMs, signal)
      }
    })
  }

  #firstWrite(what: string, which: 'atB' | 'backAtA'): Promise<Write> {
    return this.#within(what, async (signal) => {
      for (; ; await withSignal(this.#load.nextWrite(), signal)) {
        const write = firstWrites(this.#load.writes)[which]
        if (write !== undefined) return write
        throwIfAborted(signal)
      }
    })
  }

  async #prepare(): Promise<void> {
    const { clock, entropy, stores, remote } = this.#world
    const signal = this.#signal
    this.#phase('start')
    for (const store of [stores.A, stores.B]) {
      await untilHealthy({ clock, store }, signal)
      await store.buckets.create(bucket, { config: { versioning: 'Enabled' }, signal })
    }
    this.#phase('warm-up')
    this.#load.start('A')
    await sleep(clock, this.#request.warmMs ?? warmDefaultMs, signal)
    const sites = { source: this.#site('A'), destination: this.#site('B'), remote, target: `site-b/${bucket}` }
    await addRule({ ...sites, prefix: '', twoWay: false, deletes: true, bytesPerSecond: 0 }, entropy, signal)
    this.#step('added a replication rule from site A to site B')
    await this.#following('the first copy', 'out')
    await this.#caughtUp('B')
    this.#phase('baseline')
    await this.#measure()
  }

  async #kill(): Promise<Observations> {
    this.#phase('failure')
    // Right after an acknowledgement, at least that write has had no time to arrive.
    await this.#within('a write at site A', () => this.#load.nextWrite())
    throwIfAborted(this.#signal)
    const seen = { writes: this.#load.writes, killedMs: this.#world.clock.wallMs() }
    const killed = this.#world.killA()
    this.#point(seen, 'T0', 'killed all nodes and the replicator of site A', seen.killedMs)
    await killed
    await this.#load.cancel()
    return seen
  }

  async #failOver(seen: Observations): Promise<void> {
    const { replica } = this.#world.stores.B
    const ofA = [...seen.writes]
    const promoted = await this.#within('the promotion of site B', async (signal) => {
      const id = (await replica.pairing(bucket, { signal }))?.id ?? ''
      return replica.promote(bucket, { id, forced: true, signal })
    })
    seen.completeToMs = promoted.promotion?.completeToMs ?? promoted.completeToMs
    this.#point(seen, 'T1', 'site B is promoted by a forced failover')
    this.#load.start('B')
    const first = await this.#firstWrite('the first write at site B', 'atB')
    this.#point(seen, 'T2', 'site B acknowledged its first write', first.acknowledgedMs)
    seen.promoted = await readBack(this.#site('B'), ofA, this.#signal)
    this.#step(`site B lacks ${seen.promoted.absent.length} of the ${ofA.length} writes that site A acknowledged`)
    await this.#measure()
  }

  async #bringBack(seen: Observations): Promise<void> {
    const signal = this.#signal
    this.#phase('recovery')
    this.#step('starting site A again')
    await this.#within('the start of site A', () => this.#world.startA())
    const job = await this.#following('the reversal of the rule', 'in')
    this.#point(seen, 'T3', 'the rule is reversed, and site A is the replica of site B')
    const listed = new Set<string>()
    for await (const note of this.#world.stores.A.admin.jobs.notes(job, 'stranded', { signal })) {
      listed.add(nameOf(note))
    }
    seen.reversed = { ...(await readBack(this.#site('B'), seen.promoted?.absent ?? [], signal)), listed }
    this.#step(`stranded writes that the rule lists: ${listed.size}`)
  }

  async #failBack(seen: Observations): Promise<void> {
    const { clock, stores } = this.#world
    await this.#caughtUp('A')
    const job = await this.#following('the reversal of the rule', 'in')
    this.#step('failing back to site A under load')
    this.#load.followsPrimary = true
    seen.refused = this.#load.refused
    await this.#within('the failback', (signal) => plannedFailover({ store: stores.A, clock, signal }, job))
    const first = await this.#firstWrite('the first write after the failback', 'backAtA')
    this.#point(seen, 'T4', 'site A acknowledged its first write after a planned failover', first.acknowledgedMs)
    await this.#measure()
  }

  async #verify(seen: Observations): Promise<void> {
    const { clock, stores } = this.#world
    const [a, b] = [this.#site('A'), this.#site('B')]
    this.#phase('verification')
    await this.#within('the last writes', () => this.#load.stop())
    await this.#load.close()
    const job = await this.#following('the return of the rule', 'out')
    // This also waits for the changes that are still on their way.
    const { differences } = await this.#within('the comparison of the sites', (signal) =>
      verifyRule({ store: stores.A, clock, signal }, job, { out: a, in: b }, () => undefined),
    )
    const [A, B] = await Promise.all([readBack(a, seen.writes, this.#signal), readBack(b, seen.writes, this.#signal)])
    seen.final = { A, B, differences }
  }

  #report(seen: Observations): DrillReport {
    const { clock, cluster } = this.#world
    const { series, writes, startMs, failed, errors } = this.#load
    const judged = judge(seen)
    const sinceKill = ({ atMs, text }: { atMs: number; text: string }): { atMs: number; text: string } => ({
      atMs: Math.round(atMs - seen.killedMs),
      text,
    })
    const killedMs = seen.killedMs - this.#offsetMs
    const lastWriteMs = (writes.at(-1)?.acknowledgedMs ?? seen.killedMs) - this.#offsetMs
    const endMs = seen.final === undefined ? clock.monotonicMs() : lastWriteMs
    const puts = writes.filter(({ kind }) => kind === 'put').length
    const report = {
      scenario: loseSite,
      passed: judged.failures.length === 0,
      ...judged,
      t0Ms: Math.round(seen.killedMs),
      timeline: timelineNames.map((name) => this.#points.get(name) ?? { name, atMs: null, what: 'not reached' }),
      steps: this.#steps.map(sinceKill),
      checks: [],
      load: {
        seed: this.#request.seed ?? 1,
        puts,
        gets: 0,
        deletes: writes.length - puts,
        failed,
        errors: errors.map(sinceKill),
        acknowledgedBytes: writes.reduce((sum, { bytes }) => sum + bytes, 0),
        longestGapMs: series.longestGapMs(killedMs, endMs),
      },
      series: series.columns(startMs, endMs, killedMs),
      incidents: [],
      cluster,
    }
    this.#emit({ kind: 'report', atMs: clock.wallMs(), report })
    return report
  }
}

/** Resolves even if the drill failed. Rejects after an abort, or after an error before the kill. */
export function runSiteDrill(
  world: TwoSiteWorld,
  request: DrillRequest,
  emit: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  return new SiteDrill(world, request, emit, signal).run()
}
