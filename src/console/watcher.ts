/**
 * Follows one cluster for everybody who looks: one call at a time, however many pages are open, and the last fifteen minutes for
 * the charts.
 *
 * Invariant: trouble of the cluster is a state that is told, never an end of the watch. What was known last stays, with its time.
 */

import { Ring } from '../base/ring.ts'
import { asStoreError } from '../model/errors.ts'
import type { Admin, ClusterStatus, StatusMeta } from '../sdk/api/admin-types.ts'
import { describeLeaderless } from '../cli/admin/leaderless.ts'
import { showSpace } from '../cli/admin/space.ts'
import type { Contact, History, HistoryPoint, LiveState } from './protocol.ts'

/** From one look to the next while nobody watches. */
const unwatchedMs = 5000
/** A status that takes long is asked for less often: the leader has other work. */
const restPerCall = 9
/** What a page is sent in a second at most: the state of a thousand nodes comes every few seconds. */
const bytesPerMs = 256
const statusMs = 2500
const surveyMs = 1500
/** Fifteen minutes, when somebody watches all the time. */
const pointsMax = 900

/** What it asks the cluster. */
export type WatchedAdmin = Pick<Admin, 'status' | 'survey'>

interface Seen {
  readonly contact: Contact
  readonly reason: string
  readonly survey: readonly StatusMeta[]
  readonly status?: ClusterStatus | undefined
}

export class Watcher {
  readonly #admin: WatchedAdmin
  readonly #everyMs: number
  readonly #stopped = new AbortController()
  readonly #listeners = new Set<(json: string) => void>()
  readonly #history = new Ring<HistoryPoint>(pointsMax)
  #state: LiveState
  /** Length of the last state that was sent. */
  #sent = 0
  #wake: () => void = () => undefined

  /** `everyMs`: from one look to the next while somebody watches. */
  constructor(admin: WatchedAdmin, everyMs: number) {
    this.#admin = admin
    this.#everyMs = everyMs
    const nowMs = Date.now()
    this.#state = {
      nowMs,
      contact: 'starting',
      sinceMs: nowMs,
      reason: '',
      survey: [],
      status: null,
      statusMs: 0,
      space: '',
      point: unknownAt(nowMs),
    }
  }

  get state(): LiveState {
    return this.#state
  }

  get history(): History {
    return this.#history.items()
  }

  /** Calls back with every new state as JSON; returns how to stop that. */
  watch(listener: (json: string) => void): () => void {
    this.#listeners.add(listener)
    if (this.#listeners.size === 1) this.#wake()
    return () => {
      this.#listeners.delete(listener)
    }
  }

  /** Looks until `close`. Never rejects. */
  async run(): Promise<void> {
    const { signal } = this.#stopped
    let lastMs = 0
    while (!signal.aborted) {
      const startMs = performance.now()
      const seen = await this.#look(signal)
      if (signal.aborted) return
      this.#tell(seen)
      // One that was slow alone waited for a leader, or in vain: that was no work for anybody, and the next is wanted soon.
      const tookMs = seen.contact === 'live' ? performance.now() - startMs : 0
      await this.#pause(Math.min(tookMs, lastMs))
      lastMs = tookMs
    }
  }

  close(): void {
    this.#stopped.abort()
    this.#wake()
  }

  async #look(signal: AbortSignal): Promise<Seen> {
    const startMs = performance.now()
    let reason: string
    try {
      const status = await this.#admin.status({ signal, timeoutMs: statusMs })
      return { contact: 'live', reason: '', survey: [], status }
    } catch (error) {
      reason = asStoreError(error, 'status').message
    }
    try {
      const survey = await this.#admin.survey({ signal, timeoutMs: surveyMs })
      const { meta, status } = survey
      if (status !== undefined) return { contact: 'live', reason: '', survey: [], status }
      const { verdict, summary } = describeLeaderless(survey, performance.now() - startMs)
      if (verdict === 'no answer') return { contact: 'unreachable', reason: summary, survey: meta }
      return { contact: 'no-quorum', reason, survey: meta }
    } catch (error) {
      return { contact: 'unreachable', reason: asStoreError(error, 'survey').message, survey: [] }
    }
  }

  #tell({ contact, reason, survey, status }: Seen): void {
    const nowMs = Date.now()
    const before = this.#state
    const point = status === undefined ? unknownAt(nowMs) : pointOf(status, nowMs)
    if (this.#history.full) this.#history.shift()
    this.#history.push(point)
    this.#state = {
      nowMs,
      contact,
      sinceMs: contact === before.contact ? before.sinceMs : nowMs,
      reason,
      survey,
      status: status ?? before.status,
      statusMs: status === undefined ? before.statusMs : nowMs,
      space: status === undefined ? before.space : showSpace(status.nodes),
      point,
    }
    if (this.#listeners.size === 0) return
    const json = JSON.stringify(this.#state)
    this.#sent = json.length
    for (const listener of this.#listeners) listener(json)
  }

  /** Until the next look is due, the first one begins to watch, or the end. */
  async #pause(tookMs: number): Promise<void> {
    const dueMs = this.#listeners.size > 0 ? this.#everyMs : unwatchedMs
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, Math.max(dueMs - tookMs, tookMs * restPerCall, this.#sent / bytesPerMs))
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
      if (this.#stopped.signal.aborted) this.#wake()
    })
  }
}

function unknownAt(atMs: number): HistoryPoint {
  return { atMs, short: null, repair: null, service: null }
}

function pointOf({ chunks, repair, service }: ClusterStatus, atMs: number): HistoryPoint {
  return { atMs, short: chunks.total - chunks.full, repair: repair.bytesPerSecond, service }
}
