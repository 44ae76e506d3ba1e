/**
 * Collects a rule's state, flows and notes in memory, and saves them to its job.
 *
 * Invariant: a cursor is never saved before the notes of the changes that it passed.
 */

import { assert } from '../../base/assert.ts'
import {
  type FlowDirection,
  type FlowProgress,
  jobLimits,
  type JobNote,
  type NoteName,
} from '../../model/replication/jobs.ts'
import type { JobRun } from '../jobs/types.ts'
import { type Requests, type RuleSpec, type RuleState, stateOf } from './rule.ts'
import type { RuleTraffic } from './traffic.ts'

/** This much traffic is saved even if nothing else has changed, as during the copy of a large object. */
const unsavedBytesMax = 1024 * 1024

export function noteId({ kind, key, versionId }: NoteName): string {
  return `${kind}\0${key}\0${versionId}`
}

export class RuleProgress {
  readonly #run: Pick<JobRun, 'save'>
  readonly #traffic: RuleTraffic
  #savedBytes = 0
  #state: RuleState
  #flows: readonly FlowProgress[]
  /** An entry without a note is a removal. */
  #notes = new Map<string, { readonly name: NoteName; readonly note?: JobNote }>()
  #isDirty = true
  #saving: Promise<void> = Promise.resolve()

  constructor(run: Pick<JobRun, 'job' | 'save'>, traffic: RuleTraffic) {
    this.#traffic = traffic
    this.#run = run
    this.#state = stateOf(run.job)
    this.#flows = run.job.flows
  }

  get state(): RuleState {
    return this.#state
  }

  get flows(): readonly FlowProgress[] {
    return this.#flows
  }

  flow(direction: FlowDirection): FlowProgress {
    const flow = this.#flows.find((one) => one.direction === direction)
    assert(flow !== undefined, 'the rule has a flow in this direction')
    return flow
  }

  setState(fields: Partial<RuleState>): void {
    this.#state = { ...this.#state, ...fields }
    this.#isDirty = true
  }

  pass(direction: FlowDirection, sequence: number): void {
    const { passed } = this.#state
    if (sequence > (passed?.[direction] ?? -1)) this.setState({ passed: { ...passed, [direction]: sequence } })
  }

  answer(spec: RuleSpec, request: keyof Requests): void {
    this.setState({ answered: { ...this.#state.answered, [request]: spec.requests[request] } })
  }

  setFlows(flows: readonly FlowProgress[]): void {
    this.#flows = flows
    this.#isDirty = true
  }

  setFlow(direction: FlowDirection, fields: Partial<FlowProgress>): void {
    this.setFlows(this.#flows.map((flow) => (flow.direction === direction ? { ...flow, ...fields } : flow)))
  }

  /** Waits for a save if many notes are unsaved, which bounds their memory. */
  async addNote(note: JobNote): Promise<void> {
    this.#notes.set(noteId(note), { name: note, note })
    this.#isDirty = true
    if (this.#notes.size >= jobLimits.notesPerSaveMax) await this.save()
  }

  removeNote({ kind, key, versionId }: NoteName): void {
    const name = { kind, key, versionId }
    this.#notes.set(noteId(name), { name })
    this.#isDirty = true
  }

  /** After a failed save, all later ones fail too, because its notes are missing. */
  save(): Promise<void> {
    this.#saving = this.#saving.then(() => this.#saveNow())
    return this.#saving
  }

  async #saveNow(): Promise<void> {
    const traffic = this.#traffic.totals
    const wireBytes = traffic.sentBytes + traffic.receivedBytes
    if (!this.#isDirty && wireBytes - this.#savedBytes < unsavedBytesMax) return
    this.#savedBytes = wireBytes
    this.#isDirty = false
    const last = { state: JSON.stringify({ ...this.#state, traffic }), flows: this.#flows }
    const notes = [...this.#notes.values()]
    this.#notes = new Map()
    do {
      const batch = notes.splice(0, jobLimits.notesPerSaveMax)
      await this.#run.save({
        addNotes: batch.flatMap(({ note }) => note ?? []),
        removeNotes: batch.flatMap(({ name, note }) => (note === undefined ? name : [])),
        ...(notes.length === 0 ? last : {}),
      })
    } while (notes.length > 0)
  }
}
