/** The decisions of a rolling upgrade: which machines restart with which release, and what it waits for. */

import { StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import {
  compareReleases,
  type MachineRelease,
  releaseProblem,
  type ReleaseState,
} from '../../model/releases/release.ts'
import { shortList } from '../../model/short-list.ts'

export interface RollWish {
  readonly to?: string | undefined
  readonly restart?: boolean | undefined
}

export interface RollStep {
  readonly machine: string
  readonly from: string
  readonly to: string
  readonly canGoBack: boolean
}

export const byHand = 'see docs/operating/upgrade.md#by-hand'

export function notDone(why: string): StoreError {
  return new StoreError('CONDITION_FAILED', `not done: ${why}`)
}

function newestOf(states: readonly ReleaseState[]): string {
  const names = states.flatMap(({ running, installed }) => [running, ...installed.map(({ name }) => name)])
  return names.sort(compareReleases).at(-1) ?? ''
}

/** The first reason why the machines are not all at rest, or empty. */
export function unsettledReason(machines: readonly MachineRelease[]): string {
  for (const { name, state } of machines) {
    if (state === null) return `machine ${name} does not answer`
    if (state.phase === 'trial') return `machine ${name} is trying release ${state.running}`
    if (state.phase !== 'ready') return `machine ${name} is ${state.phase}`
  }
  return ''
}

type AddressRoles = Readonly<Record<'holders' | 'standbys', readonly string[]>>

/** The health codes report a missing standby only after a delay, in which a roll could stop the holder. */
export function addressReason(address: AddressRoles | null | undefined, machine: string, servers: number): string {
  const isStuck = servers > 1 && address?.holders.includes(machine) === true && address.standbys.length === 0
  return isStuck ? 'no other machine can take the floating address' : ''
}

/** True if the machine holds the floating address, or could take it from its holder. */
export function isAddressKept({ holders, standbys }: AddressRoles, machine: string): boolean {
  return holders.length > 0 && [...holders, ...standbys].includes(machine)
}

/** Throws CONDITION_FAILED for a cluster that no wait makes fit for a roll. */
export function checkRollable(machines: readonly MachineRelease[]): void {
  if (machines.length === 0)
    throw notDone('no machine runs "holdfast server": see docs/operating/processes.md#upgrading')
  const old = machines.flatMap(({ name, isOld }) => (isOld ? name : []))
  if (old.length > 0) throw tooOld(shortList(old))
}

export function tooOld(where: string): StoreError {
  return notDone(
    `release 0.4 runs on ${where}, and cannot restart itself: see docs/operating/upgrade.md#from-release-04`,
  )
}

/** Throws CONDITION_FAILED unless every machine that needs a step can take it. */
export function planRoll(machines: readonly MachineRelease[], clusterVersion: number, wish: RollWish): RollStep[] {
  const newest = newestOf(machines.flatMap(({ state }) => state ?? []))
  const problems = new Map<string, string[]>()
  const steps = machines.flatMap(({ name, state }): RollStep[] => {
    if (state === null) throw notDone(`machine ${name} does not answer`)
    const { running, chosen, installed, startedBy } = state
    const to = wish.to ?? (wish.restart === true ? running : newest)
    if (running === to && chosen === to && wish.restart !== true) return []
    const problem =
      startedBy === 'none'
        ? `nothing may start the server again, because it does not run under the current unit holdfast-server (${byHand})`
        : releaseProblem(installed, to, clusterVersion)
    if (problem !== undefined) problems.set(problem, [...(problems.get(problem) ?? []), name])
    const canGoBack = running === to || (startedBy === 'launcher' && installed.some((one) => one.name === running))
    return [{ machine: name, from: running, to, canGoBack }]
  })
  if (problems.size === 0) return steps
  const lines = [...problems].map(([problem, names]) => `on ${shortList(names)}, ${problem}`)
  throw notDone(`${lines.join('; ')}: "holdfast upgrade" lists the releases of each machine`)
}

/** Why this cluster version could leave the machine unable to start, or undefined. */
export function raiseProblem({ name, state }: MachineRelease, version: number): string | undefined {
  const next = state?.installed.find((one) => one.name === state.chosen)
  if (next === undefined || next.clusterVersion >= version) return undefined
  return `machine ${name} would start release ${next.name} after a restart, which cannot run that version`
}

export function releaseNotices(machines: readonly MachineRelease[]): HealthFinding[] {
  const pending = machines.flatMap(({ name, state }) => {
    if (state === null || state.phase !== 'ready') return []
    const release = state.chosen === state.running ? newestOf([state]) : state.chosen
    return release === state.running ? [] : { name, state, release }
  })
  const release = pending[0]?.release
  if (release === undefined) return []
  const behind = pending.filter((one) => one.release === release)
  const failed = behind.find(({ state }) => state.failed === release)
  const isRollable = behind.every(({ state }) => state.startedBy !== 'none' && newestOf([state]) === release)
  const advice = failed
    ? `it has failed on ${failed.name}, where "journalctl -u holdfast-server" says why`
    : isRollable
      ? '"holdfast upgrade --roll" starts it'
      : 'restart one server at a time'
  const names = shortList(behind.map(({ name }) => name))
  const summary = `release ${release} is installed on ${names}, but is not running there: ${advice}`
  return [{ code: 'RELEASE_PENDING', severity: 'notice', summary }]
}
