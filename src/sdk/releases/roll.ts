/**
 * Takes the machines through a rolling upgrade. The leader decides when one may stop, and each machine ends its own trial,
 * so this code may end at any point.
 */

import {
  byHand,
  checkRollable,
  isAddressKept,
  notDone,
  planRoll,
  type RollStep,
  unsettledReason,
} from '../../core/releases/plan.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { type MachineRelease, type ReleaseState, rollLimits } from '../../model/releases/release.ts'
import { shortList } from '../../model/short-list.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../api/types.ts'
import { throwIfAborted } from '../call/scope.ts'
import type { Machine } from '../machines/types.ts'
import type { RollLink } from './link.ts'
import { startProbe } from './probe.ts'
import type { RolledMachine, RollOptions, RollReport } from './types.ts'

/** A cluster that is unhealthy at the start is refused after this time. */
const firstWaitMs = 20_000
/** Far more than a backup needs. */
const backupMsPerObject = 0.5
const journal = '"journalctl -u holdfast-server" there says why'

function stopped(why: string): StoreError {
  return new StoreError('CONDITION_FAILED', why)
}

/** A broken release then meets the least important machine, and the leadership moves only once. */
function rankOf({ role, members }: Machine): number {
  return role === 'storage' || role === 'witness'
    ? 0
    : members.length === 0
      ? 1
      : members.some(({ state }) => state === 'leader')
        ? 3
        : 2
}

export class Roll {
  readonly #env: Env
  readonly #store: Store
  readonly #link: RollLink
  readonly #options: RollOptions
  readonly #limits: { readonly signal: AbortSignal }
  readonly #waitMs: number
  readonly #results = new Map<string, RolledMachine['result']>()
  /** The machines whose stop harms clients even in a healthy cluster. `force` covers no others. */
  readonly #needed = new Set<string>()
  /** The disks that this client could write to before the roll. A firewall may hide the others. */
  #testedDisks = new Set<number>()
  /** The machines that could hold the floating address before the roll. */
  #addressMachines: readonly string[] = []

  constructor(env: Env, store: Store, link: RollLink, options: RollOptions) {
    this.#env = env
    this.#store = store
    this.#link = link
    this.#options = options
    this.#limits = { signal: link.signal }
    this.#waitMs = options.waitMs ?? rollLimits.waitMsDefault
  }

  async run(): Promise<RollReport> {
    const startMs = this.#env.clock.monotonicMs()
    const steps = await this.#plan()
    const outcome = steps.length === 0 ? { failure: null, backup: null, client: null } : await this.#carryOut(steps)
    const machines = steps.map(({ machine, from, to }) => ({
      machine,
      from,
      to,
      result: this.#results.get(machine) ?? 'not-started',
    }))
    return { ...outcome, machines, elapsedMs: Math.round(this.#env.clock.monotonicMs() - startMs) }
  }

  async #plan(): Promise<RollStep[]> {
    const { admin } = this.#store
    let states = await this.#link.hold()
    // An interrupted roll may have left a machine in its restart.
    const isRestarting = states.some(({ state }) => state !== null && state.phase !== 'ready')
    const reason = await this.#link.until(isRestarting ? this.#returnMs : firstWaitMs, async (progressed) => {
      states = await this.#link.hold()
      checkRollable(states)
      // The machine decides such a trial alone, because this roll does not know what it served before.
      for (const { name, state } of states) {
        if (state?.phase !== 'trial') continue
        progressed()
        await this.#link.direct({ action: 'approve', machine: name, run: state.run })
      }
      return unsettledReason(states)
    })
    if (reason !== '') throw notDone(`${reason}: try again when it is back, or ${byHand}`)
    const { version } = await admin.version.status(this.#limits)
    const { machines } = await admin.machines.list(this.#limits)
    const steps = planRoll(states, version, this.#options)
    const separate = machines.flatMap(({ name, role }) => (role === null ? name : []))
    if (separate.length > 0) this.#link.say(`restart the separate processes on ${shortList(separate)} yourself`)
    return machines
      .toSorted((a, b) => rankOf(a) - rankOf(b))
      .flatMap(({ name }) => steps.filter(({ machine }) => machine === name))
  }

  /** A stop and a trial, and then the same for the way back. */
  get #returnMs(): number {
    return 2 * (rollLimits.stopMs + this.#waitMs)
  }

  async #carryOut(steps: readonly RollStep[]): Promise<Pick<RollReport, 'failure' | 'backup' | 'client'>> {
    await this.#checkRisks(steps)
    const backup = await this.#backUp()
    const tests = await this.#store.admin.testWrites(this.#limits).catch(() => [])
    this.#testedDisks = new Set(tests.flatMap(({ disk, error }) => (error === null ? disk : [])))
    const { endpoint } = await this.#store.admin.status(this.#limits)
    this.#addressMachines = [...(endpoint?.holders ?? []), ...(endpoint?.standbys ?? [])]
    const endProbe = await startProbe(this.#env, this.#store)
    const failure = await this.#restartAll(steps).then(
      () => null,
      (error: unknown) => asStoreError(error, 'roll').message,
    )
    const client = await endProbe()
    throwIfAborted(this.#link.signal)
    return { failure, backup, client }
  }

  /** Like `until`, but goes on while repair makes progress. */
  #untilHealthy(limitMs: number, attempt: (states: readonly MachineRelease[]) => Promise<string>): Promise<string> {
    let fewest = Infinity
    return this.#link.until(limitMs, async (progressed) => {
      const reason = await attempt(await this.#link.hold())
      if (reason === '') return ''
      const { degraded } = (await this.#store.admin.status(this.#limits)).chunks
      if (degraded < fewest) progressed()
      fewest = Math.min(fewest, degraded)
      return reason
    })
  }

  async #checkRisks(steps: readonly RollStep[]): Promise<void> {
    const risks: string[] = []
    for (const { machine } of steps) {
      const reason = await this.#untilHealthy(firstWaitMs, async () => {
        const { waitsFor, harms } = await this.#link.direct({ action: 'check', machine })
        if (waitsFor !== '' || harms.length === 0) return waitsFor
        this.#needed.add(machine)
        risks.push(`while machine ${machine} restarts, ${harms[0]}`)
        return ''
      })
      if (reason !== '')
        throw notDone(`${reason}: a roll needs a healthy cluster, so run "holdfast doctor", or ${byHand}`)
    }
    const final = steps.flatMap(({ machine, canGoBack }) => (canGoBack ? [] : machine))
    if (final.length > 0)
      risks.push(`${shortList(final)} cannot go back, because the running release is no longer installed`)
    const { to, restart, force } = this.#options
    // The whole command, because "holdfast upgrade --yes" would raise the cluster version.
    const flags = `${to === undefined ? '' : ` --to ${to}`}${restart === true ? ' --restart' : ''}`
    const command = 'holdfast upgrade --roll --yes'
    if (risks.length > 0 && force !== true)
      throw notDone(`${risks.join('; ')}: to accept that, run "${command}${flags}"`)
    for (const risk of risks) this.#link.say(`accepted: ${risk}`)
  }

  async #backUp(): Promise<RollReport['backup']> {
    const { admin } = this.#store
    const { meta, objects } = await admin.status(this.#limits)
    const applied = meta.find(({ role }) => role === 'leader')?.applied ?? 0
    const { machines } = await admin.machines.list(this.#limits)
    const machine = machines.find(({ role, members }) => role === 'server' && members.length > 0)?.name
    if (machine === undefined) {
      this.#link.say('no backup is taken, because no server runs a meta node')
      return null
    }
    this.#link.say(`backing up the metadata on machine ${machine}`)
    await this.#link.direct({ action: 'back-up', machine })
    let index = 0
    const reason = await this.#link.until(this.#waitMs + objects * backupMsPerObject, async () => {
      await this.#link.hold()
      index = (await admin.status(this.#limits)).lastBackup?.machines.find((one) => one.machine === machine)?.index ?? 0
      return index >= applied ? '' : `machine ${machine} has not finished the backup`
    })
    if (reason !== '') throw notDone(`${reason}: ${journal}`)
    return { machine, index }
  }

  async #restartAll(steps: readonly RollStep[]): Promise<void> {
    for (const step of steps) {
      const run = await this.#restart(step)
      this.#results.set(step.machine, 'away')
      this.#link.say(`machine ${step.machine} restarts with release ${step.to}`)
      await this.#awaitReturn(step, run)
      this.#results.set(step.machine, 'done')
      this.#link.say(`machine ${step.machine} serves with release ${step.to}`)
    }
    const reason = await this.#untilHealthy(
      this.#waitMs,
      async () => (await this.#link.direct({ action: 'check' })).waitsFor,
    )
    if (reason !== '') throw stopped(`all machines have restarted, but ${reason}: run "holdfast doctor"`)
  }

  /** Resolves to the run of the server that has been told to stop. */
  async #restart({ machine, to }: RollStep): Promise<string> {
    const request = { action: 'restart', machine, release: to, trialMs: this.#waitMs, force: this.#needed.has(machine) }
    let run: string | undefined
    const reason = await this.#untilHealthy(this.#waitMs, async (states) => {
      const state = states.find(({ name }) => name === machine)?.state
      // The reply to the last request was lost in the stop.
      if (run !== undefined && state && (state.run !== run || state.phase === 'stopping')) return ''
      if (state?.phase !== 'ready') return `machine ${machine} does not answer`
      run = state.run
      return (await this.#link.direct({ ...request, run })).waitsFor
    })
    if (reason !== '')
      throw stopped(`the roll has stopped at machine ${machine}, because ${reason}: run "holdfast doctor"`)
    return run ?? ''
  }

  async #awaitReturn(step: RollStep, run: string): Promise<void> {
    const { machine, to } = step
    let [fault, approved] = ['', '']
    const judge = async (state: ReleaseState): Promise<string> => {
      if (state.phase === 'trial') {
        const found = state.problem || (approved === state.run ? '' : await this.#faultFromOutside(machine))
        fault = found
        if (found !== '') return `on machine ${machine}, ${found}`
        approved = state.run
        await this.#link.direct({ action: 'approve', machine, run: state.run })
      }
      if (state.phase !== 'ready') return unsettledReason([{ name: machine, state, isOld: false }])
      if (state.running === to) return this.#addressFault(machine)
      this.#results.set(machine, 'went-back')
      const what = `release ${to} did not serve on machine ${machine}${fault && ` (${fault})`}`
      throw stopped(`${what}, which runs ${state.running} again: ${journal}`)
    }
    const reason = await this.#link.until(this.#returnMs, async () => {
      const state = (await this.#link.hold()).find(({ name }) => name === machine)?.state
      // The request did not arrive.
      if (state?.run === run && state.phase === 'ready') await this.#restart(step)
      return state && state.run !== run ? judge(state) : `machine ${machine} has not returned`
    })
    if (reason !== '') throw stopped(`${reason}: read "journalctl -u holdfast-server" on ${machine}, and ${byHand}`)
  }

  async #addressFault(name: string): Promise<string> {
    if (!this.#addressMachines.includes(name)) return ''
    const { endpoint } = await this.#store.admin.status(this.#limits)
    if (!endpoint?.setting.address || isAddressKept(endpoint, name)) return ''
    return 'the server is not ready for the floating address'
  }

  /** Judges only this machine. If another one has failed, going back would take a second machine away. */
  async #faultFromOutside(name: string): Promise<string> {
    const { admin } = this.#store
    const machine = (await admin.machines.list(this.#limits)).machines.find((one) => one.name === name)
    if (machine?.state !== 'up' && machine?.state !== 'maintenance') return 'the leader does not reach all processes'
    const ofAddress = await this.#addressFault(name)
    if (ofAddress !== '') return ofAddress
    if (this.#testedDisks.size === 0) return ''
    const tests = await admin.testWrites(this.#limits)
    const own = tests.filter(({ node, disk }) => machine.nodes.includes(node) && this.#testedDisks.has(disk))
    const failed = own.find(({ error }) => error !== null)
    if (failed !== undefined) return `a test write to disk ${failed.disk} failed: ${failed.error}`
    return machine.failedDisks > 0 ? 'a disk is not in service' : ''
  }
}
