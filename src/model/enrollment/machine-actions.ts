/**
 * The actions that the leader may request from the supervisor of a machine. The set is fixed, and no action runs a command
 * that the caller has chosen. Inputs and outputs travel as JSON, so a released action may only gain optional fields.
 */

import type { AlertTargetSettings } from '../alerts/targets.ts'
import type { DrillStep, LiveFault, MachineDrillState } from '../drills/live.ts'
import type { ReleaseState, RestartRequest } from '../releases/release.ts'
import type { MachineNode } from './machines.ts'
import type { DiskChange, DiskChanged } from '../disks/changes.ts'
import type { EndpointCheck, EndpointSetting } from '../endpoint/setting.ts'

export interface MachineActions {
  /** Sends a test message, once for each `requestId`. The output is the error, or empty. */
  readonly testAlert: {
    readonly input: { readonly requestId: string; readonly name: string; readonly settings: AlertTargetSettings }
    readonly output: string
  }
  readonly checkEndpoint: {
    readonly input: { readonly setting: EndpointSetting; readonly isNewAddress: boolean }
    readonly output: EndpointCheck
  }
  /** Waits some seconds. The output is true once the gateway and the console use the setting. */
  readonly awaitEndpoint: { readonly input: EndpointSetting; readonly output: boolean }
  /** The input has the chain and the key. The output is the reason of a refusal, or empty. */
  readonly installCertificate: { readonly input: { readonly bundle: string }; readonly output: string }
  readonly drillState: { readonly input: null; readonly output: MachineDrillState }
  /** The output is the time of the fault on the machine's clock. */
  readonly injectFault: {
    readonly input: DrillStep & { readonly fault: LiveFault; readonly nodes: readonly MachineNode[] }
    readonly output: number
  }
  readonly renewFault: { readonly input: { readonly id: string }; readonly output: null }
  readonly undoFault: { readonly input: DrillStep; readonly output: null }
  /** With `checks`, the machine first tests its processes. */
  readonly releaseState: { readonly input: { readonly checks: boolean }; readonly output: ReleaseState }
  readonly holdForRoll: { readonly input: { readonly roll: string; readonly isHeld: boolean }; readonly output: null }
  /** The output is the reason of a refusal, or empty. */
  readonly restartServer: { readonly input: RestartRequest; readonly output: string }
  /** The release on trial has passed the roll's tests. */
  readonly approveRelease: { readonly input: { readonly run: string }; readonly output: null }
  /** Begins a metadata backup. The status shows its end. */
  readonly backUp: { readonly input: null; readonly output: null }
  readonly changeDisks: { readonly input: DiskChange; readonly output: DiskChanged }
  /** Does nothing. It shows that the supervisor takes requests. */
  readonly ping: { readonly input: null; readonly output: null }
}

export type MachineAction = keyof MachineActions
export type ActionInput<Action extends MachineAction> = MachineActions[Action]['input']
export type ActionOutput<Action extends MachineAction> = MachineActions[Action]['output']

/** A machine refuses an action that has no handler. A handler's error reaches the caller with its code and message. */
export type ActionHandlers = {
  readonly [Action in MachineAction]?: (input: ActionInput<Action>) => Promise<ActionOutput<Action>>
}

/** What a witness is asked. The input of any other action may hold a secret or a name. */
export const witnessActions: readonly MachineAction[] = [
  'drillState',
  'injectFault',
  'renewFault',
  'undoFault',
  'releaseState',
  'holdForRoll',
  'restartServer',
  'approveRelease',
  'ping',
]

export const requestLimits = {
  /** Requests in progress on one machine. */
  perMachineMax: 8,
  /** Of an input, an output or an error message. */
  charactersMax: 16_384,
} as const
