/** One ageing run: the load of all features until enough has happened, and then the checks and the restores. */

import { setTimeout as delay } from 'node:timers/promises'
import { Prng } from '../../src/base/prng.ts'
import type { Store } from '../../src/main/index.ts'
import { volumesBucket } from '../../src/model/names.ts'
import { until } from '../support/processes.ts'
import type { TestMachine } from '../support/server/machines.ts'
import type { Cluster, Shape } from './cluster.ts'
import { archive } from './features/archive.ts'
import { backups } from './features/backups.ts'
import { claims } from './features/claims.ts'
import { exportFiles } from './features/export.ts'
import { fullDisks } from './features/full-disks.ts'
import { leveldb } from './features/leveldb.ts'
import { objects } from './features/objects.ts'
import { rescue } from './features/rescue.ts'
import { restarts } from './features/restarts.ts'
import { s3 } from './features/s3.ts'
import { snapshots } from './features/snapshots.ts'
import { stripes } from './features/stripes.ts'
import { undo } from './features/undo.ts'
import { uploads } from './features/uploads.ts'
import type { Tally } from './tally.ts'
import type { Context, Feature, Loop } from './types.ts'

/** The restore from the backups comes last, because it replaces the cluster. */
const allFeatures = [
  objects,
  s3,
  undo,
  snapshots,
  claims,
  fullDisks,
  stripes,
  uploads,
  leveldb,
  rescue,
  restarts,
  archive,
  exportFiles,
  backups,
]
/** A run whose events are still lacking this long after its time fails. */
const overtimeMs = 10 * 60_000
const progressMs = 60_000

export interface Settings extends Shape {
  readonly minutes: number
  readonly seed: number
  /** Operations a second. */
  readonly rate: number
}

function pacer(rate: number): () => Promise<void> {
  let dueMs = 0
  return async () => {
    const nowMs = performance.now()
    dueMs = Math.max(nowMs, dueMs + 1000 / rate)
    if (dueMs > nowMs) await delay(dueMs - nowMs)
  }
}

export class Ageing {
  readonly #settings: Settings
  readonly #cluster: Cluster
  readonly #tally: Tally
  readonly #say: (line: string) => void
  #features: readonly Feature[] = []

  constructor(settings: Settings, cluster: Cluster, tally: Tally, say: (line: string) => void) {
    this.#settings = settings
    this.#cluster = cluster
    this.#tally = tally
    this.#say = say
  }

  get facts(): string[] {
    const counts = Object.entries(this.#tally.counts).map(([event, count]) => `${count} ${event}`)
    return [...counts, ...this.#features.flatMap((feature) => feature.describe?.() ?? [])]
  }

  async run(): Promise<void> {
    const [cluster, tally] = [this.#cluster, this.#tally]
    const [random, pace] = [new Prng(this.#settings.seed), pacer(this.#settings.rate)]
    await cluster.create()
    const contextOf = (name: string): Context => ({ cluster, tally, pace, random: random.fork(name) })
    this.#features = allFeatures.map((create) => create(contextOf(create.name)))
    for (const feature of this.#features) await feature.prepare?.()
    this.#say('the load starts')
    await this.#load()
    this.#say('the load has ended')
    for (const feature of this.#features) await feature.finish?.()
    await this.#checkAll(cluster.machines)
    for (const feature of this.#features) await feature.restore?.((machines) => this.#checkAll(machines))
  }

  async #load(): Promise<void> {
    const { minutes } = this.#settings
    const ended = new AbortController()
    const required = Object.fromEntries(this.#features.flatMap((feature) => Object.entries(feature.required)))
    const loops = this.#features
      .flatMap((feature) => feature.loops ?? [])
      .map((loop) => this.#repeat(loop, ended.signal))
    const startMs = Date.now()
    try {
      for (let reports = 1; ; await delay(250, undefined, { signal: this.#tally.failed })) {
        const [tookMs, lacking] = [Date.now() - startMs, this.#tally.lacking(required, minutes)]
        const lateMs = tookMs - minutes * 60_000
        if (lateMs >= 0 && lacking.length === 0) break
        if (lateMs > overtimeMs) throw new Error(`too few events: ${lacking.join(', ')}`)
        if (tookMs < reports * progressMs) continue
        this.#say(`minute ${reports++}: ${this.facts.join(', ')}`)
        if (lateMs >= 0) this.#say(`the load waits for ${lacking.join(', ')}`)
      }
    } finally {
      ended.abort()
    }
    await Promise.all(loops)
  }

  async #repeat(loop: Loop, signal: AbortSignal): Promise<void> {
    try {
      while (!signal.aborted) {
        await loop.step(signal)
        if (loop.pauseMs > 0) await delay(loop.pauseMs)
      }
    } catch (error) {
      this.#tally.fail(String(error))
    }
  }

  async #checkAll(machines: readonly TestMachine[]): Promise<void> {
    await machines[0]!.withStore(async (store) => {
      await this.#fsck(store, machines.length)
      for (const feature of this.#features) await feature.check?.(store)
    })
    this.#say(`the data on ${machines.map(({ name }) => name).join(', ')} matches the model, and fsck --deep is clean`)
  }

  async #fsck(store: Store, replicas: number): Promise<void> {
    const { admin } = store
    await until(
      'no replica is missing',
      async () => {
        const { chunks, nodes, codes } = await admin.status({ timeoutMs: 5000 })
        if (chunks.degraded === 0 && nodes.filter(({ health }) => health === 'up').length === replicas) return true
        throw new Error(JSON.stringify({ chunks, codes }))
      },
      300_000,
    )
    // It runs only once, because a bad replica is repaired when it is found. A busy host may need many minutes.
    const report = await admin.fsck({ deep: true })
    // `chunks` also counts deleted ones, which may be freed before they are read. Each object has a chunk of its own,
    // except those of volumes: a head is empty, and a snapshot shares its chunks.
    const { verdict, copiesRead, copiesUnread } = report
    let stored = report.objects
    for await (const _ of store.list(volumesBucket)) stored--
    if (verdict !== 'whole' || stored <= 0 || copiesUnread > 0 || copiesRead < replicas * stored)
      throw new Error(`fsck --deep: ${JSON.stringify(report).slice(0, 2000)}`)
  }
}
