/** The metrics of usage. Only the leader exports them, so a sum over all nodes counts nothing twice. */

import { Coalescer } from '../../base/async/coalescer.ts'
import { withTimeout } from '../../base/async/timeout.ts'
import { noName, noTraffic, type UsageKind, usageLimits, usageVersion } from '../../model/usage/traffic.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { metricsShowNames } from '../security/metric-names.ts'
import { sumOf, type UsageEntry, usageOfBuckets, usageOfUsers } from './entries.ts'

/** No bucket or user can have this name. */
const otherLabel = '(other)'

type Deps = Pick<HandlerDeps, 'env' | 'machine' | 'control'>

/** A gauge may move between series, so the largest names get their own. The state says which counters have one. */
export function samplesOf(kind: UsageKind, entries: readonly UsageEntry[]): Sample[] {
  const labelsOf = (name: string): Record<string, string> => ({ [kind]: name === noName ? otherLabel : name })
  const largest = entries
    .filter(({ name }) => name !== noName)
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, usageLimits.seriesMax)
  const rest = (field: 'objects' | 'bytes'): number => sumOf(entries, field) - sumOf(largest, field)
  const gauges = [...largest, { name: noName, objects: rest('objects'), bytes: rest('bytes') }].flatMap(
    ({ name, objects, bytes }): Sample[] => [
      { name: `holdfast_${kind}_objects`, value: objects, labels: labelsOf(name) },
      { name: `holdfast_${kind}_stored_bytes`, value: bytes, labels: labelsOf(name) },
    ],
  )
  const counters = entries
    .filter(({ name, series }) => series !== undefined || name === noName)
    .flatMap(({ name, series = noTraffic }): Sample[] => [
      { name: `holdfast_${kind}_requests_total`, value: series.requests, labels: labelsOf(name) },
      { name: `holdfast_${kind}_received_bytes_total`, value: series.receivedBytes, labels: labelsOf(name) },
      { name: `holdfast_${kind}_sent_bytes_total`, value: series.sentBytes, labels: labelsOf(name) },
      { name: `holdfast_${kind}_throttled_requests_total`, value: series.throttled, labels: labelsOf(name) },
    ])
  return [...gauges, ...counters]
}

/** A scrape waits this long for the disk, and then shows the previous values. */
const readMs = 2_000

export class UsageSamples {
  readonly #deps: Deps
  readonly #reading = new Coalescer(() => this.#read())
  #last: { readonly index: number; readonly samples: readonly Sample[] } | undefined

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** As of the last `refresh`. */
  current(): readonly Sample[] {
    return this.#isExported ? (this.#last?.samples ?? []) : []
  }

  /** Never rejects. */
  refresh(): Promise<void> {
    return withTimeout(this.#deps.env.clock, readMs, this.#reading.run(), () => undefined).catch(() => undefined)
  }

  get #isExported(): boolean {
    const { env, machine, control } = this.#deps
    return control.isLoaded && (machine.cluster()?.version ?? 0) >= usageVersion && metricsShowNames(env.security)
  }

  async #read(): Promise<void> {
    const { machine } = this.#deps
    if (!this.#isExported) {
      this.#last = undefined
      return
    }
    const { index } = machine.applied()
    if (index === this.#last?.index) return
    const image = await machine.lists.newest()
    try {
      const buckets = samplesOf('bucket', await usageOfBuckets(image.queries))
      this.#last = { index, samples: [...buckets, ...samplesOf('user', await usageOfUsers(image.queries))] }
    } finally {
      image.done(false)
    }
  }
}
