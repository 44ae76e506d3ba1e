/**
 * Polls the cluster status for the open pages of one caller, one call at a time, and keeps 15 minutes of history for the charts.
 * Invariant: a cluster failure is published as a state and never stops the polling. The last status is kept.
 */

import { Ring } from '../base/ring.ts'
import { sumSpace } from '../model/disks/space.ts'
import { asStoreError } from '../model/errors.ts'
import type { Admin, ClusterStatus, StatusMeta } from '../sdk/api/admin-types.ts'
import { describeLeaderless } from '../cli/admin/leaderless.ts'
import { showSpace, usableDisks } from '../cli/admin/space.ts'
import type { Contact, History, HistoryPoint, LiveState } from './protocol.ts'

/** The polling interval while no page is open. */
const unwatchedMs = 60_000
/** The pause after a status call is at least this multiple of its duration, to limit the load on the leader. */
const restPerCall = 9
/** Limits the data rate to a page. The state of a thousand nodes is then sent every few seconds. */
const bytesPerMs = 256
const statusMs = 2500
const surveyMs = 1500
/** Fifteen minutes at one sample per second. */
const pointsMax = 900

export type WatchedAdmin = Pick<Admin, 'status' | 'survey'>

interface StateListener {
  /** Called with every new state as JSON. */
  send(json: string): void
  /** Called when the watcher closes. */
  end(): void
}

interface PollResult {
  readonly contact: Contact
  readonly reason: string
  readonly choice?: string
  readonly survey: readonly StatusMeta[]
  readonly status?: ClusterStatus | undefined
}

export class Watcher {
  readonly #admin: WatchedAdmin
  readonly #everyMs: number
  readonly #stopped = new AbortController()
  readonly #listeners = new Set<StateListener>()
  readonly #history = new Ring<HistoryPoint>(pointsMax)
  #state: LiveState
  /** Length of the last state that was sent. */
  #sent = 0
  #wake: () => void = () => undefined

  /** `everyMs` is the polling interval while a page is open. */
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
      capacity: null,
      point: unknownAt(nowMs),
    }
  }

  get state(): LiveState {
    return this.#state
  }

  get history(): History {
    return this.#history.items()
  }

  /** Returns a function that unsubscribes. */
  watch(listener: StateListener): () => void {
    if (this.#stopped.signal.aborted) listener.end()
    this.#listeners.add(listener)
    if (this.#listeners.size === 1) this.#wake()
    return () => {
      this.#listeners.delete(listener)
    }
  }

  /** Polls until `close`. Never rejects. */
  async run(): Promise<void> {
    const { signal } = this.#stopped
    let lastMs = 0
    while (!signal.aborted) {
      const startMs = performance.now()
      const seen = await this.#poll(signal)
      if (signal.aborted) return
      this.#publish(seen)
      // Back off only after two slow calls in a row. A single slow or failed call was waiting for a leader, not loading
      // it.
      const tookMs = seen.contact === 'live' ? performance.now() - startMs : 0
      await this.#pause(Math.min(tookMs, lastMs))
      lastMs = tookMs
    }
  }

  close(): void {
    this.#stopped.abort()
    this.#wake()
    for (const listener of this.#listeners) listener.end()
  }

  async #poll(signal: AbortSignal): Promise<PollResult> {
    const startMs = performance.now()
    let reason: string
    try {
      const status = await this.#admin.status({ signal, timeoutMs: statusMs, adaptiveTimeout: true })
      return { contact: 'live', reason: '', survey: [], status }
    } catch (error) {
      reason = asStoreError(error, 'status').message
    }
    try {
      const survey = await this.#admin.survey({ signal, timeoutMs: surveyMs, adaptiveTimeout: true })
      const { meta, status } = survey
      if (status !== undefined) return { contact: 'live', reason: '', survey: [], status }
      const { verdict, summary } = describeLeaderless(survey, performance.now() - startMs)
      if (verdict === 'no answer') return { contact: 'unreachable', reason: summary, survey: meta }
      return {
        contact: 'no-quorum',
        reason,
        survey: meta,
        ...(survey.newerChanges !== undefined && { choice: summary }),
      }
    } catch (error) {
      return { contact: 'unreachable', reason: asStoreError(error, 'survey').message, survey: [] }
    }
  }

  #publish({ contact, reason, choice, survey, status }: PollResult): void {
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
      choice,
      survey,
      status: status ?? before.status,
      statusMs: status === undefined ? before.statusMs : nowMs,
      space: status === undefined ? before.space : showSpace(status),
      capacity: status === undefined ? before.capacity : capacityOf(status),
      point,
    }
    if (this.#listeners.size === 0) return
    const json = JSON.stringify(this.#state)
    this.#sent = json.length
    for (const listener of this.#listeners) listener.send(json)
  }

  /** Waits until the next poll is due, the first listener subscribes, or the watcher closes. */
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

function capacityOf({ nodes }: ClusterStatus): LiveState['capacity'] {
  const { capacityBytes, freeForNewBytes } = sumSpace(usableDisks(nodes))
  return capacityBytes > 0 ? { totalBytes: capacityBytes, freeBytes: freeForNewBytes } : null
}

function unknownAt(atMs: number): HistoryPoint {
  return { atMs, short: null, repair: null, service: null }
}

function pointOf({ chunks, repair, service }: ClusterStatus, atMs: number): HistoryPoint {
  return { atMs, short: chunks.total - chunks.full, repair: repair.bytesPerSecond, service }
}
