/**
 * Counts the requests that one process serves, by bucket and by user, groups those that it refuses, and reports them to the meta leader.
 *
 * Invariants: a report is repeated unchanged until it is answered, so the leader can count it once. Without new
 * requests there is no timer and no report.
 */

import { Coalescer } from '../base/async/coalescer.ts'
import { withTimeout } from '../base/async/timeout.ts'
import { toHex } from '../base/bytes.ts'
import { asStoreError } from '../model/errors.ts'
import type { Owner } from '../model/objects/attributes.ts'
import { boundedRefusal, type RefusalGroup, RefusalTable } from '../model/usage/refusals.ts'
import {
  noName,
  noTraffic,
  type ReportedTraffic,
  type Traffic,
  usageLimits,
  type UsageReport,
} from '../model/usage/traffic.ts'
import type { Timer } from '../ports/clock.ts'
import type { Env } from '../ports/env.ts'
import { taskOf } from '../ports/tasks.ts'

/** As many as a cluster has buckets, or users. Further names count under none. */
const namesMax = 10_000
/** How long a stop waits for the last reports. */
const closeMs = 1_000

type Counters = { -readonly [Field in keyof Traffic]: number }

/** The unreported traffic of buckets, or of users. The name that has waited longest comes first. */
class Unreported {
  readonly rows = new Map<string | number, ReportedTraffic & { readonly traffic: Counters }>()

  of(name: string, number: number): Counters {
    const known = this.rows.get(number || name)
    if (known !== undefined) return known.traffic
    if (this.rows.size >= namesMax && name !== noName) return this.of(noName, 0)
    const traffic = { ...noTraffic }
    this.rows.set(number || name, { name, number, traffic })
    return traffic
  }

  take(): ReportedTraffic[] {
    const taken = [...this.rows].slice(0, usageLimits.reportedMax)
    for (const [id] of taken) this.rows.delete(id)
    return taken.map(([, row]) => row)
  }
}

function addTo(counters: Counters, traffic: Traffic): void {
  counters.requests += traffic.requests
  counters.receivedBytes += traffic.receivedBytes
  // Native clients report this one, and a report with an unsafe number would be refused forever.
  counters.sentBytes = Math.min(counters.sentBytes + traffic.sentBytes, Number.MAX_SAFE_INTEGER)
  counters.throttled += traffic.throttled
}

export class UsageMeter {
  readonly #env: Pick<Env, 'tasks' | 'clock' | 'entropy' | 'log'>
  readonly #send: (report: UsageReport) => Promise<unknown>
  readonly #source: string
  readonly #buckets = new Unreported()
  readonly #users = new Unreported()
  #refusals = new RefusalTable()
  readonly #reporting = new Coalescer(() => this.#report())
  #sequence = 0
  #unanswered: UsageReport | undefined
  #timer: Timer | undefined
  #isClosed = false

  constructor(env: Pick<Env, 'clock' | 'entropy' | 'log'>, send: (report: UsageReport) => Promise<unknown>) {
    this.#env = env
    this.#send = send
    this.#source = toHex(env.entropy.bytes(16))
  }

  /** `bucket` is `noName` unless it exists. A request with neither a bucket nor a user, such as a probe, is left out. */
  add(bucket: string, user: Owner | undefined, traffic: Traffic): void {
    if (bucket === noName && user === undefined) return
    addTo(this.#buckets.of(bucket, 0), traffic)
    addTo(this.#users.of(user?.name ?? noName, user?.number ?? 0), traffic)
    this.#reportLater()
  }

  refused(group: RefusalGroup): void {
    this.#refusals.add(boundedRefusal(group))
    this.#reportLater()
  }

  /** Sends one report now, if there is something to report. Never rejects. */
  flush(): Promise<void> {
    return this.#reporting.run()
  }

  /** Reports the rest, as far as the leader answers in time. Never rejects. */
  close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    return withTimeout(this.#env.clock, closeMs, this.#drain(), () => undefined).catch(() => undefined)
  }

  async #drain(): Promise<void> {
    do await this.flush()
    while (this.#hasRows && this.#unanswered === undefined)
  }

  get #hasRows(): boolean {
    return this.#buckets.rows.size + this.#users.rows.size + this.#refusals.size > 0
  }

  #takeRefusals(): RefusalGroup[] {
    const { groups } = this.#refusals
    this.#refusals = new RefusalTable()
    return groups
  }

  #reportLater(): void {
    if (this.#timer !== undefined || this.#isClosed) return
    this.#timer = this.#env.clock.after(usageLimits.reportMs, () => {
      this.#timer = undefined
      this.flush().catch(() => undefined)
    })
  }

  async #report(): Promise<void> {
    if (this.#unanswered === undefined && !this.#hasRows) return
    this.#unanswered ??= {
      source: this.#source,
      sequence: ++this.#sequence,
      buckets: this.#buckets.take(),
      users: this.#users.take(),
      ...(this.#refusals.size > 0 && { refusals: this.#takeRefusals() }),
    }
    try {
      const report = this.#unanswered
      await taskOf(this.#env, 'report the usage').run(() => this.#send(report))
      this.#unanswered = undefined
    } catch (error) {
      const { code, message } = asStoreError(error, 'report the usage')
      this.#env.log.debug('usage was not reported', { reason: message })
      if (code === 'INCOMPATIBLE_VERSION' || code === 'INVALID_ARGUMENT') this.#unanswered = undefined
    }
    if (this.#unanswered !== undefined || this.#hasRows) this.#reportLater()
  }
}
