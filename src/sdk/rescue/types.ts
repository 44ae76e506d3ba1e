/** The types of `store.admin.rescue`. */

import type { RescueReport, RescueRun, RescueTurn } from '../../model/rescue/rescue.ts'
import type { CallLimits } from '../api/call-limits.ts'

export type { RescueProof, RescueReport, RescueRun, RescueStatus, RescueTurn } from '../../model/rescue/rescue.ts'

export interface RehearseOptions extends CallLimits {
  /** A machine with a meta node. Default: one whose last rehearsal failed, or else the one whose last is oldest. */
  readonly machine?: string | undefined
  /** Called with the machine that will rehearse. Without `machine`, it is called again if that one goes silent. */
  readonly onRequested?: ((machine: string) => void) | undefined
}

/** The rehearsal of `holdfast export` on a member's own disks. It needs `holdfast:Backup` and cluster version 6. */
export interface RescueAdmin {
  /** Starts a rehearsal, or joins the running one, and resolves to its result. There is no default timeout. */
  rehearse(options?: RehearseOptions): Promise<RescueRun>
  /** For `holdfast server`: asks whether it is the machine's turn. */
  poll(machine: string, options?: CallLimits): Promise<RescueTurn | null>
  /** For `holdfast server`: gives the result of a turn. Without one, it says that the rehearsal still runs. */
  report(turn: RescueTurn, report: RescueReport | undefined, options?: CallLimits): Promise<void>
}
