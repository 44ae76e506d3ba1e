/**
 * The leader's part in a rolling upgrade. Nothing is replicated, so it works at cluster version 4. The machines hold the
 * lease, so it survives a change of leader.
 *
 * Invariant: a restart is requested only after every machine has told this leadership that it serves and is not stopping.
 * Requests reach a machine in order, so two machines never restart at once, even if the lease has lapsed.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { unfitReason } from '../../core/releases/fitness.ts'
import { addressReason, notDone, unsettledReason } from '../../core/releases/plan.ts'
import { StoreError } from '../../model/errors.ts'
import { checkReleaseName, type MachineRelease, releaseProblem, rollLimits } from '../../model/releases/release.ts'
import { nameOf } from '../../wire/checks.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import type { Leadership } from '../control/leadership.ts'
import { restartHarms } from '../control/members/machine-maintenance.ts'
import type { DrillLease } from '../drills/lease.ts'
import { composeStatus } from '../rpc/admin/status.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireLeader } from '../rpc/propose.ts'

type Request = holdfast.v1.DirectRollRequest
type Reply = holdfast.v1.DirectRollReply.$Properties
type RollDeps = HandlerDeps & Required<Pick<HandlerDeps, 'machineRequests' | 'releases'>>

const actions = ['hold', 'check', 'back-up', 'restart', 'approve', 'end'] as const
const askMs = 3000
/** A machine's test of its own processes may take several seconds. */
const checkMs = 10_000

function entriesOf(machines: readonly MachineRelease[]): holdfast.v1.MachineReleaseEntry.$Properties[] {
  return machines.map(({ name, state, isOld }) => ({ name, isOld, state: state ? JSON.stringify(state) : '' }))
}

class RollSteps {
  readonly #deps: RollDeps
  readonly #drills: DrillLease
  readonly #leader: Leadership
  readonly #request: Request

  constructor(deps: RollDeps, drills: DrillLease, leader: Leadership, request: Request) {
    this.#deps = deps
    this.#drills = drills
    this.#leader = leader
    this.#request = request
  }

  async run(action: (typeof actions)[number]): Promise<Reply> {
    const { machine, run } = this.#request
    const { machineRequests: requests } = this.#deps
    switch (action) {
      case 'hold':
        return { machines: entriesOf(await this.#hold(false)) }
      case 'check':
        return this.#check()
      case 'back-up':
        await requests.ask(machine, 'backUp', null)
        return {}
      case 'restart':
        return this.#leader.nodeAdmin.exclusively(() => this.#restart())
      case 'approve':
        // The roll repeats it until the trial ends.
        await requests.ask(machine, 'approveRelease', { run }, askMs).catch(() => undefined)
        return {}
      case 'end':
        await this.#setLease(this.#deps.machine.points.machines(), false)
        return {}
    }
  }

  async #setLease(machines: readonly { readonly name: string }[], isHeld: boolean): Promise<void> {
    const input = { roll: this.#request.id, isHeld }
    await Promise.allSettled(
      machines.map(({ name }) => this.#deps.machineRequests.ask(name, 'holdForRoll', input, askMs)),
    )
  }

  async #hold(checks: boolean): Promise<MachineRelease[]> {
    const machines = await this.#deps.releases.survey(checks ? checkMs : askMs, checks)
    if (machines.some(({ state }) => state !== null && state.roll !== '' && state.roll !== this.#request.id)) {
      const advice = `if its command has ended, try again in ${rollLimits.leaseMs / 1000} s`
      throw notDone(`another rolling upgrade is running: ${advice}`)
    }
    await this.#setLease(
      machines.filter(({ state }) => state !== null),
      true,
    )
    return machines
  }

  /** Why no machine may stop now, by the status, or empty. */
  async #danger(): Promise<string> {
    if (this.#drills.running() !== undefined) return 'a live drill is running'
    const composed = composeStatus(this.#deps, await this.#leader.status.run())
    // Decoding fills in the absent fields.
    const status = v1.StatusReply.decode(v1.StatusReply.encode(composed).finish())
    const servers = this.#deps.machine.points.machines().filter(({ role }) => role === 'server')
    return unfitReason(status) ?? addressReason(status.endpoint, this.#request.machine, servers.length)
  }

  async #check(): Promise<{ waitsFor: string; harms: string[]; states?: MachineRelease[] }> {
    const { machine } = this.#request
    const early = await this.#danger()
    if (early !== '') return { waitsFor: early, harms: [] }
    const harms = machine === '' ? [] : await restartHarms(this.#leader, machine)
    // The check of the data can take minutes, so these come last.
    await this.#deps.replicator.proveLogs?.()
    const states = await this.#hold(true)
    const faulty = states.find(({ state }) => state?.problem)
    const fault = faulty && `on machine ${faulty.name}, ${faulty.state?.problem}`
    return { waitsFor: unsettledReason(states) || fault || (await this.#danger()), harms, states }
  }

  async #restart(): Promise<Reply> {
    const { machine, run, release, trialMs, force } = this.#request
    checkReleaseName(release)
    if (trialMs < rollLimits.waitMsMin || trialMs > rollLimits.waitMsMax)
      throw new StoreError('INVALID_ARGUMENT', 'field trial_ms must be from 20 s to a day')
    const { waitsFor, harms, states } = await this.#check()
    if (waitsFor !== '') return { waitsFor }
    if (harms.length > 0 && !force) return { waitsFor: `without machine ${machine}, ${harms.join('; ')}` }
    const installed = states?.find(({ name }) => name === machine)?.state?.installed ?? []
    this.#leader.context.check()
    const refusal =
      releaseProblem(installed, release, this.#deps.machine.cluster()?.version ?? 0) ??
      // The answer may be lost in the stop. The roll reads the outcome from the machine's state.
      (await this.#deps.machineRequests.ask(machine, 'restartServer', { run, release, trialMs }, askMs).catch(() => ''))
    if (refusal !== '') throw new StoreError('CONDITION_FAILED', `machine ${machine} was not restarted: ${refusal}`)
    return {}
  }
}

export function createReleaseCalls(
  deps: HandlerDeps,
  drills: DrillLease,
): Pick<MetaCalls, 'listReleases' | 'directRoll'> {
  const { machineRequests, releases } = deps
  const directing = new Mutex()
  return {
    listReleases: async () => {
      requireLeader(deps)
      await deps.control.loadedLeader()
      return { machines: entriesOf((await releases?.survey(askMs)) ?? []) }
    },
    directRoll: async (request, _ticket, caller) => {
      requireLeader(deps)
      const action = nameOf(request.action, actions, 'action')
      if (!/^[0-9a-f]{16}$/.test(request.id))
        throw new StoreError('INVALID_ARGUMENT', 'field id must have 16 hex digits')
      if (machineRequests === undefined || releases === undefined) throw notDone('this node reaches no machine')
      const leader = await deps.control.loadedLeader()
      const steps = new RollSteps({ ...deps, machineRequests, releases }, drills, leader, request)
      return leader.context.scans.during(caller, () => directing.run(() => steps.run(action)))
    },
  }
}
