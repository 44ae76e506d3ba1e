/** What the servers say about the endpoint in their check-ins. The leader keeps it in memory. */

import { serversAmong } from '../../core/meta/endpoint/execute.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { AddressReport } from '../../model/address/plan.ts'
import type { EndpointReport } from '../../model/endpoint/setting.ts'
import { AddressHolders } from '../address/holders.ts'
import { candidatesOf } from '../address/plan.ts'
import type { EnrollmentDeps } from '../enrollment/deps.ts'
import { proposeTo } from '../rpc/propose.ts'
import { activeEndpoint, needsConfirmation } from './stored.ts'

const warningsMax = 4
const charactersMax = 1000

export class EndpointReports {
  readonly holders: AddressHolders
  readonly #deps: EnrollmentDeps
  #byMachine = new Map<string, EndpointReport>()

  constructor(deps: EnrollmentDeps) {
    this.#deps = deps
    this.holders = new AddressHolders(deps.env.clock)
  }

  /** Call it once for each check-in. */
  heardOfAddress(name: string, report: AddressReport | null | undefined): void {
    const address = activeEndpoint(this.#deps)?.address ?? ''
    const isCandidate = address !== '' && candidatesOf(this.#deps.machine.points).some((one) => one.name === name)
    this.holders.heard(name, isCandidate ? address : '', report)
  }

  /** Call it when the machine's record matches its request. */
  heard(machine: MachineRecord, report: EndpointReport | null | undefined): void {
    if (machine.role !== 'server') return
    const deps = this.#deps
    if (needsConfirmation(deps, machine)) {
      const incarnation = deps.replicator.clusterIncarnation()
      // The next check-in tries again.
      proposeTo(deps, { kind: 'confirmEndpoint', nowMs: deps.env.clock.wallMs(), incarnation }).catch(() => undefined)
    }
    if (!report) return void this.#byMachine.delete(machine.name)
    // This forgets the machines that were removed.
    if (!this.#byMachine.has(machine.name)) this.#byMachine = new Map(this.list())
    const valid = (url: string): string =>
      url.length <= charactersMax && /^https?:/.test(url) && URL.canParse(url) ? new URL(url).origin : ''
    const warnings = report.warnings.slice(0, warningsMax).map((text) => text.slice(0, charactersMax))
    this.#byMachine.set(machine.name, { url: valid(report.url), consoleUrl: valid(report.consoleUrl), warnings })
  }

  /** With the machines' names, in their order. */
  list(): (readonly [string, EndpointReport])[] {
    if (this.#byMachine.size === 0) return []
    return serversAmong(this.#deps.machine.points.machines()).flatMap(({ name }) => {
      const report = this.#byMachine.get(name)
      return report === undefined ? [] : [[name, report] as const]
    })
  }
}
