/** The results and limits of the weekly rehearsal of `holdfast export` (docs/operating/rescue.md). */

export const rescueVersion = 6
export const rescueOutcomes = ['passed', 'failed', 'skipped'] as const

export const rescueLimits = {
  /** A member asks for its turn this often, and says as often that it still runs. */
  pollMs: 5000,
  causeCharsMax: 600,
} as const

export interface RescueProof {
  /** The current objects in the metadata that the backup and its journal gave. */
  readonly objects: number
  /** Those of them that the machine's disks hold alone. */
  readonly heldObjects: number
  /** The bytes of the sample that were read and verified. */
  readonly readBytes: number
  /** The time to load the metadata. */
  readonly metadataMs: number
  /** The estimated time to read all objects. */
  readonly filesMs: number
}

export interface RescueReport {
  readonly outcome: (typeof rescueOutcomes)[number]
  /** Empty if it passed. */
  readonly cause: string
  /** Null unless it passed. */
  readonly proof: RescueProof | null
}

/** One rehearsal. `number` counts those of its machine from 1. */
export interface RescueTurn {
  readonly machine: string
  readonly number: number
}

export interface RescueRun extends RescueTurn, RescueReport {
  readonly endedMs: number
  /** Without unconfirmed jumps of the clock. */
  readonly ageMs: number
}

export interface RescueStatus {
  /** The last rehearsal that passed. */
  readonly proven: RescueRun | null
  /** The last one of each member, newest first. */
  readonly runs: readonly RescueRun[]
  /** The machine that rehearses now. */
  readonly running: string | null
}
