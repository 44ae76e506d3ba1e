/** What a mutant is: a rule taken out of the built program, and who has to notice. */

/** Who has to find a mutant: seeds of the Raft simulator, seeds of the whole cluster, or one test file. */
export type Finder =
  /** `scenario`: a file of test/sim/raft/seeds, for what random runs meet too seldom. */
  | { readonly by: 'raft'; readonly scenario?: string }
  /** `faults`: the only ones, where others would hide what the rule is for. */
  | { readonly by: 'cluster'; readonly faults?: string }
  | { readonly by: 'test'; readonly file: string }

export interface Mutant {
  readonly name: string
  /** Below the build's src folder. */
  readonly file: string
  /** Each text must be there once; what it becomes. */
  readonly edits: readonly (readonly [from: string, to: string])[]
  readonly finder: Finder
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
