/** What a run measures, and the form of its results. */

export const parts = [
  'rest',
  'light',
  'full',
  'idle',
  'links',
  'ranges',
  'coded',
  'coded-file',
  'coded-links',
  'encrypted',
  'keys',
] as const

export interface Plan {
  readonly parts: ReadonlySet<(typeof parts)[number]>
  readonly rounds: number
  /** Of one round. The parts without rounds last ten times as long. */
  readonly seconds: number
  readonly warmSeconds: number
  readonly restSeconds: number
  readonly idleSeconds: number
  /** The rates of the limited links. 0: no limit. */
  readonly mbits: readonly number[]
}

/** One figure for each store. */
export interface Row {
  readonly name: string
  readonly values: readonly number[]
  /** What each figure was taken from. */
  readonly samples?: readonly unknown[]
}
