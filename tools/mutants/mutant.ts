/** Defines a mutant: a patch that removes a rule from the build, and the check that must detect it. */

/** The check that must detect a mutant: the Raft simulator, the cluster simulator or one test file. */
export type Finder =
  /** `scenario`: a file in test/sim/raft/seeds, for cases that random runs rarely reach. */
  | { readonly by: 'raft'; readonly scenario?: string }
  /** `faults`: restricts the faults, where others would hide the bug. The others select that simulation. */
  | {
      readonly by: 'cluster'
      readonly faults?: string
      readonly sites?: boolean
      readonly recovery?: boolean
      readonly undo?: boolean
    }
  | { readonly by: 'test'; readonly file: string }

export interface Mutant {
  readonly name: string
  /** Relative to the build's src folder. */
  readonly file: string
  /** Pairs of text and replacement. Each text must occur exactly once. */
  readonly edits: readonly (readonly [from: string, to: string])[]
  readonly finder: Finder
  /** A mutant of another file, for a fault that two mechanisms prevent. */
  readonly also?: Mutant
}

export function mutant(name: string, file: string, finder: Finder, ...edits: (readonly [string, string])[]): Mutant {
  return { name, file, edits, finder }
}

/** Applies the mutant's edits to the built text of its file. Throws when a text to replace is not there exactly once. */
export function mutate({ file, edits }: Mutant, built: string): string {
  let text = built
  for (const [from, to] of edits) {
    const parts = text.split(from)
    if (parts.length !== 2) throw new Error(`stale: ${file} has ${parts.length - 1} times ${JSON.stringify(from)}`)
    text = parts.join(to)
  }
  return text
}
