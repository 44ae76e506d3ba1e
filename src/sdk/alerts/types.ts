/** The public types of `store.admin.alerts` (docs/operating/alerts.md). */

import type { AlertKind, AlertTargetSettings } from '../../model/alerts/targets.ts'
import type { CallLimits } from '../api/call-limits.ts'

export type { AlertFormat, AlertKind, AlertTargetSettings } from '../../model/alerts/targets.ts'

export interface AlertTargetEntry {
  readonly name: string
  readonly kind: AlertKind
  /** The recipients and the mail server, or the host of the URL. */
  readonly destination: string
  /** `suspended`: the cluster was restored on other machines. */
  readonly state: 'ok' | 'failing' | 'suspended'
  /** The last alert or heartbeat. */
  readonly deliveredMs: number | null
  /** Empty unless it is failing. */
  readonly error: string
}

export interface AlertList {
  readonly targets: readonly AlertTargetEntry[]
  readonly mutes: readonly { readonly code: string; readonly untilMs: number }[]
}

export interface AlertTest {
  readonly target: string
  /** The sender. */
  readonly machine: string
  /** Empty if the message was accepted. */
  readonly error: string
}

export interface AddAlertOptions extends CallLimits {
  /** Replaces a target that has this name. */
  readonly replace?: boolean | undefined
}

export interface AlertsAdmin {
  list(options?: CallLimits): Promise<AlertList>
  /**
   * Stores the target once a server has delivered a test message, and rejects with CONDITION_FAILED otherwise. Resolves to
   * the attempts, of which the last succeeded.
   */
  add(name: string, settings: AlertTargetSettings, options?: AddAlertOptions): Promise<AlertTest[]>
  remove(name: string, options?: CallLimits): Promise<void>
  /** Each server sends a test message to the target, or without a name to all targets. */
  test(name?: string, options?: CallLimits): Promise<AlertTest[]>
  /** The health code causes no message for this long. 0 ends its mute. */
  mute(code: string, forMs: number, options?: CallLimits): Promise<void>
  /** Activates the targets that a restore has suspended. */
  resume(options?: CallLimits): Promise<void>
}
