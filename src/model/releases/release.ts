/**
 * The releases of a machine, and its part in a rolling upgrade. Machines of different releases exchange these types as
 * JSON, so they may only gain optional fields.
 */

import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

export interface Release {
  /** Its version, such as `0.5.1`. */
  readonly name: string
  /** The highest cluster version that it can run. 0 if it does not say. */
  readonly clusterVersion: number
}

export interface ReleaseState {
  /** Random for each start of the server. */
  readonly run: string
  readonly running: string
  /** What the next start runs. During a trial, that is the release from before. */
  readonly chosen: string
  /** Oldest first. */
  readonly installed: readonly Release[]
  /** The release whose last trial here has failed, or empty. */
  readonly failed: string
  /** `launcher`: it can go back. `restart`: its one release is replaced in place. `none`: it may not start again. */
  readonly startedBy: 'launcher' | 'restart' | 'none'
  readonly phase: 'starting' | 'trial' | 'ready' | 'stopping'
  /** Why it did not serve at its last check, or empty. */
  readonly problem: string
  /** The id of the roll that holds its lease, or empty. */
  readonly roll: string
}

export interface MachineRelease {
  readonly name: string
  /** Null if the machine is silent or too old. */
  readonly state: ReleaseState | null
  /** It runs release 0.4, which reports nothing. */
  readonly isOld: boolean
}

export interface RestartRequest {
  /** The run to end. Another run ignores the request, so it can be repeated. */
  readonly run: string
  readonly release: string
  readonly trialMs: number
}

export const rollLimits = {
  leaseMs: 30_000,
  /** A new release must serve this long without a break. */
  steadyMs: 10_000,
  /** As `TimeoutStopSec` of the unit. */
  stopMs: 65_000,
  waitMsDefault: 300_000,
  waitMsMin: 20_000,
  waitMsMax: 86_400_000,
  installedMax: 32,
} as const

/** The object that a roll puts and reads. */
export const rollProbe = { bucket: 'holdfast-roll-probe', key: 'probe' } as const

/** A name becomes part of a path. bin/holdfast-launch allows the same characters. */
export function isReleaseName(text: string): boolean {
  return /^\d[\dA-Za-z.+~-]{0,63}$/.test(text)
}

/** Throws INVALID_ARGUMENT. */
export function checkReleaseName(text: string): void {
  if (!isReleaseName(text))
    throw new StoreError('INVALID_ARGUMENT', `${quote(text)} is not a release: give its version, such as 0.5.1`)
}

/** Numbers compare by value, and a pre-release such as `0.6.0-rc.1` is older than its release. */
export function compareReleases(a: string, b: string): number {
  const keyOf = (name: string): string =>
    `${name.replace(/\d+/g, (digits) => digits.padStart(20, '0')).replace(/[-~]/g, ' ')}!`
  return Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b))
}

/** Why this release cannot run on a machine, or undefined. */
export function releaseProblem(
  installed: readonly Release[],
  name: string,
  clusterVersion: number,
): string | undefined {
  const release = installed.find((one) => one.name === name)
  if (release === undefined) return `release ${name} is not installed`
  return release.clusterVersion < clusterVersion
    ? `release ${name} cannot run the active cluster version ${clusterVersion}`
    : undefined
}

/** Null unless `json` has the fields of a state. A storage machine is not trusted to send them. */
export function parseReleaseState(json: string): ReleaseState | null {
  try {
    const state = JSON.parse(json) as ReleaseState
    const { run, running, chosen, installed, failed, startedBy, phase, problem, roll } = state
    const names = [running, chosen, failed || running, ...installed.map(({ name }) => name)]
    const isValid =
      [run, failed, startedBy, phase, problem, roll, ...names].every((text) => typeof text === 'string') &&
      names.every(isReleaseName) &&
      installed.every(({ clusterVersion }) => Number.isInteger(clusterVersion))
    return isValid ? state : null
  } catch {
    return null
  }
}
