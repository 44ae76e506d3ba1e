/** The leader's memory of which machines have the floating address, and the findings about it. */

import { machineLines } from '../../core/endpoint/verdict.ts'
import type { AddressReport } from '../../model/address/plan.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import type { Clock } from '../../ports/clock.ts'

/** A running server checks in every 5 s. */
const reportMs = 9000
/** Longer than `reportMs`, so that the last report of a lost holder causes no finding. */
const findingMs = 12_000
/** A standby that gets no advertisement has taken the address by then. */
const settleMs = 1500
const problemCharactersMax = 300
/** Longer than the start of a server. */
const preparingMs = 30_000
const noReport = { holds: false, canHold: false, problem: '', isElsewhere: false, unheard: [] }

interface Entry {
  readonly report: AddressReport
  readonly atMs: number
  readonly changedMs: number
}

export interface HolderStatus {
  readonly holders: string[]
  readonly standbys: string[]
  /** A machine is still preparing, or has just changed its state. */
  readonly isSettling: boolean
  readonly warnings: string[]
  readonly findings: HealthFinding[]
}

export class AddressHolders {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #entries = new Map<string, Entry>()
  /** When there was last one holder, and last no problem. A first report counts as both. */
  #heldMs = 0
  #safeMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** `address` is the one that the machine should report on. It is empty unless the machine is a candidate. */
  heard(machine: string, address: string, sent: AddressReport | null | undefined): void {
    if (address === '') return void this.#entries.delete(machine)
    const report = sent?.address === address ? sent : { ...noReport, address }
    const atMs = this.#clock.monotonicMs()
    const before = this.#current(report.address)
    if (before.length === 0 || before.filter(([, one]) => one.report.holds).length === 1) this.#heldMs = atMs
    if (problemsOf(before).length === 0) this.#safeMs = atMs
    const last = this.#entries.get(machine)
    const isSame = last !== undefined && JSON.stringify(last.report) === JSON.stringify(report)
    this.#entries.set(machine, { report, atMs, changedMs: isSame ? last.changedMs : atMs })
  }

  status(address: string): HolderStatus {
    const nowMs = this.#clock.monotonicMs()
    const entries = this.#current(address)
    const names = (test: (report: AddressReport) => boolean): string[] =>
      entries.flatMap(([name, { report }]) => (test(report) ? name : []))
    const holders = names(({ holds }) => holds)
    const standbys = names(({ holds, canHold }) => canHold && !holds)
    const problems = problemsOf(entries)
    const several = withAdvice(
      `machines ${holders.join(', ')} all have ${address}`,
      'allow VRRP (IP protocol 112) between the servers',
    )
    const findings: HealthFinding[] = []
    if (entries.length > 0 && holders.length !== 1 && nowMs - this.#heldMs > findingMs) {
      const none = `no machine has the address ${address}: ${problems.join('; ') || 'no gateway is ready'}`
      if (holders.length === 0) findings.push({ code: 'ADDRESS_NO_HOLDER', severity: 'critical', summary: none })
      else findings.push({ code: 'ADDRESS_SEVERAL_HOLDERS', severity: 'warning', ...several })
    } else if (problems.length > 0 && nowMs - this.#safeMs > findingMs) {
      const summary = `the address ${address} may not move when it must: ${problems.join('; ')}`
      findings.push({ code: 'ADDRESS_AT_RISK', severity: 'warning', summary })
    }
    const isPreparing = ({ report, changedMs }: Entry): boolean =>
      nowMs - changedMs < settleMs || (report.canHold ? holders.length === 0 : report.problem === '')
    const isSettling = address !== '' && (entries.length === 0 || entries.some(([, entry]) => isPreparing(entry)))
    // Just after a failover, the last report of the lost holder is older than the new holder's change.
    const held = entries.flatMap(([, entry]) => (entry.report.holds ? entry : []))
    const isSplit = held.length > 1 && held.every(({ atMs }) => held.every(({ changedMs }) => atMs > changedMs - 500))
    return { holders, standbys, isSettling, findings, warnings: isSplit ? [several.summary, ...problems] : problems }
  }

  #current(address: string): [string, Entry][] {
    for (const [name, { atMs }] of this.#entries)
      if (this.#clock.monotonicMs() - atMs > reportMs) this.#entries.delete(name)
    return [...this.#entries]
      .filter(([, { report }]) => report.address === address)
      .sort(([a], [b]) => (a < b ? -1 : 1))
  }
}

function problemsOf(entries: readonly (readonly [string, Entry])[]): string[] {
  const near = entries.filter(([, { report }]) => !report.isElsewhere)
  // A machine at another site is no problem while two others share the network.
  return machineLines(near.length >= 2 ? near : entries, ({ report, changedMs, atMs: reportedMs }) => {
    if (report.problem !== '') return [report.problem.slice(0, problemCharactersMax)]
    if (!report.canHold && reportedMs - changedMs > preparingMs)
      return ['it is not ready to hold the address: see "holdfast gateway ls" and the log of its server']
    // A machine that is down has a finding of its own.
    const unheard = near.flatMap(([name, { atMs }]) => (report.unheard.includes(name) && atMs > changedMs ? name : []))
    const advice = 'allow UDP between the servers on their first port (7400 by default)'
    return unheard.length === 0 ? [] : [`it gets no heartbeat from ${unheard.join(', ')}: ${advice}`]
  })
}
