/** What an export cannot list as failed objects, because its metadata does not name them (docs/RULES.md, export rule 9). */

/** Changes or objects that are known to exist, and that the exported metadata lacks. */
export interface Gap {
  /**
   * `journal`, `damage`, `backup` and `mark`: a disk shows later changes. `disk`: the journal may have gone on
   * on a disk that was not given. `point`: a later point cannot be read. `bucket`: the
   * archive leaves it out. `earlier-run`: the target has the result of later metadata.
   */
  readonly kind: 'journal' | 'damage' | 'backup' | 'mark' | 'disk' | 'point' | 'bucket' | 'earlier-run'
  readonly problem: string
  readonly advice: string
  /** The entry that the cluster is known to have reached. */
  readonly index?: number
}

export interface Unnamed {
  readonly chunks: number
  readonly bytes: number
}

export interface Coverage {
  readonly gaps: readonly Gap[]
  /** The data on the disks that a change after the metadata may have given a name. */
  readonly unnamed: Unnamed
  /** The disks that the metadata knows, and that were not given. They do not make an export incomplete. */
  readonly otherDisks: readonly string[]
}

export const noUnnamed: Unnamed = { chunks: 0, bytes: 0 }

export function lacksNothing({ gaps, unnamed }: Coverage): boolean {
  return gaps.length === 0 && unnamed.chunks === 0
}
