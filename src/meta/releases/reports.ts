/** The leader's memory of the releases that the machines report at each check-in. */

import { raiseProblem, releaseNotices } from '../../core/releases/plan.ts'
import { requestLimits } from '../../model/enrollment/machine-actions.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import { type MachineRelease, parseReleaseState } from '../../model/releases/release.ts'
import type { Clock } from '../../ports/clock.ts'
import type { MachineRequests } from '../enrollment/requests.ts'
import { pollMs } from '../enrollment/sessions.ts'

const currentMs = 3 * pollMs
/** Below the time that a client waits for an ordinary call. */
const raiseAskMs = 1000

export class ReleaseReports {
  readonly #clock: Clock
  readonly #names: () => readonly string[]
  readonly #requests: Pick<MachineRequests, 'ask'>
  readonly #reports = new Map<string, { readonly json: string; readonly atMs: number }>()

  constructor(clock: Clock, names: () => readonly string[], requests: Pick<MachineRequests, 'ask'>) {
    this.#clock = clock
    this.#names = names
    this.#requests = requests
  }

  /** `json` is empty for a server of release 0.4. */
  heard(name: string, json: string): void {
    if (!this.#reports.has(name)) {
      const names = new Set(this.#names())
      for (const known of this.#reports.keys()) if (!names.has(known)) this.#reports.delete(known)
    }
    if (json.length <= requestLimits.charactersMax) this.#reports.set(name, { json, atMs: this.#clock.monotonicMs() })
  }

  #last(name: string, withinMs: number = currentMs): MachineRelease {
    const report = this.#reports.get(name)
    const json = report && this.#clock.monotonicMs() - report.atMs < withinMs ? report.json : undefined
    return { name, state: json ? parseReleaseState(json) : null, isOld: json === '' }
  }

  /** Asks every machine now. With `checks`, each also tests its processes. */
  survey(timeoutMs: number, checks = false): Promise<MachineRelease[]> {
    const ask = async (name: string): Promise<MachineRelease> => {
      const state = await this.#requests.ask(name, 'releaseState', { checks }, timeoutMs).catch(() => null)
      return { ...this.#last(name), state: parseReleaseState(JSON.stringify(state)) }
    }
    return Promise.all(this.#names().toSorted().map(ask))
  }

  /** A machine on trial may still go back, also if its server hangs while its nodes run. */
  async raiseProblem(version: number): Promise<string | undefined> {
    const machines = await this.survey(raiseAskMs)
    return machines
      .map((one) => raiseProblem(one.state === null ? this.#last(one.name, Infinity) : one, version))
      .find((problem) => problem !== undefined)
  }

  notices(): HealthFinding[] {
    return releaseNotices(
      this.#names()
        .toSorted()
        .map((name) => this.#last(name)),
    )
  }
}
