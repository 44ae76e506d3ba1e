/** What the test runner asks git. */

import { execFileSync } from 'node:child_process'

export interface Checkout {
  readonly commit: string
  readonly isDirty: boolean
}

/** The paths that differ between a commit and the working tree, or undefined for a commit that this clone lacks. */
export type Changes = (commit: string) => readonly string[] | undefined

/** The runner itself writes these. */
const records = ['test/costs.json', 'test/passes.jsonl']

function git(...args: readonly string[]): string[] {
  return execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean)
}

function commitOf(revision: string): string | undefined {
  try {
    return git('rev-parse', '--verify', '--short=12', '--end-of-options', `${revision}^{commit}`)[0]?.trim()
  } catch {
    return undefined
  }
}

/** Includes what is not committed. Throws if `revision` names no commit. */
export function changedPaths(revision: string): string[] {
  if (commitOf(revision) === undefined) throw new Error(`--since ${JSON.stringify(revision)} is not a commit`)
  return [
    ...git('diff', '-z', '--name-only', '--no-renames', revision, '--'),
    ...git('ls-files', '-z', '--others', '--exclude-standard'),
  ].filter((path) => !records.includes(path))
}

/** Asks git once for each commit. */
export function cachedChanges(): Changes {
  const known = new Map<string, readonly string[] | undefined>()
  return (commit) => {
    if (!known.has(commit)) known.set(commit, commitOf(commit) === undefined ? undefined : changedPaths(commit))
    return known.get(commit)
  }
}

/** Undefined outside a git repository. */
export function currentCheckout(): Checkout | undefined {
  const commit = commitOf('HEAD')
  return commit === undefined ? undefined : { commit, isDirty: changedPaths(commit).length > 0 }
}
