/**
 * Runs the drill lose-site on two disposable clusters: replication from site A to site B, the loss of A, a forced
 * failover, the return of A and a planned failback. An error after the kill ends in a report, which keeps the figures
 * that were measured until then.
 */

import type { FlowDirection, Job } from '../../model/replication/jobs.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { addRule } from '../../replication/admin/add.ts'
import { plannedFailover } from '../../replication/admin/requests.ts'
import { verifyRule } from '../../replication/admin/verify.ts'
import type { Site } from '../../replication/copy/types.ts'
import type { Remote } from '../../replication/jobs/types.ts'
import { ruleName, stateOf } from '../../replication/rule/rule.ts'
import { sleep, throwIfAborted, withSignal } from '../../sdk/call/scope.ts'
import { Recorder, since } from '../recorder.ts'
import { untilHealthy } from '../run.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../types.ts'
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
  readonly #record: Recorder
  readonly #signal: AbortSignal
  readonly #load: WriteLoad

  constructor(world: TwoSiteWorld, request: DrillRequest, emit: (event: DrillEvent) => void, signal: AbortSignal) {
    const { clock, stores } = world
    this.#world = world
    this.#record = new Recorder({ clock: world.clock, request, emit, signal })
    this.#signal = signal
    this.#load = new WriteLoad({
      clock,
      stores,
      bucket,
      seed: request.seed ?? 1,
      signal,
      onSlice: (slice) => this.#record.slice(slice),
    })
  }

  async run(): Promise<DrillReport> {
    try {
      await this.#prepare()
      const seen = await this.#kill()
      seen.stopped = await this.#record.failureOf(async () => {
        await this.#failOver(seen)
        await this.#bringBack(seen)
        await this.#failBack(seen)
        await this.#verify(seen)
      })
      return this.#report(seen)
    } finally {
      await this.#load.close()
    }
  }

  #site(name: SiteName): Site {
    return { store: this.#world.stores[name], bucket }
  }

  /** Waits until the rule follows the feed in `direction`. */
  #following(what: string, direction: FlowDirection): Promise<Job> {
    const { clock, stores } = this.#world
    let lastError = ''
    return this.#record.within(what, async (signal) => {
      for (; ; await sleep(clock, pollMs, signal)) {
        const job = await stores.A.admin.jobs.get(ruleName(bucket), { signal })
        const { phase, error = '' } = job.flows[0] ?? {}
        if (error !== '' && error !== lastError) this.#record.step(`the rule reports: ${error}`)
        lastError = error
        if (stateOf(job).direction === direction && phase === 'following' && error === '') return job
      }
    })
  }

  /** Waits until the replica has all changes up to now, so that the figures do not include the backlog of a full copy. */
  #caughtUp(replica: SiteName): Promise<void> {
    const { clock, stores } = this.#world
    const nowMs = clock.wallMs()
    return this.#record.within(`the catch-up of site ${replica}`, async (signal) => {
      while (((await stores[replica].replica.pairing(bucket, { signal }))?.completeToMs ?? 0) < nowMs) {
        await sleep(clock, pollMs, signal)
      }
    })
  }

  #firstWrite(what: string, which: 'atB' | 'backAtA'): Promise<Write> {
    return this.#record.within(what, async (signal) => {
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
    this.#record.phase('start')
    for (const store of [stores.A, stores.B]) {
      await untilHealthy({ clock, store }, signal)
      await store.buckets.create(bucket, { config: { versioning: 'Enabled' }, signal })
    }
    this.#record.phase('warm-up')
    this.#load.start('A')
    await this.#record.warmUp()
    const sites = { source: this.#site('A'), destination: this.#site('B'), remote, target: `site-b/${bucket}` }
    await addRule({ ...sites, prefix: '', twoWay: false, deletes: true, bytesPerSecond: 0 }, entropy, signal)
    this.#record.step('added a replication rule from site A to site B')
    await this.#following('the first copy', 'out')
    await this.#caughtUp('B')
    this.#record.phase('baseline')
    await this.#record.measure()
  }

  async #kill(): Promise<Observations> {
    this.#record.phase('failure')
    // Right after an acknowledgement, at least that write has had no time to arrive.
    await this.#record.within('a write at site A', () => this.#load.nextWrite())
    throwIfAborted(this.#signal)
    const seen = { writes: this.#load.writes, killedMs: this.#world.clock.wallMs() }
    const killed = this.#world.killA()
    this.#record.point('T0', 'killed all nodes and the replicator of site A', seen.killedMs)
    await killed
    await this.#load.cancel()
    return seen
  }

  async #failOver(seen: Observations): Promise<void> {
    const { replica } = this.#world.stores.B
    const ofA = [...seen.writes]
    const promoted = await this.#record.within('the promotion of site B', async (signal) => {
      const id = (await replica.pairing(bucket, { signal }))?.id ?? ''
      return replica.promote(bucket, { id, forced: true, signal })
    })
    seen.completeToMs = promoted.promotion?.completeToMs ?? promoted.completeToMs
    this.#record.point('T1', 'site B is promoted by a forced failover')
    this.#load.start('B')
    const first = await this.#firstWrite('the first write at site B', 'atB')
    this.#record.point('T2', 'site B acknowledged its first write', first.acknowledgedMs)
    seen.promoted = await readBack(this.#site('B'), ofA, this.#signal)
    this.#record.step(
      `site B lacks ${seen.promoted.absent.length} of the ${ofA.length} writes that site A acknowledged`,
    )
    await this.#record.measure()
  }

  async #bringBack(seen: Observations): Promise<void> {
    const signal = this.#signal
    this.#record.phase('recovery')
    this.#record.step('starting site A again')
    await this.#record.within('the start of site A', () => this.#world.startA())
    const job = await this.#following('the reversal of the rule', 'in')
    this.#record.point('T3', 'the rule is reversed, and site A is the replica of site B')
    const listed = new Set<string>()
    for await (const note of this.#world.stores.A.admin.jobs.notes(job, 'stranded', { signal })) {
      listed.add(nameOf(note))
    }
    seen.reversed = { ...(await readBack(this.#site('B'), seen.promoted?.absent ?? [], signal)), listed }
    this.#record.step(`stranded writes that the rule lists: ${listed.size}`)
  }

  async #failBack(seen: Observations): Promise<void> {
    const { clock, stores } = this.#world
    await this.#caughtUp('A')
    const job = await this.#following('the reversal of the rule', 'in')
    this.#record.step('failing back to site A under load')
    this.#load.followsPrimary = true
    seen.refused = this.#load.refused
    await this.#record.within('the failback', (signal) => plannedFailover({ store: stores.A, clock, signal }, job))
    const first = await this.#firstWrite('the first write after the failback', 'backAtA')
    this.#record.point('T4', 'site A acknowledged its first write after a planned failover', first.acknowledgedMs)
    await this.#record.measure()
  }

  async #verify(seen: Observations): Promise<void> {
    const { clock, stores } = this.#world
    const [a, b] = [this.#site('A'), this.#site('B')]
    this.#record.phase('verification')
    await this.#record.within('the last writes', () => this.#load.stop())
    await this.#load.close()
    const job = await this.#following('the return of the rule', 'out')
    // This also waits for the changes that are still on their way.
    const { differences } = await this.#record.within('the comparison of the sites', (signal) =>
      verifyRule({ store: stores.A, clock, signal }, job, { out: a, in: b }, () => undefined),
    )
    const [A, B] = await Promise.all([readBack(a, seen.writes, this.#signal), readBack(b, seen.writes, this.#signal)])
    seen.final = { A, B, differences }
  }

  #report(seen: Observations): DrillReport {
    const { clock, cluster } = this.#world
    const { series, writes, startMs, errors } = this.#load
    const judged = judge(seen)
    const killedMs = seen.killedMs - this.#record.offsetMs
    const lastWriteMs = (writes.at(-1)?.acknowledgedMs ?? seen.killedMs) - this.#record.offsetMs
    const endMs = seen.final === undefined ? clock.monotonicMs() : lastWriteMs
    return this.#record.report({
      scenario: loseSite,
      ...judged,
      load: {
        ...this.#load.totals(),
        errors: since(seen.killedMs, errors),
        longestGapMs: series.longestGapMs(killedMs, endMs),
      },
      series: series.columns(startMs, endMs, killedMs),
      cluster,
    })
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
