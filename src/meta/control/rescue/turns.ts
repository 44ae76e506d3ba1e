/**
 * Gives one member at a time its turn to rehearse an export, and records the results (docs/RULES.md, rescue rules).
 *
 * Only the results are replicated. Members repeat that they run, and operators repeat their requests, so a new leader
 * learns both.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { dueMember, inTurn, type RescueFacts, rescueNotices } from '../../../core/meta/rescue/schedule.ts'
import { rescueKey, type RescueRecord, rescueRecord, type RescueRunRecord } from '../../../core/meta/rescue/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { quote } from '../../../model/names.ts'
import { rescueLimits, type RescueReport, type RescueTurn, rescueVersion } from '../../../model/rescue/rescue.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { ageOf, corrected, dateNow } from '../claims/dates.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

const silentMs = 6 * rescueLimits.pollMs
/** A cluster that has just started has more urgent work. */
const settleMs = 10 * 60_000

export class RescueTurns {
  readonly #context: LeaderContext
  readonly #beganMs: number
  readonly #writing = new Semaphore(1)
  /** When each member last polled, in monotonic time. */
  readonly #heardMs = new Map<string, number>()
  readonly #requested = new Set<string>()
  #running: string | undefined
  #record: RescueRecord | undefined

  constructor(context: LeaderContext) {
    this.#context = context
    this.#beganMs = context.nowMs()
    const stored = context.points.records.get(rescueKey, rescueRecord)
    this.#record = stored?.incarnation === context.incarnation ? stored : undefined
  }

  /** Throws NOT_FOUND for a machine that is no member, and UNAVAILABLE for one that is silent. */
  request({ machine: wanted, number }: RescueTurn): RescueTurn {
    const members = this.#members()
    const machine = wanted || inTurn(this.#facts(), this.#awake())[0] || members[0]
    if (machine === undefined)
      throw new StoreError('NOT_FOUND', 'only the machines of "holdfast server" keep backups on their disks')
    this.#checkMember(machine)
    if (number !== 0 && number < this.#nextOf(machine)) return { machine, number }
    if (!this.#awake().includes(machine)) {
      const message = `the server of machine ${machine} does not answer: see "holdfast machine ls"`
      throw new StoreError('UNAVAILABLE', message, { outcome: 'definite', details: { reason: 'machine-silent' } })
    }
    this.#requested.add(machine)
    return { machine, number: this.#nextOf(machine) }
  }

  /** The number of the rehearsal that the idle member is to begin, or 0. */
  async poll(machine: string, isRepairing: boolean): Promise<number> {
    this.#hear(machine)
    if (this.#running === machine) this.#running = undefined
    const isSettled = this.#context.nowMs() - this.#beganMs >= settleMs
    if (isSettled) await this.#change((record) => this.#reviewed(record))
    if (this.#runner() !== undefined) return 0
    const isDue = isSettled && dueMember(this.#facts(), this.#awake(), isRepairing) === machine
    if (!isDue && !this.#requested.has(machine)) return 0
    this.#running = machine
    return this.#nextOf(machine)
  }

  hold(machine: string): void {
    this.#hear(machine)
    this.#running = machine
  }

  async report({ machine, number }: RescueTurn, { outcome, cause, proof }: RescueReport): Promise<void> {
    this.#hear(machine)
    await this.#change((record) => {
      if (number !== this.#nextOf(machine)) return record
      const others = this.#runs().filter((one) => one.machine !== machine)
      const failures = outcome === 'passed' ? 0 : (this.#lastOf(machine)?.failures ?? 0) + 1
      const run = { machine, number, date: dateNow(this.#context), outcome, cause, failures, proof: proof ?? undefined }
      const before = this.#reviewed(record)
      return { ...before, proven: failures === 0 ? run : before.proven, runs: [run, ...others] }
    })
    if (number + 1 !== this.#nextOf(machine)) return
    this.#requested.delete(machine)
    if (this.#running === machine) this.#running = undefined
  }

  /** Undefined unless the cluster can rehearse. */
  status(): holdfast.v1.RescueStatus.$Properties | undefined {
    if (this.#context.version < rescueVersion || this.#members().length === 0) return undefined
    const entryOf = ({ machine, number, date, outcome, cause, proof }: RescueRunRecord) => ({
      machine,
      number,
      endedMs: date.wallMs,
      ageMs: ageOf(this.#context, date),
      report: { outcome, cause, ...(proof && { proof }) },
    })
    const proven = this.#record?.proven
    return {
      ...(proven && { proven: entryOf(proven) }),
      runs: this.#runs().map(entryOf),
      running: this.#runner() ?? '',
    }
  }

  notices(): HealthFinding[] {
    return this.#members().length === 0 ? [] : rescueNotices(this.#facts())
  }

  samples(): Sample[] {
    const { provenAgeMs } = this.#facts()
    const problem: Sample = { name: 'holdfast_rescue_problem', value: Number(this.notices().length > 0) }
    if (provenAgeMs === undefined) return [problem]
    return [problem, { name: 'holdfast_rescue_age_seconds', value: provenAgeMs / 1000 }]
  }

  #members(): string[] {
    return this.#context.points
      .machines()
      .flatMap(({ name, role, member }) => (member === undefined || role === 'witness' ? [] : name))
  }

  #checkMember(machine: string): void {
    const members = this.#members()
    if (members.includes(machine)) return
    throw new StoreError('NOT_FOUND', `machine ${quote(machine)} keeps no backups: use one of ${members.join(', ')}`)
  }

  #hear(machine: string): void {
    this.#checkMember(machine)
    this.#heardMs.set(machine, this.#context.nowMs())
  }

  /** A new leader has not heard any member yet. */
  #awake(): string[] {
    const oldestMs = this.#context.nowMs() - silentMs
    return this.#members().filter((machine) => (this.#heardMs.get(machine) ?? this.#beganMs) > oldestMs)
  }

  #runner(): string | undefined {
    return this.#awake().find((machine) => machine === this.#running)
  }

  #runs(): RescueRunRecord[] {
    const members = this.#members()
    return this.#record?.runs.filter(({ machine }) => members.includes(machine)) ?? []
  }

  #lastOf(machine: string): RescueRunRecord | undefined {
    return this.#record?.runs.find((run) => run.machine === machine)
  }

  #nextOf(machine: string): number {
    return (this.#lastOf(machine)?.number ?? 0) + 1
  }

  #facts(): RescueFacts {
    const [context, record] = [this.#context, this.#record]
    return {
      // The first poll makes the record, and that poll may never come.
      ageMs: record === undefined ? context.nowMs() - this.#beganMs : ageOf(context, record.since),
      provenAgeMs: record?.proven && ageOf(context, record.proven.date),
      runs: this.#runs().map((run) => ({ ...run, ageMs: ageOf(context, run.date) })),
    }
  }

  /** Starts the count to the first rehearsal, and corrects the dates from before cluster time was set back. */
  #reviewed(record: RescueRecord | undefined): RescueRecord {
    const context = this.#context
    if (record === undefined)
      return { incarnation: context.incarnation, since: dateNow(context), proven: undefined, runs: [] }
    const { since, proven, runs } = record
    const dates = [since, ...[proven ?? [], runs].flat().map(({ date }) => date)]
    if (dates.every((date) => corrected(context, date).wallMs === date.wallMs)) return record
    const correct = (run: RescueRunRecord): RescueRunRecord => ({ ...run, date: corrected(context, run.date) })
    return { ...record, since: corrected(context, since), proven: proven && correct(proven), runs: runs.map(correct) }
  }

  /** `next` returns its argument to change nothing. */
  async #change(next: (record: RescueRecord | undefined) => RescueRecord | undefined): Promise<void> {
    const release = await this.#writing.acquire()
    try {
      const record = next(this.#record)
      if (record === undefined || record === this.#record) return
      const reply = await this.#context.propose({ kind: 'setRescue', record })
      if (!reply.ok) throw new StoreError(reply.code, `record a rehearsal: ${reply.message}`)
      this.#record = record
    } finally {
      release()
    }
  }
}
