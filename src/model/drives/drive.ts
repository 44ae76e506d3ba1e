/** What is known about the drives that hold a disk. */

/** `stale`: the SMART service is installed, but gives no result. `unknown`: it is not, or the drive has no SMART. */
export const smartStates = ['failing', 'stale', 'unknown', 'ok'] as const
export type SmartState = (typeof smartStates)[number]

export interface SmartResult {
  readonly smart: SmartState
  /** One line. Empty if `smart` is ok. */
  readonly smartReason: string
}

export interface DriveReport extends SmartResult {
  /** Empty if it is not known. Those of several drives, as under LVM or RAID, are joined with `+`. */
  readonly serial: string
  /** An opaque id for each drive, joined with `+`. Disks that have one in common fail together. */
  readonly driveId?: string
}

export function smartStateOf(text: string): SmartState {
  return smartStates.find((state) => state === text) ?? 'unknown'
}
