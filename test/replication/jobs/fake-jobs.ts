/** A table of jobs in memory, with the cluster's rules for leases, on a clock that the test moves. */

import { StoreError } from '../../../src/model/errors.ts'
import { type Job, jobLimits, type JobName } from '../../../src/model/replication/jobs.ts'
import type { JobLease, JobsAdmin } from '../../../src/sdk/api/replication/job-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { within, withSignal } from '../../../src/sdk/call/scope.ts'
import type { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

interface Row {
  job: Job
  generation: number
  renewedMs: number
}

/** One replicator's connection. While `isCut`, its calls get no reply. */
export interface Link {
  readonly store: Store
  isCut: boolean
  refusal?: StoreError
  lists: number
}

const noNotes = { count: 0, bytes: 0, dropped: 0 }

export function jobNamed(name: string, fields: Partial<Job> = {}): Job {
  const notes = { parked: noNotes, conflict: noNotes, stranded: noNotes }
  const texts = { bucket: '', target: '', spec: '', state: '' }
  return {
    kind: 'webhook',
    name,
    number: 1,
    createdMs: 0,
    paused: false,
    revision: 1,
    flows: [],
    notes,
    ...texts,
    ...fields,
  }
}

/** Moves the clock in small steps, and lets promises settle between them. */
export async function pass(clock: ManualClock, ms: number): Promise<void> {
  await turn()
  for (let left = ms; left > 0; left -= 50) {
    clock.advance(Math.min(left, 50))
    await turn()
  }
}

export class FakeJobs {
  readonly #clock: ManualClock
  readonly #rows = new Map<string, Row>()
  #waiters: (() => void)[] = []
  #index = 0
  #revision = 0

  constructor(clock: ManualClock) {
    this.#clock = clock
  }

  add(name: string, fields: Partial<Job> = {}): void {
    this.#rows.set(name, { job: jobNamed(name, { ...fields, number: ++this.#index }), generation: 0, renewedMs: 0 })
    this.#changed()
  }

  /** `wakes` false stands for a long poll that waits on a former leader. */
  change(name: string, fields: Partial<Job>, wakes = true): void {
    const row = this.#row(name)
    row.job = { ...row.job, ...fields, revision: row.job.revision + 1 }
    if (wakes) this.#changed()
  }

  remove(name: string): void {
    this.#rows.delete(name)
    this.#changed()
  }

  get(name: string): Job {
    const { job, renewedMs } = this.#row(name)
    return this.#clock.monotonicMs() < renewedMs + jobLimits.leaseMs ? job : { ...job, holder: undefined }
  }

  connect(): Link {
    const call = <T>(limits: Parameters<typeof within>[1] | undefined, work: () => T | Promise<T>): Promise<T> =>
      within(this.#clock, limits ?? {}, 'call', async (signal) => {
        if (link.refusal !== undefined) throw link.refusal
        return withSignal(link.isCut ? new Promise<T>(() => undefined) : Promise.resolve(work()), signal)
      })
    const jobs: Pick<JobsAdmin, 'list' | 'acquire' | 'save' | 'release'> = {
      list: (options = {}) =>
        call(options, async () => {
          link.lists++
          if (options.after === this.#revision) {
            await new Promise<void>((wake) => {
              this.#waiters.push(wake)
              this.#clock.after(options.waitMs ?? 0, wake)
            })
          }
          return { jobs: [...this.#rows.keys()].map((name) => this.get(name)), revision: this.#revision }
        }),
      acquire: (name, holder, limits) => call(limits, () => this.#acquire(name, holder)),
      save: (lease, { state, flows }, limits) =>
        call(limits, () => {
          const row = this.#leased(lease)
          row.job = { ...row.job, state: state ?? row.job.state, flows: flows ?? row.job.flows }
          row.renewedMs = this.#clock.monotonicMs()
          return row.job
        }),
      release: (lease, limits) =>
        call(limits, () => {
          const row = this.#leased(lease)
          row.job = { ...row.job, holder: undefined }
        }),
    }
    const link: Link = { store: { admin: { jobs } } as unknown as Store, isCut: false, lists: 0 }
    return link
  }

  #acquire({ name }: JobName, holder: string): JobLease | undefined {
    if ((this.get(name).holder ?? holder) !== holder) return undefined
    const row = this.#row(name)
    Object.assign(row, { job: { ...row.job, holder }, generation: ++this.#index, renewedMs: this.#clock.monotonicMs() })
    return { job: row.job, generation: row.generation, secret: `secret of ${name}` }
  }

  #leased({ job, generation }: JobLease): Row {
    const row = this.#row(job.name)
    if (row.generation !== generation) throw new StoreError('FENCED', 'the lease has ended')
    return row
  }

  #row(name: string): Row {
    const row = this.#rows.get(name)
    if (row === undefined) throw new StoreError('NOT_FOUND', 'no such job')
    return row
  }

  #changed(): void {
    this.#revision++
    for (const wake of this.#waiters.splice(0)) wake()
  }
}
